import { expect, it } from 'vitest'
import { Expiry } from './expiry.ts'

it('Expiry.sweep drops the last-use times of keys that no longer exist, 20,000 per call, until none is left', () => {
  const expiry = new Expiry({ 'visit-*': 1_000 }, () => undefined)
  for (let i = 0; i < 50_000; i++) expiry.markUsed(`visit-${i}`, 0)
  const leftAfterSweep = (): number => (expiry.sweep(1_000), [...expiry.idleKeys(1_000)].length)

  expect([...expiry.idleKeys(999)]).toEqual([])
  expect([leftAfterSweep(), leftAfterSweep(), leftAfterSweep()]).toEqual([30_000, 10_000, 0])
  expiry.markUsed('visit-again', 0)
  expect(leftAfterSweep()).toBe(0)
})
