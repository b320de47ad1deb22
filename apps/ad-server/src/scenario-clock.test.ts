import { expect, it } from 'vitest'
import { realTime, ScenarioClock } from './scenario-clock.ts'

it('ScenarioClock advances `speed` times as fast as real time from its start', () => {
  const clock = new ScenarioClock({ realStartMs: 1_000, scenarioStartMs: 500_000, speed: 60 })

  expect([clock.at(1_000), clock.at(2_000), clock.at(0)]).toEqual([500_000, 560_000, 440_000])
})

it("ScenarioClock.realDurationOf divides a duration by the clock's speed, and returns at least the given minimum", () => {
  const clock = new ScenarioClock({ ...realTime, speed: 600 })

  expect(clock.realDurationOf(300_000)).toBe(500)
  expect(clock.realDurationOf(300_000, 1_000)).toBe(1_000)
})

it('ScenarioClock with the realTime settings returns the real time', () => {
  expect(new ScenarioClock(realTime).at(1_234_567_890)).toBe(1_234_567_890)
})
