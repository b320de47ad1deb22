import { expect, it } from 'vitest'
import { PublicationFilter } from './publication-filter.ts'

it.each([
  ['reported by one node', [1, 2, 3], [1, 2, 3]],
  ['reported by two nodes in step', [1, 1, 2, 2], [1, 2]],
  ['reported by two nodes, one of which lags', [1, 2, 3, 1, 2, 3, 4], [1, 2, 3, 4]],
  [
    'a new subscription reports later publications first',
    [1, 4, 5, 2, 3, 4, 5, 6],
    [1, 4, 5, 2, 3, 6],
  ],
  ['two nodes lag behind a new subscription', [1, 4, 2, 2, 3, 3, 4], [1, 4, 2, 3]],
])(
  'PublicationFilter passes each publication to a subscriber only once: %s',
  (_, reported, passed) => {
    const filter = new PublicationFilter()
    expect(reported.filter((number) => filter.acceptIfNew('ann', number))).toEqual(passed)
    expect(filter.acceptIfNew('bob', 1)).toBe(true)
  },
)

it("PublicationFilter evicts an idle subscriber's entry at the second sweep, but still drops duplicates for that subscriber", () => {
  const filter = new PublicationFilter()
  filter.acceptIfNew('ann', 1)
  filter.forgetIdleSubscribers()
  filter.acceptIfNew('bob', 2)
  expect(filter.size).toBe(2)
  filter.forgetIdleSubscribers()
  expect(filter.size).toBe(1)
  expect([
    filter.acceptIfNew('ann', 1),
    filter.acceptIfNew('bob', 2),
    filter.acceptIfNew('ann', 2),
  ]).toEqual([false, false, true])
})
