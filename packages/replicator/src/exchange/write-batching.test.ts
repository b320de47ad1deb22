import { expect, it } from 'vitest'
import { BATCH_MS, WriteBatching } from './write-batching.ts'

/** The times at which writes are sent, given the number of writes in each millisecond. */
function sendTimes(writesAt: (ms: number) => number, endMs: number) {
  const merging = new WriteBatching()
  const times: number[] = []
  for (let now = 0, unsent = 0; now < endMs; now++) {
    for (let i = 0; i < writesAt(now); i++, unsent++) merging.countWrite()
    if (merging.shouldDelay(now) || unsent === 0) continue
    times.push(now)
    unsent = 0
  }
  return times
}

it('WriteBatching does not delay writes that arrive at 1,000 per second', () => {
  expect(sendTimes(() => 1, 1_000)).toHaveLength(1_000)
})

it('WriteBatching delays neither a single burst of 10,000 writes nor the write that follows the burst', () => {
  expect(sendTimes((ms) => [10_000, 1][ms] ?? 0, 100)).toEqual([0, 1])
})

it('WriteBatching batches a sustained flood of writes into one send every MERGE_MS, and sends later isolated writes at once', () => {
  const times = sendTimes((ms) => (ms < 100 ? 100 : Number(ms === 200 || ms === 201)), 300)

  expect(times).toEqual([0, 1, ...[1, 2, 3, 4].map((i) => 1 + i * BATCH_MS), 200, 201])
})
