import { expect, it } from 'vitest'
import { TaskSlots } from './task-slots.ts'

it('TaskSlots limits the total state size of running tasks, but admits an oversized task if no other task is running', () => {
  const slots = new TaskSlots(10, 100)
  const take = (bytes: number) => slots.tryReserve() && slots.take(bytes, 0)
  const free = take(150)
  expect(take(1)).toBeUndefined()
  if (free) free(0)
  expect([take(60), take(40), take(1)].map(Boolean)).toEqual([true, true, false])
})

it('TaskSlots.book spaces retries further apart when task slots are freed more slowly', () => {
  const slots = new TaskSlots(10, 100)
  const book = (now: number) => slots.book({ now, jitter: 0 }) - now
  expect([book(0), book(0), book(0)]).toEqual([1_100, 1_200, 1_300])
  // No slot has changed hands for 20 minutes.
  expect([book(1_200_000), book(1_200_000), book(1_200_000)]).toEqual([121_000, 241_000, 300_000])
})

it('TaskSlots.book caps a retry delay at the time that tasks have waited for a slot, or ten seconds if that is longer', () => {
  const slots = new TaskSlots(1, 100)
  const book = (now: number) => slots.book({ now, jitter: 0 }) - now
  expect([book(900_000), book(930_000)]).toEqual([10_000, 30_000])
  slots.tryReserve()
  slots.take(1, 931_000)
  expect(book(990_000)).toBe(10_000)
})
