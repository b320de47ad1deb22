import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  DeadLetterEvents,
  type Logger,
  type SpawnOptions,
  SupervisorStrategy,
} from '@troupe/actor'
import { internal, stopAfterMailbox, SystemMessage, Xoshiro128 } from '@troupe/actor/spi'
import { manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { Ledger, type Numbered } from './ledger.ts'
import { sized } from '../repo/sized.ts'

/** How many messages all runs together send; the full run of acceptance 14 is `TROUPE_CONSERVATION_TELLS=10000000`. */
const TELLS = Number(process.env['TROUPE_CONSERVATION_TELLS'] ?? sized(1_000_000, 160_000))
const SEEDS = [1, 2, 3, 4]
const SENDERS = 10
const ACTORS = 40

/** What timers and receive timeouts send: not told by anybody, so not counted. */
const TICK: Numbered = { number: -1, from: 0 }
const IDLE: Numbered = { number: -2, from: 0 }

const nobody = (): void => {}
const silent: Logger = {
  trace: nobody,
  debug: nobody,
  info: nobody,
  warn: nobody,
  error: nobody,
  child: () => silent,
}

/** The mailboxes, strategies and habits of an actor, by its place. */
function optionsOf(place: number): SpawnOptions<Numbered> {
  const deadline = { handlerTimeoutMs: 50 }
  switch (place % 5) {
    case 1:
      return { ...deadline, mailboxCapacity: 100 }
    case 2:
      return { ...deadline, mailboxCapacity: 100, overflow: 'DropOldest' }
    case 3:
      return { ...deadline, mailboxCapacity: 300, priority: ({ number }) => number % 3 }
    default:
      return deadline
  }
}

function strategyOf(place: number): SupervisorStrategy {
  switch (place % 3) {
    case 0:
      return SupervisorStrategy.restart({ limit: 20 })
    case 1:
      return SupervisorStrategy.restartWithBackoff({ minMs: 5, maxMs: 40 })
    default:
      return SupervisorStrategy.resume
  }
}

describe.each(SEEDS)(
  `${TELLS / SEEDS.length} messages sent to actors that randomly stop, restart, stash and drop messages (seed %i)`,
  (seed) => {
    it("are each either processed or reported as lost, exactly once, and FIFO mailboxes keep each sender's order", async () => {
      const sent = Math.floor(TELLS / SEEDS.length)
      const platform = manualPlatform({ seed })
      const { clock } = platform
      const random = new Xoshiro128(new Uint32Array([seed, 2, 3, 4]), () => new Uint8Array(16))
      const ledger = new Ledger(sent)
      const refs: ActorRef<Numbered>[] = []
      const adapters: (ActorRef<{ readonly foreign: Numbered }> | undefined)[] = []

      const restless = (place: number): Behavior<Numbered> => {
        // Counted per incarnation of the actor: its order is kept through its restarts.
        const isInOrder = optionsOf(place).priority === undefined
        const lastFrom = new Int32Array(SENDERS).fill(-1)
        const process = ({ number, from }: Numbered): void => {
          ledger.processed(number)
          if (isInOrder && (lastFrom[from] ?? 0) >= number) ledger.overtaken++
          lastFrom[from] = number
        }
        const failOn = ({ number }: Numbered): Error => {
          ledger.failed(number)
          return new Error('as planned')
        }
        let adapter: ActorRef<{ readonly foreign: Numbered }> | undefined
        return Behaviors.supervise(
          Behaviors.setup<Numbered>((context) => {
            adapter ??= context.messageAdapter<{ readonly foreign: Numbered }>(({ foreign }) => {
              const dice = random.below(200)
              if (dice === 0) throw failOn(foreign)
              return dice === 1 ? (undefined as unknown as Numbered) : foreign
            })
            adapters[place] = adapter
            const stash = context.stash(50)
            if (place % 4 === 0) context.setReceiveTimeout(20, IDLE)
            const open: Behavior<Numbered> = Behaviors.receive((message) => {
              if (message.number < 0) return message === IDLE ? Behaviors.stopped : Behaviors.same
              const dice = random.below(1_000)
              if (dice < 15) {
                stash.stash(message)
                return closed
              }
              if (dice < 20) throw failOn(message)
              if (dice < 23) {
                ledger.abandoned(message.number)
                return dice === 22 ? new Promise(() => {}) : Promise.reject(new Error('as planned'))
              }
              process(message)
              if (dice < 26) return Behaviors.stopped
              if (dice < 45) return Promise.resolve(Behaviors.same)
              if (dice < 50) context.timers.startSingleTimer(`k${dice}`, TICK, random.below(30))
              if (dice < 55) context.timers.cancel(`k${dice - 5}`)
              return Behaviors.same
            })
            const closed: Behavior<Numbered> = Behaviors.receive((message) => {
              if (message.number < 0) return message === IDLE ? Behaviors.stopped : Behaviors.same
              // A full stash makes the message a dead letter.
              if (!stash.isFull && random.below(100) === 0) throw failOn(message)
              stash.stash(message)
              const dice = random.below(100)
              if (dice === 0) stash.clear()
              return dice < 10 ? stash.unstashAll(open) : Behaviors.same
            })
            return open
          }),
        ).onFailure(strategyOf(place))
      }

      const system = ActorSystem.create(
        Behaviors.setup<number>((context) =>
          Behaviors.receive((place) => {
            refs[place] = context.spawn(restless(place), undefined, optionsOf(place))
            return Behaviors.same
          }),
        ),
        'conservation',
        { platform, logger: silent },
      )
      system.eventStream.subscribe(DeadLetterEvents, ledger)
      for (let place = 0; place < ACTORS; place++) system.tell(place)
      await clock.settle()

      const isGone = (place: number): boolean =>
        internal(refs[place] as ActorRef<never>).isTerminated === true
      const some = (chance: number): number => random.below(chance)
      for (let number = 0; number < sent; number++) {
        const place = some(ACTORS)
        const message: Numbered = { number, from: some(SENDERS) }
        if (some(8) === 0) adapters[place]?.tell({ foreign: message })
        else refs[place]?.tell(message)
        if (number % 2_000 === 0) {
          const stopped = refs[some(ACTORS)] as ActorRef<Numbered>
          if (number % 4_000 === 0) stopAfterMailbox(stopped)
          else internal(stopped).tellSystem(new SystemMessage('Stop'))
          await clock.settle()
          if (number % 20_000 === 0) await clock.advance(some(60))
          for (let each = 0; each < ACTORS; each++) if (isGone(each)) system.tell(each)
          await clock.settle()
        }
      }
      await clock.advance('1m')
      const end = system.terminate()
      await clock.advance('1m')
      await end

      expect(ledger.overtaken).toBe(0)
      expect(ledger.total()).toBe(sent)
      expect(ledger.notOnce()).toEqual([])
      expect(ledger.byReason()).toEqual(Object.fromEntries(system.deadLetters.counts))
      // Every way out was used, or this shows less than it says.
      expect(Object.keys(ledger.byReason()).toSorted()).toEqual([
        'ActorStopped',
        'AdaptedToNothing',
        'MailboxFull',
        'StashCleared',
        'StashFull',
      ])
      const { failures } = system.metrics
      expect(failures).toBeGreaterThanOrEqual(ledger.failures)
      expect(failures).toBeLessThanOrEqual(ledger.failures + ledger.abandonments)
      expect(ledger.failures).toBeGreaterThan(sent / 2_000)
      expect(ledger.total('processed')).toBeGreaterThan(sent / 4)
      expect(system.metrics.restarts).toBeGreaterThan(sent / 5_000)
      expect(system.metrics.actorsStopped).toBeGreaterThan(100)
    }, 600_000)
  },
)
