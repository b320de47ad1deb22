import { expect, it } from 'vitest'
import { Permits } from './permits.ts'

it('Permits starts tasks in order and runs no more than its limit concurrently, even when some tasks fail', async () => {
  const permits = new Permits(3)
  const order: number[] = []
  let running = 0
  let most = 0
  const work = async (i: number): Promise<void> => {
    order.push(i)
    most = Math.max(most, ++running)
    for (let turns = 0; turns < i % 5; turns++) await Promise.resolve()
    running--
    if (i % 7 === 0) throw new Error('failed')
  }
  const numbers = Array.from({ length: 1_000 }, (_, i) => i)
  const outcomes = await Promise.allSettled(numbers.map((i) => permits.run(() => work(i))))

  expect(order).toEqual(numbers)
  expect(most).toBe(3)
  expect(outcomes.filter(({ status }) => status === 'rejected')).toHaveLength(143)
  expect(permits.waiting).toBe(0)
})
