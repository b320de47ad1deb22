import { expect, it } from 'vitest'
import { AuditBudget } from './audit-budget.ts'

function audited(budget: AuditBudget, perSecond: number): number {
  const entry = { auditedAt: -Infinity }
  const times = Array.from({ length: 50_000 }, (_, i) => (i * 1_000) / perSecond)
  return times.filter((now) => budget.admits(entry, now)).length
}

it('AuditBudget, which rate-limits checks of written values, admits every check at a rate of 200 per second', () => {
  expect(audited(new AuditBudget(), 200)).toBe(50_000)
})

it("AuditBudget admits only a sample of a busy key's value checks, but still admits consecutive checks of a rarely written key", () => {
  const budget = new AuditBudget()
  const quiet = { auditedAt: 0 }

  expect(audited(budget, 50_000)).toBeLessThan(3_000)
  expect([1, 2, 3].map(() => budget.admits(quiet, 1_000))).toEqual([true, true, true])
})
