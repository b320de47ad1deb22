import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PriorityQueue } from './priority-queue.ts'

interface Job {
  readonly priority: number
  readonly name: number
}

const priorityOf = (job: unknown): number => (job as Job).priority

describe('PriorityQueue', () => {
  it('returns the lowest priority number first, and equal priorities in insertion order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 4 })), (priorities) => {
        const queue = new PriorityQueue(priorityOf)
        const jobs = priorities.map((priority, name): Job => ({ priority, name }))
        for (const job of jobs) queue.push(job)
        const out = Array.from({ length: queue.size }, () => queue.take())
        expect(out).toEqual(jobs.toSorted((a, b) => a.priority - b.priority || a.name - b.name))
        expect(queue.take()).toBeUndefined()
      }),
    )
  })

  it('matches a sorted list for any interleaving of push and take', async () => {
    await fc.assert(
      fc.property(fc.array(fc.option(fc.integer({ min: 0, max: 9 }))), (steps) => {
        const queue = new PriorityQueue(priorityOf)
        const list: Job[] = []
        steps.forEach((priority, name) => {
          if (priority === null) {
            list.sort((a, b) => a.priority - b.priority || a.name - b.name)
            expect(queue.take()).toBe(list.shift())
          } else {
            const job = { priority, name }
            queue.push(job)
            list.push(job)
          }
          expect(queue.size).toBe(list.length)
        })
      }),
    )
  })

  it('returns items added with pushFront before all others, regardless of priority', () => {
    const queue = new PriorityQueue(priorityOf)
    const [urgent, back, earlier] = [0, 9, 9].map((priority, name): Job => ({ priority, name }))
    queue.push(urgent)
    queue.pushFront(back)
    queue.pushFront(earlier)
    expect([queue.take(), queue.take(), queue.take()]).toEqual([earlier, back, urgent])
  })
})
