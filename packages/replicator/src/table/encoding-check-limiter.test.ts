import { expect, it } from 'vitest'
import { EncodingCheckLimiter } from './encoding-check-limiter.ts'

function audited(budget: EncodingCheckLimiter, perSecond: number): number {
  const entry = { auditedAt: -Infinity }
  const times = Array.from({ length: 50_000 }, (_, i) => (i * 1_000) / perSecond)
  return times.filter((now) => budget.tryAcquire(entry, now)).length
}

it('EncodingCheckLimiter, which rate-limits checks of written values, admits every check at a rate of 200 per second', () => {
  expect(audited(new EncodingCheckLimiter(), 200)).toBe(50_000)
})

it("EncodingCheckLimiter admits only a sample of a busy key's value checks, but still admits consecutive checks of a rarely written key", () => {
  const budget = new EncodingCheckLimiter()
  const quiet = { auditedAt: 0 }

  expect(audited(budget, 50_000)).toBeLessThan(3_000)
  expect([1, 2, 3].map(() => budget.tryAcquire(quiet, 1_000))).toEqual([true, true, true])
})
