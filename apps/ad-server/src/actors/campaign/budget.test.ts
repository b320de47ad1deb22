import { describe, expect, it } from 'vitest'
import { Budget, freshBudget } from './budget.ts'
import type { BudgetState, LeaseRequest, Line } from '../../shared/budget-protocol.ts'
import { defaultBudgetSettings } from '../../shared/budget-protocol.ts'

const PRICE = 5_000
const { leaseTtlMs, recoveryDelayMs } = defaultBudgetSettings
const nobodyLives = (): boolean => false

/** A dollar: 200 impressions at a CPM of 5 dollars. */
function budgetOf(budgetMicros: number = 1_000_000): Budget {
  return new Budget(freshBudget('shoes|spring', 'inc', budgetMicros, 100), 0)
}

function wish(more: Partial<LeaseRequest> = {}): LeaseRequest {
  const base = { nodeId: 'n1', requestId: 'n1#1', servingNodes: 1 }
  return { ...base, wantMicros: 100_000, leastMicros: PRICE, ...more }
}

/** The budget another process would go on with after this one crashed. */
function afterCrash(budget: Budget, now: number): Budget {
  return new Budget(structuredClone(budget.state()), now)
}

/** Spends one impression from a lease of its own. */
function spendOne(budget: Budget): void {
  const { reply } = budget.grantLease(wish({ requestId: 'one', wantMicros: PRICE }), 0)
  const leaseId = reply.type === 'LeaseGranted' ? reply.leaseId : ''
  budget.settleLease({ leaseId, spentMicros: PRICE, isFinal: true })
}

it.each([0, -1, 0.5, NaN, Infinity])(
  'Budget.grantLease throws a RangeError for an invalid amount: %s',
  (wantMicros) => {
    expect(() => budgetOf().grantLease(wish({ wantMicros }), 0)).toThrow(RangeError)
  },
)

