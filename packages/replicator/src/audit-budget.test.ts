import { expect, it } from 'vitest'
import { AuditBudget } from './audit-budget.ts'

function audited(budget: AuditBudget, perSecond: number): number {
  const entry = { auditedAt: -Infinity }
  const times = Array.from({ length: 50_000 }, (_, i) => (i * 1_000) / perSecond)
  return times.filter((now) => budget.admits(entry, now)).length
}

it('AuditBudget admits every audit at a rate of 200 per second', () => {
  expect(audited(new AuditBudget(), 200)).toBe(50_000)
})

it('AuditBudget samples the audits of a busy key, and still admits consecutive audits of a quiet key', () => {
  const budget = new AuditBudget()
  const quiet = { auditedAt: 0 }

  expect(audited(budget, 50_000)).toBeLessThan(3_000)
  expect([1, 2, 3].map(() => budget.admits(quiet, 1_000))).toEqual([true, true, true])
})
