import { expect, it } from 'vitest'
import { AuditBudget } from './audit-budget.ts'

function audited(budget: AuditBudget, perSecond: number): number {
  const entry = { auditedAt: -Infinity }
  const times = Array.from({ length: 50_000 }, (_, i) => (i * 1_000) / perSecond)
  return times.filter((now) => budget.admits(entry, now)).length
}

it('audits every value at an ordinary rate', () => {
  expect(audited(new AuditBudget(), 200)).toBe(50_000)
})

it('samples a busy key, and still audits the whole update of a quiet one', () => {
  const budget = new AuditBudget()
  const quiet = { auditedAt: 0 }

  expect(audited(budget, 50_000)).toBeLessThan(3_000)
  expect([1, 2, 3].map(() => budget.admits(quiet, 1_000))).toEqual([true, true, true])
})