describe('Budget leases', () => {
  function granted(
    budget: Budget,
    request: LeaseRequest,
    now: number = 0,
  ): { leaseId: string; micros: number } {
    const { reply } = budget.grantLease(request, now)
    if (reply.type !== 'LeaseGranted') throw new Error(reply.reason)
    return { leaseId: reply.leaseId, micros: reply.grantedMicros }
  }

  it('granting a lease requires a store write before the reply is sent', () => {
    const budget = budgetOf()

    const outcome = budget.grantLease(wish(), 0)

    expect(outcome.write).toBe('BeforeReply')
    expect(budget.state().leases).toMatchObject([{ nodeId: 'n1', grantedMicros: 100_000 }])
    expect(budget.freeMicros).toBe(900_000)
  })

  it('a repeated lease request gets the same lease, even after a crash', () => {
    const budget = budgetOf()
    const first = granted(budget, wish())

    expect(granted(budget, wish())).toEqual(first)
    expect(granted(afterCrash(budget, 5), wish())).toEqual(first)
  })

  it('the amounts granted to ten lease requests do not total more than the budget', () => {
    const budget = budgetOf(250_000)
    let sum = 0
    for (let i = 0; i < 10; i++) {
      const { reply } = budget.grantLease(wish({ requestId: `n1#${i}` }), i)
      if (reply.type === 'LeaseGranted') sum += reply.grantedMicros
    }

    expect(sum).toBe(250_000)
  })

  it("a nearly exhausted budget is leased one impression's price at a time", () => {
    const budget = budgetOf(12_000)
    const blocks = ['n1', 'n2', 'n3'].map((nodeId) => {
      const { reply } = budget.grantLease(wish({ nodeId, requestId: nodeId, servingNodes: 3 }), 0)
      return reply.type === 'LeaseGranted' ? reply.grantedMicros : reply.reason
    })

    expect(blocks).toEqual([5_000, 5_000, 'BudgetExhausted'])
  })

  it('repeated and reordered spend reports are counted only once', () => {
    const budget = budgetOf()
    const { leaseId } = granted(budget, wish())

    for (const spentMicros of [10_000, 30_000, 20_000, 30_000])
      budget.settleLease({ leaseId, spentMicros, isFinal: false })

    expect([budget.spentMicros, budget.outstandingMicros]).toEqual([30_000, 70_000])
  })

  it("after a lease's final spend report, later reports for that lease are ignored", () => {
    const budget = budgetOf()
    const { leaseId } = granted(budget, wish())

    budget.settleLease({ leaseId, spentMicros: 40_000, isFinal: true })
    budget.settleLease({ leaseId, spentMicros: 90_000, isFinal: true })

    expect([budget.spentMicros, budget.outstandingMicros]).toEqual([40_000, 0])
  })

  it('a lease is never charged more than was granted, even if the node reports more', () => {
    const budget = budgetOf()
    const { leaseId } = granted(budget, wish())

    budget.settleLease({ leaseId, spentMicros: 999_999, isFinal: true })

    expect(budget.spentMicros).toBe(100_000)
  })

  it('the lease of a live node is not recovered, even long after it has expired', () => {
    const budget = budgetOf()
    granted(budget, wish())

    const { reply } = budget.recoverLeases(10 * (leaseTtlMs + recoveryDelayMs), () => true)

    expect(reply.leases).toBe(0)
  })

  it("the unspent part of a dead node's lease is freed after the lease's TTL plus the recovery delay", () => {
    const budget = budgetOf()
    const { leaseId } = granted(budget, wish())
    for (const k of [1, 2, 2, 0])
      budget.chargeLeases((id) => ({ spentMicros: id === leaseId ? k * PRICE : 0 }))
    const end = leaseTtlMs + recoveryDelayMs

    expect(budget.recoverLeases(end - 1, nobodyLives).reply.leases).toBe(0)
    expect(budget.recoverLeases(end, nobodyLives).reply).toMatchObject({
      leases: 1,
      recoveredMicros: 90_000,
    })
    expect([budget.spentMicros, budget.outstandingMicros]).toEqual([2 * PRICE, 0])
  })

  it("a lease's TTL starts again when the budget is restored after a crash", () => {
    const budget = budgetOf()
    granted(budget, wish())
    const next = afterCrash(budget, 1_000_000)

    expect(
      next.recoverLeases(1_000_000 + leaseTtlMs + recoveryDelayMs - 1, nobodyLives).reply.leases,
    ).toBe(0)
    expect(
      next.recoverLeases(1_000_000 + leaseTtlMs + recoveryDelayMs, nobodyLives).reply.leases,
    ).toBe(1)
  })

  it('reserve leases (isReserve) of three serving nodes share half of the remaining budget equally', () => {
    const budget = budgetOf(600_000)
    const reserve = (nodeId: string, leastMicros = PRICE) =>
      wish({ nodeId, wantMicros: 1e6, leastMicros, servingNodes: 3, isReserve: true })

    expect(['a', 'b', 'c'].map((id) => granted(budget, reserve(id)).micros)).toEqual([
      1e5, 1e5, 1e5,
    ])
    expect(budget.grantLease(reserve('d', 100_001), 0).reply.type).toBe('LeaseRefused')
    const next = afterCrash(budget, 0)
    const end = defaultBudgetSettings.reserveTtlMs + recoveryDelayMs
    expect(next.recoverLeases(end - 1, nobodyLives).reply.leases).toBe(0)
    expect(next.recoverLeases(end, nobodyLives).reply.leases).toBe(3)
  })

  it('with one serving node, each reserve lease (isReserve) takes half of the unleased budget', () => {
    const budget = budgetOf(800_000)
    const reserve = (nodeId: string) =>
      wish({ nodeId, wantMicros: 1e6, servingNodes: 1, isReserve: true })

    expect(['a', 'b', 'c'].map((id) => granted(budget, reserve(id)).micros)).toEqual([
      4e5, 2e5, 1e5,
    ])
  })

  it('reported spend is charged once to the creative and site that the report names', () => {
    const charges: unknown[] = []
    const open = (state: BudgetState) =>
      new Budget(state, 0, undefined, (charge) => charges.push(Object.values(charge).slice(1)))
    const budget = open(budgetOf().state())
    const { leaseId } = granted(budget, wish())
    const first = { leaseId, spentMicros: 10, lines: [['a', 's', 2, 10]], isFinal: false } as const
    budget.settleLease(first)
    const next = open(budget.state())
    next.settleLease({
      ...first,
      spentMicros: 22,
      lines: [
        ['a', 's', 3, 15],
        ['b', 's', 1, 7],
      ],
    })
    next.settleLease(first)
    next.settleLease({ leaseId, spentMicros: 30, isFinal: true })

    expect(charges).toEqual([
      ['a', 's', 2, 10],
      ['a', 's', 1, 5],
      ['b', 's', 1, 7],
      ['', '', 0, 8],
    ])
  })

  it("a lease that is still open from yesterday counts against today's budget", () => {
    const budget = budgetOf(120_000)
    granted(budget, wish())

    budget.rollDay(101)

    expect(budget.freeMicros).toBe(20_000)
  })
})

