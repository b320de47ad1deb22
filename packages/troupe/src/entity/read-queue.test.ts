import { expect, it } from 'vitest'
import { ReadQueue } from './read-queue.ts'

it('ReadQueue limits concurrent reads, and starts waiting reads round-robin by user', () => {
  const queue = new ReadQueue(2)
  const started: string[] = []
  const add = (name: string) => queue.add(name[0]!, () => started.push(name))
  const withdraw = ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'c1', 'b2'].map(add)
  expect([started.length, queue.waiting]).toEqual([2, 6])
  for (const i of [0, 6]) withdraw[i]!()
  for (let i = 0; i < 7; i++) queue.finished()

  expect(started).toEqual(['a1', 'a2', 'a3', 'b1', 'a4', 'b2', 'a5'])
  expect(queue.waiting).toBe(0)
})
