import { expect, it } from 'vitest'
import { SeededRandom } from './random.ts'

it('SeededRandom produces the same sequence for the same seed, and a different sequence for another seed', () => {
  const draws = [1, 1, 2].map((seed) => {
    const random = new SeededRandom(seed)
    return Array.from({ length: 4 }, () => random.next())
  })

  expect(draws[0]).toEqual(draws[1])
  expect(draws[0]).not.toEqual(draws[2])
})

it('SeededRandom.below draws uniformly distributed integers', () => {
  const random = new SeededRandom(9)
  const counts = [0, 0, 0, 0, 0, 0]
  for (let i = 0; i < 60_000; i++) {
    const at = random.below(6)
    counts[at] = (counts[at] ?? 0) + 1
  }

  for (const count of counts) expect(Math.abs(count - 10_000)).toBeLessThan(400)
})