describe('Budget', () => {
  it('cannot be lowered below the amount that is spent or leased to nodes', () => {
    const budget = budgetOf()
    spendOne(budget)
    budget.grantLease(wish(), 0)

    budget.setBudget(104_999)
    expect(budget.budgetMicros).toBe(105_000)
  })

  it('resets its daily spend at the next midnight, even if the clock had been days ahead and was then corrected', () => {
    const budget = budgetOf()
    budget.rollDay(140)
    spendOne(budget)
    budget.rollDay(100)

    expect(budget.rollDay(101)).toBe(true)
    expect(budget.spentMicros).toBe(0)
  })

  it('throws when it is restored from a state that has spent more than the budget', () => {
    const broken: BudgetState = { ...freshBudget('c', 'i', 10, 1), spentMicros: 11 }

    expect(() => new Budget(broken, 0)).toThrow(/broken invariant/)
  })

  it(
    'keeps spent + outstanding <= budget through 20,000 random operations',
    { tags: 'long' },
    () => {
      let seed = 7
      const below = (bound: number): number => {
        seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0
        return Math.floor((seed / 2 ** 32) * bound)
      }
      let budget = budgetOf(300_000)
      const leases: string[] = []
      for (let step = 0; step < 20_000; step++) {
        const now = step * 97
        switch (below(8)) {
          case 0:
            budget.rollDay(100 + Math.floor(step / 400))
            break
          case 1:
          case 2: {
            const request = wish({
              nodeId: `n${below(3)}`,
              requestId: `q${below(300)}`,
              servingNodes: 3,
              isReserve: below(4) === 0,
            })
            const { reply } = budget.grantLease(request, now)
            if (reply.type === 'LeaseGranted') leases.push(reply.leaseId)
            break
          }
          case 3:
          case 4: {
            const leaseId = leases[below(leases.length)] ?? 'none'
            budget.settleLease({ leaseId, spentMicros: below(120_000), isFinal: below(3) === 0 })
            break
          }
          case 5:
            budget.recoverLeases(now, (nodeId) => nodeId !== 'n2')
            break
          case 6:
            budget.setBudget(below(600_000))
            break
          default:
            if (below(20) === 0) budget = afterCrash(budget, now)
        }
        expect(budget.spentMicros + budget.outstandingMicros).toBeLessThanOrEqual(
          budget.budgetMicros,
        )
        expect(budget.outstandingMicros).toBeGreaterThanOrEqual(0)
      }
      expect(leases.length).toBeGreaterThan(100)
    },
  )
})

it('Budget counts beaconedMicros as spent when it loads an open lease stored by release 0.1.0', () => {
  const lease = {
    leaseId: 'inc~1',
    nodeId: 'n',
    requestId: 'r',
    grantedMicros: 900,
    reportedMicros: 0,
    beaconedMicros: 300,
  }
  const budget = new Budget({ ...freshBudget('a|b', 'inc', 1_000, 1), leases: [lease] }, 0)
  expect([budget.spentMicros, budget.outstandingMicros]).toEqual([300, 600])
})

it('Budget charges the spend of each creative and site once, even if later reports reorder or omit line items', () => {
  const charges: string[] = []
  const open = (state: BudgetState): Budget =>
    new Budget(state, 0, defaultBudgetSettings, (charge) =>
      charges.push(
        `${charge.creativeId} ${charge.siteId} ${charge.impressions} ${charge.spentMicros}`,
      ),
    )
  let budget = open(freshBudget('shoes|spring', 'inc', 1_000_000, 100))
  budget.grantLease(wish(), 0)
  const report = (spentMicros: number, ...lines: Line[]): string[] => {
    budget.settleLease({ leaseId: 'inc~1', spentMicros, lines, isFinal: false })
    return charges.splice(0)
  }

  expect(report(30, ['a', 's', 1, 10], ['a', 't', 2, 20])).toEqual(['a s 1 10', 'a t 2 20'])
  const stored = budget.state()
  expect(report(40, ['a', 't', 3, 30], ['a', 's', 1, 10])).toEqual(['a t 1 10'])
  expect(report(45, ['b', 's', 1, 5])).toEqual(['b s 1 5'])
  expect(stored.leases[0]?.lines).toHaveLength(2)
  budget = open(structuredClone(budget.state()))
  expect(report(50, ['b', 's', 2, 10], ['a', 's', 1, 10], ['a', 't', 3, 30])).toEqual(['b s 1 5'])
})
