import { expect, it } from 'vitest'
import { Fill } from './fill.ts'

const failing = (ids: readonly string[]) => new Map(ids.map((id) => [id, 'it threw\0']))

it('an index backfill (Fill) retries a failed entity with backoff until the entity is indexed', () => {
  const fill = new Fill('round')
  expect(fill.next(0)).toEqual({ type: 'Scan', after: '' })
  fill.scanned({ ids: ['t|a', 't|b'], next: 't|c' })
  expect(fill.next(0)).toEqual({ type: 'Visit', ids: ['t|a', 't|b'] })
  fill.visited(failing(['t|b']))
  expect(fill.next(0)).toEqual({ type: 'Scan', after: 't|c' })
  fill.scanned({ ids: [], next: undefined })
  const problem = expect.stringMatching(/^1 entity could not be indexed.* "b": it threw\uFFFD$/)
  for (const [now, retryAt] of [
    [0, 1_000],
    [1_000, 3_000],
  ] as const) {
    expect(fill.next(now)).toEqual({ type: 'Finish', problem })
    fill.finished(now)
    expect(fill.next(retryAt - 1)).toEqual({ type: 'Wait' })
    expect(fill.next(retryAt)).toEqual({ type: 'Visit', ids: ['t|b'] })
    fill.visited(failing(now === 0 ? ['t|b'] : []))
  }
  expect(fill.next(3_000)).toEqual({ type: 'Finish', problem: undefined })
})

it('an index backfill (Fill) pauses its scan while 1,000 entities cannot be indexed', () => {
  const fill = new Fill('round')
  const ids = Array.from({ length: 1_000 }, (_, i) => `t|${i}`)
  fill.scanned({ ids, next: 't|999' })
  fill.visited(failing(ids))
  expect(fill.next(0)).toEqual({ type: 'Finish', problem: expect.stringMatching(/^at least 1000/) })
  fill.finished(0)
  expect(fill.next(1_000)).toEqual({ type: 'Visit', ids })
  fill.visited(failing([]))
  expect(fill.next(1_000)).toEqual({ type: 'Scan', after: 't|999' })
})

it('an index backfill (Fill) groups the failed entities by failure reason in its problem report', () => {
  const fill = new Fill('round')
  fill.scanned({ ids: ['t|a', 't|b', 't|c'], next: undefined })
  fill.visited(new Map(Object.entries({ 't|a': 'NaN', 't|b': 'damaged', 't|c': 'NaN' })))
  const problem = expect.stringMatching(/entity\. "a", "c": NaN\. "b": damaged$/)
  expect(fill.next(0)).toEqual({ type: 'Finish', problem })
})
