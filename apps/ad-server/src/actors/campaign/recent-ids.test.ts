import { expect, it } from 'vitest'
import { RecentIds } from './recent-ids.ts'

it('RecentIds contains an id until it expires', () => {
  const ids = new RecentIds(100, 10)
  ids.add('a', 0)

  expect([ids.has('a', 99), ids.has('a', 100), ids.has('b', 0)]).toEqual([true, false, false])
})

it('RecentIds evicts the oldest id when it is full', () => {
  const ids = new RecentIds(100, 2)
  for (const id of ['a', 'b', 'c']) ids.add(id, 0)

  expect(ids.list()).toEqual(['b', 'c'])
})

it("RecentIds does not refresh an id's position in the eviction order when the id is added again", () => {
  const ids = new RecentIds(100, 2)
  for (const id of ['a', 'b', 'a', 'c']) ids.add(id, 0)

  expect(ids.list()).toEqual(['b', 'c'])
})

it('RecentIds removes expired ids when a new id is added', () => {
  const ids = new RecentIds(100, 10)
  ids.add('a', 0)
  ids.add('b', 150)

  expect(ids.size).toBe(1)
})
