import {
  type ActorContext,
  type Behavior,
  Behaviors,
  type Random,
  SupervisorStrategy,
  type TimerTask,
} from '@troupe/actor'
import { TimerWheel } from '@troupe/actor/spi'
import { ActorTestKit, type ManualPlatform, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Message =
  | { readonly type: 'Act'; readonly times: number }
  | { readonly type: 'ActAfterPause'; readonly pause: Promise<void>; readonly times: number }
  | { readonly type: 'Fail' }
  | { readonly type: 'Ring'; readonly key: string; readonly number: number }

/** A timer that may ring, as the model knows it. */
interface Expected {
  readonly number: number
  /** Not before this moment. */
  readonly from: number
  readonly repeats: boolean
}

/** What timers should do, without a wheel, a heap or a mailbox: the last one of each key counts, until cancelled. */
class Model {
  readonly expected = new Map<string, Expected>()
  readonly wrong: string[] = []
  heard = 0
  operations = 0
  readonly #keys = Array.from({ length: 120 }, (_, i) => `key-${i}`)
  readonly #random: Random
  readonly #now: () => number
  readonly #delayMaxMs: number

  constructor(kit: ActorTestKit, delayMaxMs: number) {
    this.#random = kit.system.platform.random.fork('model')
    this.#now = () => kit.clock.monotonicMs()
    this.#delayMaxMs = delayMaxMs
  }

  act(times: number, { timers }: ActorContext<Message>): void {
    for (let i = 0; i < times; i++) {
      const number = ++this.operations
      const key = this.#keys[this.#random.below(this.#keys.length)] as string
      const choice = this.#random.below(1_000)
      if (choice === 0) {
        timers.cancelAll()
        this.expected.clear()
      } else if (choice < 300) {
        timers.cancel(key)
        this.expected.delete(key)
      } else {
        const message: Message = { type: 'Ring', key, number }
        const delayMs = this.#random.below(this.#delayMaxMs)
        const repeats = choice < 400
        if (choice < 350) timers.startTimerWithFixedDelay(key, message, 1 + delayMs, delayMs)
        else if (repeats) timers.startTimerAtFixedRate(key, message, 1 + delayMs, delayMs)
        else timers.startSingleTimer(key, message, delayMs)
        this.expected.set(key, { number, from: this.#now() + delayMs, repeats })
      }
      if (timers.isTimerActive(key) !== this.expected.has(key)) this.wrong.push(`${key} is active`)
    }
  }

  ring(key: string, number: number): void {
    this.heard++
    const due = this.expected.get(key)
    if (due === undefined || due.number !== number) this.wrong.push(`${key} ${number} rang late`)
    else if (this.#now() < due.from) this.wrong.push(`${key} ${number} rang early`)
    else if (!due.repeats) this.expected.delete(key)
  }

  /** The singles that should have rung at least `lateMs` ago and have not. */
  missing(lateMs: number): string[] {
    return [...this.expected]
      .filter(([, { repeats, from }]) => !repeats && from + lateMs <= this.#now())
      .map(([key]) => key)
  }
}

/** Does what it is told, at once or after a pause, and is restarted when it fails. */
function told(model: Model): Behavior<Message> {
  return Behaviors.supervise(
    Behaviors.receive<Message>((message, context) => {
      switch (message.type) {
        case 'Ring':
          model.ring(message.key, message.number)
          return Behaviors.same
        case 'Act':
          model.act(message.times, context)
          return Behaviors.same
        case 'ActAfterPause':
          // Meanwhile timers fire into the mailbox, and are cancelled and replaced there.
          return message.pause.then(() => {
            model.act(message.times, context)
            return Behaviors.same
          })
        case 'Fail':
          model.expected.clear()
          throw new Error('told to fail')
        default:
          return message satisfies never
      }
    }),
  ).onFailure(SupervisorStrategy.restart())
}

/** Manual time with the timers of a real platform: a wheel, on a host's timers that are exact. */
function wheelPlatform(): ManualPlatform {
  const platform = manualPlatform()
  const { clock } = platform
  const timers = new TimerWheel(clock, (delayMs, fire) => {
    const task: TimerTask = { deadlineMs: 0, previous: null, next: null, slot: -1, fire }
    clock.timers.start(task, delayMs)
    return () => clock.timers.cancel(task)
  })
  return { ...platform, timers }
}

describe('the timers of an actor', () => {
  it(
    'match a reference model over 1,000,000 random starts, replacements and cancellations, with actor restarts',
    { tags: 'long' },
    async () => {
      await using kit = ActorTestKit.create()
      const random = kit.system.platform.random.fork('timers')
      const model = new Model(kit, 12)
      const ref = kit.spawn(told(model))
      const restarts = 100

      for (let round = 0; model.operations < 1_000_000; round++) {
        const times = 1_000 + random.below(2_000)
        if (round % 3 === 0) {
          let go: () => void = () => {}
          const pause = new Promise<void>((resolve) => (go = resolve))
          ref.tell({ type: 'ActAfterPause', pause, times })
          await kit.clock.advance(random.below(15))
          go()
        } else ref.tell({ type: 'Act', times })
        if (round < restarts * 4 && round % 4 === 1) ref.tell({ type: 'Fail' })
        await kit.clock.advance(random.below(8))
        model.wrong.push(...model.missing(0))
      }

      expect(model.wrong).toEqual([])
      expect(model.heard).toBeGreaterThan(5_000)
      expect(kit.system.metrics.restarts).toBeGreaterThan(50)
      expect(kit.deadLetters).toEqual([])
    },
  )

  it('match a reference model on the production timer wheel, with random delays of up to 5 seconds', async () => {
    await using kit = ActorTestKit.create({ platform: wheelPlatform() })
    const random = kit.system.platform.random.fork('timers')
    const model = new Model(kit, 5_000)
    const ref = kit.spawn(told(model))

    for (let round = 0; round < 3_000; round++) {
      const times = random.below(20)
      if (round % 3 === 0) {
        let go: () => void = () => {}
        const pause = new Promise<void>((resolve) => (go = resolve))
        ref.tell({ type: 'ActAfterPause', pause, times })
        await kit.clock.advance(random.below(500))
        go()
      } else ref.tell({ type: 'Act', times })
      if (round % 100 === 1) ref.tell({ type: 'Fail' })
      await kit.clock.advance(random.below(200))
      model.wrong.push(...model.missing(21))
    }

    expect(model.wrong).toEqual([])
    expect(model.heard).toBeGreaterThan(5_000)
    expect(kit.system.metrics.restarts).toBe(30)
    expect(kit.deadLetters).toEqual([])
  }, 60_000)
})
