import { type ActorContext, type Behavior, Behaviors } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Start = (context: ActorContext<string>, delayMs: number) => void
const TIMERS = {
  startSingleTimer: ({ timers }, ms) => timers.startSingleTimer('k', 'fired', ms),
  startTimerWithFixedDelay: ({ timers }, ms) =>
    timers.startTimerWithFixedDelay('k', 'fired', 100, ms),
  startTimerAtFixedRate: ({ timers }, ms) => timers.startTimerAtFixedRate('k', 'fired', 100, ms),
  scheduleOnce: (context, ms) => context.scheduleOnce(ms, context.self, 'fired'),
} satisfies Record<string, Start>

const overdue = (
  report: (outcome: string) => void,
  start: Start,
  delayMs: number,
): Behavior<string> =>
  Behaviors.setup((context) => {
    try {
      start(context, delayMs)
    } catch (error) {
      report(String(error))
    }
    return Behaviors.receive((message) => {
      report(message)
      return Behaviors.same
    })
  })

describe.each(Object.entries(TIMERS))('an actor timer that is started with %s', (_, start) => {
  it.each([
    [-5_000, /^fired$/],
    [NaN, /got NaN$/],
  ] as const)(
    'fires at once after a negative first delay, and rejects NaN (delay: %d ms)',
    async (delayMs, expected) => {
      await using kit = ActorTestKit.create()
      const outcomes: string[] = []
      kit.spawn(overdue((each) => outcomes.push(each), start, delayMs))
      await kit.clock.advance(1)
      expect(outcomes.join()).toMatch(expected)
    },
  )
})
