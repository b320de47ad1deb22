import fc from 'fast-check'
import { expect, it } from 'vitest'
import { RowCache } from './row-cache.ts'

it('returns the latest value of a key or nothing', () => {
  const step = fc.tuple(fc.nat(12), fc.option(fc.option(fc.string()), { nil: undefined, freq: 2 }))
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const [cache, model] = [new RowCache(1_000), new Map<number, string | null>()]
      for (const [key, text] of steps) {
        if (text === undefined) expect([undefined, model.get(key)]).toContain(cache.get(`${key}`))
        else {
          cache.set(`${key}`, text)
          model.set(key, text)
        }
      }
    }),
    { seed: 1 },
  )
})

it('keeps a value that is in use, and drops the others beyond its size', () => {
  const cache = new RowCache(10_000)
  cache.set('used', null)
  for (let i = 0; i < 100; i++) {
    cache.set(`${i}`, 'x'.repeat(450))
    expect(cache.get('used')).toBeNull()
  }
  expect([cache.get('89'), cache.get('99')?.length]).toEqual([undefined, 450])
})
