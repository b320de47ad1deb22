import { expect, it } from 'vitest'
import { IdFilter } from './id-filter.ts'

it('IdFilter has no false negatives and under 0.2% false positives for 50,000 ids', () => {
  const filter = new IdFilter()
  const ids = Array.from({ length: 100_000 }, (_, i) => `key:"order-${i}"`)
  const added = ids.splice(0, 50_000)
  for (const id of added) filter.add(id)

  expect(added.every((id) => filter.mayHave(id))).toBe(true)
  expect(ids.filter((id) => filter.mayHave(id)).length).toBeLessThan(100)
  expect(filter.bytes).toBeLessThan(6 * added.length)
})
