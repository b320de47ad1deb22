import { expect, it } from 'vitest'
import { UnconfirmedWrites } from './unconfirmed-writes.ts'

const idOf = (i: number) => String(i).padStart(1_024, '0')

it('UnconfirmedWrites.take returns true only once for an entity id, even if the id was added twice', () => {
  const writes = new UnconfirmedWrites()
  for (let i = 0; i < 2_000; i++) {
    writes.add(idOf(i), 0)
    writes.add(idOf(i), 0)
    expect([writes.take(idOf(i), 0), writes.take(idOf(i), 0)]).toEqual([true, false])
  }
})

it('UnconfirmedWrites treats every entity as unconfirmed for an hour after its size limit is exceeded', () => {
  const writes = new UnconfirmedWrites()
  for (let i = 0; i < 1_024; i++) writes.add(idOf(i), 0)
  expect(writes.take('other', 0)).toBe(false)
  writes.add('last', 0)
  for (const id of [idOf(0), 'last', 'other']) {
    expect(writes.take(id, 3_599_999)).toBe(true)
    expect(writes.take(id, 3_600_000)).toBe(false)
  }
})
