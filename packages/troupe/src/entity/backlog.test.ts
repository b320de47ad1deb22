import { expect, it } from 'vitest'
import { Backlog } from './backlog.ts'

/** Serves the calls that arrive at these times in order, and returns the starts at which the backlog stood. */
function standingStarts(arrivals: number[], runMs: number) {
  const backlog = new Backlog()
  let now = 0
  return arrivals.flatMap((arrivedAt) => {
    const startAt = (now = Math.max(now, arrivedAt))
    backlog.arrived(arrivals.findLast((at) => at <= startAt)!)
    backlog.started(arrivedAt, startAt, true)
    now += runMs
    return backlog.isStanding(startAt) ? [startAt] : []
  })
}

const every = (ms: number, count: number, from = 0) =>
  Array.from({ length: count }, (_, i) => from + i * ms)

it('Backlog reports sustained overload once calls have been queuing for two seconds', () => {
  const starts = standingStarts([...every(30, 100), 60_000], 100)

  expect([starts[0], starts.at(-1)]).toEqual([2_100, 4_900])
})

it.each([
  ['calls that arrive no faster than they run', every(100, 100), 100],
  ['a single burst that takes ten seconds to drain', every(0, 100), 100],
  ['pairs of calls with pauses between them', every(1_000, 9).flatMap((at) => [at, at]), 100],
])('Backlog does not report sustained overload for %s', (_, arrivals, runMs) => {
  expect(standingStarts(arrivals, runMs)).toEqual([])
})

it('Backlog does not report sustained overload for isolated calls that each wait for a slow entity load', () => {
  const backlog = new Backlog()
  for (const at of every(1_000, 9)) {
    backlog.arrived(at)
    backlog.started(at, at + 200, true)
    expect(backlog.isStanding(at + 200)).toBe(false)
  }
})

it('Backlog reports sustained overload for two seconds after it refuses a call because of a long estimated wait', () => {
  const backlog = new Backlog()
  for (const at of every(100, 30, 1_000)) {
    backlog.arrived(at)
    backlog.started(0, at, true)
    if (at > 3_000) backlog.started(0, at, false)
  }
  expect([12, 13].map((calls) => backlog.refuses(calls, 2_000, 4_000))).toEqual([false, true])

  backlog.arrived(5_900)
  backlog.started(5_900, 5_900, true)
  expect(backlog.isStanding(5_900)).toBe(true)
  backlog.started(6_100, 6_100, true)
  expect(backlog.isStanding(6_100)).toBe(false)
})
