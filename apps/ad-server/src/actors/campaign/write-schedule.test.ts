import { expect, it } from 'vitest'
import { WriteSchedule } from './write-schedule.ts'

it("WriteSchedule delays a spend write by up to five seconds, depending on the schedule's phase offset", () => {
  const dueAfter = (phase: number): number => {
    const schedule = new WriteSchedule(phase)
    schedule.start(10_000)
    schedule.later()
    let waitMs = 0
    while (waitMs <= 5_000 && !schedule.isDue(10_000 + waitMs)) waitMs += 100
    return waitMs
  }

  expect([0, 1_000, 4_900, 7_000].map(dueAfter)).toEqual([5_000, 4_000, 100, 3_000])
})
