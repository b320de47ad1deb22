import { expect, it } from 'vitest'
import { LinkedList } from './linked-list.ts'

it('LinkedList adds at both ends, and keeps the order when any node is removed', () => {
  for (const removed of [0, 1, 2]) {
    const list = new LinkedList<number>()
    const middle = list.push(1)
    const nodes = [list.unshift(0), middle, list.push(2)]

    expect([list.remove(nodes[removed]!), list.remove(nodes[removed]!)]).toEqual([true, false])
    list.push(3)
    const rest = [0, 1, 2, 3].filter((each) => each !== removed)
    expect([[...list], list.size, list.first]).toEqual([rest, 3, rest[0]])
  }
})

it('LinkedList is usable again after it has been drained', () => {
  const list = new LinkedList<string>()
  const node = list.push('a')
  expect([list.shift(), list.shift(), list.remove(node)]).toEqual(['a', undefined, false])
  list.push('b')

  expect([list.remove(node), [...list], list.size]).toEqual([false, ['b'], 1])
})
