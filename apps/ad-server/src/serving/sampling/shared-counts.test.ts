import { expect, it } from 'vitest'
import { placeOf, sumAt } from './shared-counts.ts'

const node = (creativeId: string, minute: number, impressions: number, clicks = 0) =>
  new Map([[placeOf(creativeId, minute), { minute, impressions, clicks }]])

it('sumAt adds up the counts of all nodes for one creative and minute', () => {
  const nodes = [node('a', 7, 10, 1), node('a', 7, 5, 2), node('b', 7, 100)]

  expect(sumAt(placeOf('a', 7), 7, nodes)).toEqual({
    creativeId: 'a',
    minute: 7,
    impressions: 15,
    clicks: 3,
  })
})

it('sumAt ignores counts from an hour earlier that share a storage key with the requested minute', () => {
  expect(sumAt(placeOf('a', 67), 67, [node('a', 7, 10), node('a', 67, 3)]).impressions).toBe(3)
})
