import { expect, it } from 'vitest'
import { undoingChanges } from './undo-changes.ts'

it('undoingChanges restores each kind of container in place, also after a throw', () => {
  const create = () => ({
    list: [{ n: 1 }, { n: 2 }],
    set: new Set([1]),
    map: new Map([['a', [1]]]),
    fields: { kept: 1 } as Record<string, number>,
  })
  const empty = create()
  const { list } = empty

  const fail = () =>
    undoingChanges(empty, () => {
      empty.list.shift()!.n++
      empty.set.add(2)
      empty.map.set('b', []).get('a')!.push(2)
      delete empty.fields['kept']
      empty.fields['added'] = 2
      throw new Error('in the fold')
    })

  expect(fail).toThrow('in the fold')
  expect(empty).toEqual(create())
  expect(empty.list).toBe(list)
})

it('undoingChanges keeps the changes to objects that a copy of the constant shares with it', () => {
  class Cart extends Set<string> {}
  const [cart, member] = [new Cart(), { count: 0 }]

  undoingChanges({ cart, members: new Set([member]) }, () => [cart.add('tea'), member.count++])

  expect([cart.size, member.count]).toEqual([1, 1])
})

it('undoingChanges keeps a change in the result, if that holds the changed part under another name', () => {
  const empty = { rows: [[0, 0]] }
  const state = { board: [...empty.rows] }

  const next = undoingChanges(empty, () => ((state.board[0]![0] = 1), state))

  expect([next.board, empty.rows]).toEqual([[[1, 0]], [[0, 0]]])
})

it.each<[string, (empty: ReturnType<typeof largeEmpty>) => unknown]>([
  ['a changed field', ({ seats }) => (seats[150]!['price'] = 0)],
  ['an added field', ({ seats }) => (seats[150]!['row'] = undefined)],
  ['a deleted field', ({ seats }) => delete seats[150]!['price']],
  ['a longer array', ({ waiting }) => waiting.push(undefined)],
  ['a shorter array', ({ seats }) => seats.pop()],
  ['a changed entry', ({ prices }) => prices.set('a', 2)],
  ['a deleted entry', ({ prices }) => prices.delete('a')],
  ['an added member', ({ tags }) => tags.add(undefined)],
  ['a deleted member', ({ tags }) => tags.delete('new')],
])('undoingChanges undoes %s in a large constant that it has saved before', (_, change) => {
  const empty = largeEmpty()
  undoingChanges(empty, () => {})

  undoingChanges(empty, () => void change(empty))

  expect(empty).toStrictEqual(largeEmpty())
})

it('undoingChanges keeps a change to a large constant that was made between two calls', () => {
  const empty = largeEmpty()
  undoingChanges(empty, () => {})
  empty.seats.push({ price: 7 })

  undoingChanges(empty, () => void (empty.seats[200]!['price'] = 0))

  expect(empty.seats[200]).toEqual({ price: 7 })
})

it('undoingChanges does not copy a large constant again while it is unchanged', () => {
  const empty = largeEmpty()
  let copies = 0
  // A copy iterates over the array, and a comparison reads its indexes.
  Object.defineProperty(empty.seats, Symbol.iterator, {
    value: () => (copies++, empty.seats.values()),
  })

  for (let event = 0; event < 10; event++) undoingChanges(empty, () => {})

  expect(copies).toBe(1)
})

function largeEmpty() {
  return {
    seats: Array.from({ length: 200 }, (): Record<string, unknown> => ({ price: 5 })),
    waiting: [] as unknown[],
    prices: new Map([['a', 1]]),
    tags: new Set<unknown>(['new']),
  }
}
