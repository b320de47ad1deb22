import { expect, it } from 'vitest'
import { TombstoneSchedule } from './tombstone-schedule.ts'

const START_MS = Date.UTC(2026, 0, 1)
const NAMES = Array.from({ length: 600 }, (_, i) => `site|slot-${i}|bucket-1`)

function started() {
  const schedule = new TombstoneSchedule()
  for (const name of NAMES) schedule.add(name)
  schedule.takeDue(START_MS)
  return schedule
}

it('TombstoneSchedule.takeDue returns each bucket once in a minute of frequent calls', () => {
  const [steady, stalled] = [started(), started()]
  const calls = Array.from({ length: 120 }, (_, i) => steady.takeDue(START_MS + 500 * (i + 1)))

  expect(
    calls
      .flat()
      .map(([name]) => name)
      .toSorted(),
  ).toEqual(NAMES.toSorted())
  expect(new Map(stalled.takeDue(START_MS + 60_900))).toEqual(new Map(calls.flat()))
  expect(Math.max(...calls.map((due) => due.length))).toBeLessThan(30)
})

it('TombstoneSchedule.takeDue returns a bucket again within two seconds if the bucket is added back', () => {
  const schedule = started()
  const [name, cutoffMs] = schedule.takeDue(START_MS + 1_000)[0]!
  schedule.add(name)

  expect(cutoffMs).toBe(START_MS + 1_000 - 120_000)
  expect(schedule.takeDue(START_MS + 3_000)).toContainEqual([name, cutoffMs])
})

it('TombstoneSchedule returns no bucket for two minutes after postpone()', () => {
  const schedule = started()
  schedule.postpone(START_MS)

  expect(schedule.takeDue(START_MS + 119_999)).toEqual([])
  expect(schedule.takeDue(START_MS + 179_999)).toHaveLength(600)
})

it('TombstoneSchedule still returns due buckets after the clock jumps forward or back', () => {
  const schedule = started()
  schedule.delete(NAMES[0]!)

  expect(schedule.takeDue(START_MS + 86_400_000)).toHaveLength(599)
  expect(schedule.takeDue(START_MS)).toEqual([])
  expect(schedule.takeDue(START_MS + 60_000)).toHaveLength(599)
})
