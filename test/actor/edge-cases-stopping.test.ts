import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// Defects of stopping that users of other actor systems reported; see edge-cases-supervision.test.ts.

const failing: Behavior<string> = Behaviors.receive(() => {
  throw new Error('as told')
})

/** Runs `work` in its turn. */
type Work = (context: ActorContext<Work>) => void
const willing: Behavior<Work> = Behaviors.receive(
  (work, context) => {
    work(context)
    return Behaviors.same
  },
  () => Behaviors.same,
)

describe('stop and shutdown regressions from other actor libraries', () => {
  /** A kit whose system counts the turns of its dispatcher. */
  function countingKit() {
    const platform = manualPlatform()
    let turns = 0
    const soon = (turn: () => void): void => {
      turns++
      platform.executor.soon(turn)
    }
    const kit = ActorTestKit.create({
      platform: { ...platform, executor: { soon, afterIo: soon } },
    })
    /** The turns while time passes. */
    const turnsDuring = async (ms: number): Promise<number> => {
      await platform.clock.settle()
      const before = turns
      await platform.clock.advance(ms)
      return turns - before
    }
    return { kit, clock: platform.clock, turnsDuring, [Symbol.asyncDispose]: () => kit.shutdown() }
  }

  it('an actor with queued messages uses no dispatcher turns while it awaits a promise or a restart (actor-ts #915)', async () => {
    await using f = countingKit()
    const waiting: Behavior<string> = Behaviors.receive(() => new Promise<never>(() => {}))
    const pausing = Behaviors.supervise(failing).onFailure(
      SupervisorStrategy.restartWithBackoff({ minMs: 10_000, maxMs: 10_000 }),
    )
    for (const behavior of [waiting, pausing]) {
      const ref = f.kit.spawn(behavior)
      for (let i = 0; i < 100; i++) ref.tell('x')
    }

    expect(await f.turnsDuring(300)).toBe(0)
  })

  it('stopping 50 levels of child actors with messages queued takes at most three dispatcher turns (actor-ts #915)', async () => {
    await using f = countingKit()
    const family = (depth: number): Behavior<string> =>
      Behaviors.setup((context) => {
        if (depth > 0) context.spawn(family(depth - 1)).tell('x')
        return Behaviors.receive((message) =>
          message === 'stop' ? Behaviors.stopped : Behaviors.same,
        )
      })
    const ref = f.kit.spawn(family(50))
    await f.clock.settle()

    ref.tell('stop')
    for (let i = 0; i < 100; i++) ref.tell('x')

    expect(await f.turnsDuring(300)).toBeLessThanOrEqual(3)
    expect(f.kit.deadLetters).toHaveLength(100)
  })

  it('a system terminates even if asks are pending and an actor awaits the termination (Effect #7032)', async () => {
    const kit = ActorTestKit.create()
    const silent = kit.spawn<ActorRef<string>>(Behaviors.ignore)
    const outcomes: string[] = []
    const asking = kit.spawn(
      Behaviors.receive<string>(async () => {
        await silent.ask<string>((replyTo) => replyTo, { timeoutMs: 3_600_000 })
        return Behaviors.same
      }),
    )
    const closing = kit.spawn(
      Behaviors.receive<string>(
        async (_, context) => {
          await context.system.terminate('because I say so')
          return Behaviors.same
        },
        (signal) => {
          outcomes.push(signal.type)
          return Behaviors.same
        },
      ),
    )
    asking.tell('x')
    await kit.settle()

    closing.tell('x')
    await kit.settle()
    await kit.system.whenTerminated

    expect(outcomes).toEqual(['PostStop'])
    expect(kit.system.coordinatedShutdown.reason).toBe('because I say so')
  })

  it('a shutdown phase can be given a longer timeout, so that a slow drain completes (actor-ts #920)', async () => {
    const kit = ActorTestKit.create()
    let drained = 0
    const { coordinatedShutdown } = kit.system
    const drain = Behaviors.receive<ActorRef<'done'>>((replyTo, context) => {
      context.scheduleOnce(12_000, replyTo, 'done')
      return Behaviors.same
    })
    const ref = kit.system.systemActorOf(drain, 'drain')
    coordinatedShutdown.phaseTimeout('service-requests-done', 20_000)
    coordinatedShutdown.addTask('service-requests-done', 'drain', async () => {
      await ref.ask<'done'>((replyTo) => replyTo, { timeoutMs: 20_000 })
      drained = kit.clock.monotonicMs()
    })

    await kit.shutdown()

    expect(drained).toBe(12_000)
    expect(kit.logs.withPhrase('shutdown phase timed out')).toEqual([])
  })

  it('a message to a stopped actor becomes a dead letter even if it cannot be serialized or inspected (xstate #5013)', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<unknown>(Behaviors.stopped)
    await kit.settle()
    const cyclic: { self?: unknown } = {}
    cyclic.self = cyclic
    const untouchable = (): never => {
      throw new Error('nobody may look at this')
    }
    const strange = [
      cyclic,
      10n,
      Symbol('s'),
      () => {},
      Object.create(null),
      { toJSON: untouchable, toString: untouchable },
      { type: Object.create(null) },
      { type: { toString: untouchable } },
      Object.defineProperty({}, 'type', { get: untouchable, enumerable: true }),
      new Proxy({}, { has: untouchable, get: untouchable }),
    ]

    for (const message of strange) ref.tell(message)

    expect(kit.deadLetters.map(({ message }) => message)).toHaveLength(strange.length)
  })

  it('starting and stopping 100,000 actors leaves no children, watches or timers behind (xstate #4453)', async () => {
    await using kit = ActorTestKit.create()
    const rounds = 100
    const sizes: number[] = []
    const parent = kit.spawn(willing, 'parent')
    const stranger = kit.spawn(willing, 'stranger')
    const family: Work = (context) => {
      for (let i = 0; i < 500; i++) {
        const child = context.spawn(willing, `named-${i}`)
        child.tell((inner) => {
          inner.timers.startSingleTimer('k', () => {}, 60_000)
          inner.messageAdapter<number>(() => () => {})
          inner.watch(stranger)
          inner.spawn(Behaviors.empty)
        })
      }
    }
    const end: Work = (context) => {
      for (const child of context.children) {
        context.watchWith(child, () => {})
        context.stop(child)
      }
    }
    for (let i = 0; i < rounds; i++) {
      parent.tell(family)
      await kit.settle()
      parent.tell(end)
      await kit.settle()
    }
    parent.tell((context) => void sizes.push(context.children.length))
    await kit.settle()

    const extras = (parent as unknown as { extras: Extras }).extras
    const watched = (stranger as unknown as { extras: Extras | null }).extras
    expect(sizes).toEqual([0])
    expect(extras.children?.size).toBe(0)
    expect(extras.watching?.size).toBe(0)
    expect(watched?.watchers?.size).toBe(0)
    expect(kit.clock.timers.size).toBe(0)
    expect(kit.system.metrics.actorsStarted).toBeGreaterThan(rounds * 1_000)
    expect(kit.system.metrics.failures).toBe(0)
  })

  interface Extras {
    readonly children?: Map<string, unknown>
    readonly watching?: Map<unknown, unknown>
    readonly watchers?: Map<unknown, unknown>
  }
})
