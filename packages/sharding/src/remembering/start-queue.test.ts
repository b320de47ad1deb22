import { describe, expect, it } from 'vitest'
import { StartQueue } from './start-queue.ts'

const idsOf = (starts: readonly { readonly id: string }[]) => starts.map(({ id }) => id)

describe('StartQueue', () => {
  it('returns entities in order, up to the requested number at a time', () => {
    const queue = new StartQueue(1_000)
    for (const id of ['a', 'b', 'c', 'd', 'e']) queue.add(id, 7)

    expect(queue.takeDue(2, 0)).toEqual([
      { id: 'a', shard: 7 },
      { id: 'b', shard: 7 },
    ])
    expect(idsOf(queue.takeDue(2, 0))).toEqual(['c', 'd'])
    expect(queue.size).toBe(1)
  })

  it('holds back an entity added with addDelayed until its delay has passed', () => {
    const queue = new StartQueue(1_000)
    queue.addDelayed('a', 1, 0)
    queue.addDelayed('b', 1, 500)

    expect(queue.takeDue(9, 999)).toEqual([])
    expect(idsOf(queue.takeDue(9, 1_000))).toEqual(['a'])
    expect(queue.has('b')).toBe(true)
    expect(idsOf(queue.takeDue(9, 1_500))).toEqual(['b'])
  })

  it('removes a single entity or all entities of a shard, including delayed entries', () => {
    const queue = new StartQueue(1_000)
    queue.add('a', 1)
    queue.add('b', 2)
    queue.addDelayed('c', 1, 0)
    queue.addDelayed('d', 2, 0)

    expect([queue.remove('b'), queue.remove('b'), queue.remove('d')]).toEqual([true, false, true])
    queue.removeShard(1)

    expect(queue.size).toBe(0)
  })
})
