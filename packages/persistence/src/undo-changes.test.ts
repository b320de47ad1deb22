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
