import { describe, expect, it } from 'vitest'
import { Campaign, CELLS, sharedMemory } from '../table/shared-memory.ts'
import { LeaseCells, pay } from './lease-cells.ts'
import type { Block, LeaseEffect } from './lease.ts'
import { defaultLeaseSettings, Leases } from './lease.ts'

const PRICE = 5_000
const TTL = 30_000
const settings = { ...defaultLeaseSettings, hasReserves: false }

/** The leases of the campaign `c`, which pays and books on one thread. */
class OneCampaign extends Leases {
  readonly #memory
  readonly #cells

  constructor(more = {}) {
    const memory = sharedMemory()
    const cells = new LeaseCells<Block>({
      memory,
      indexOf: () => 0,
      afterDecisions: (run) => run(),
    })
    super('n1', cells, { ...settings, ...more })
    this.#memory = memory
    this.#cells = cells
  }

  get isWaiting() {
    return this.#memory.campaigns[Campaign.isRefused] === 0
  }

  get leftMicros() {
    const cells = [...this.#memory.leftMicros.subarray(0, CELLS)]
    return cells.reduce((sum, left) => sum + Math.max(0, Number(left)), 0)
  }

  /** Returns the id of the lease that has paid. */
  spend(micros: number, now: number, creativeId = '', siteId = '') {
    const cell = pay(this.#memory, 0, micros, now)
    if (Atomics.exchange(this.#memory.missedMicros, 0, 0) > 0) this.missed('c', micros, now)
    if (cell < 0) return undefined
    this.book(this.#cells.leaseIn(cell), micros, now, creativeId, siteId)
    return this.#cells.leaseIn(cell).leaseId
  }
}

function asked(effects: readonly LeaseEffect[]): string {
  const request = effects.find((effect) => effect.type === 'RequestLease')
  return request?.type === 'RequestLease' ? request.requestId : ''
}

/** A node with a block of `impressions`, granted at time 0. */
function purseWith(impressions: number): OneCampaign {
  const leases = new OneCampaign()
  leases.prepare('c', PRICE, 0)
  const requestId = asked(leases.tick(0))
  leases.granted(
    'c',
    { requestId, leaseId: 'L1', grantedMicros: impressions * PRICE, ttlMs: TTL },
    10,
  )
  return leases
}

describe("a node's budget lease requests", () => {
  it('the first request for a campaign asks for the price of twenty impressions', () => {
    const leases = new OneCampaign()
    leases.prepare('c', PRICE, 0)

    expect(leases.isWaiting).toBe(true)
    expect(leases.tick(0)).toEqual([
      {
        type: 'RequestLease',
        campaignId: 'c',
        requestId: 'n1#1',
        wantMicros: 100_000,
        leastMicros: 1,
      },
    ])
  })

  it('remainingMs counts a lease only until more than half of it is spent', () => {
    const leases = purseWith(2)
    leases.spend(PRICE, 20)
    expect(leases.remainingMs('c', 1_000)).toBe(TTL - settings.marginMs - 1_000)

    leases.spend(PRICE, 30)
    expect(leases.remainingMs('c', 1_000)).toBe(0)
  })

  it('a request without a reply is repeated unchanged after repeatAfterMs', () => {
    const leases = new OneCampaign()
    leases.prepare('c', PRICE, 0)
    const first = leases.tick(0)

    expect(leases.tick(settings.repeatAfterMs - 1)).toEqual([])
    expect(leases.tick(settings.repeatAfterMs)).toEqual(first)
  })

  it('the next lease is requested once more than half of the current lease is spent', () => {
    const leases = purseWith(4)
    leases.spend(PRICE, 20)
    leases.spend(PRICE, 20)
    expect(asked(leases.tick(20))).toBe('')

    leases.spend(PRICE, 20)

    expect(asked(leases.tick(20))).toBe('n1#2')
  })

  it('after a refusal, the next request waits for retryAfterMs', () => {
    const leases = new OneCampaign()
    leases.spend(PRICE, 0)
    leases.refused('c', asked(leases.tick(0)), 5)
    leases.spend(PRICE, 6)

    expect(leases.isWaiting).toBe(false)
    expect(leases.tick(5 + settings.retryAfterMs - 1)).toEqual([])
    expect(asked(leases.tick(5 + settings.retryAfterMs))).toBe('n1#2')
  })

  it('the requested amount doubles when a lease is used up in less than five seconds', () => {
    const leases = purseWith(4)
    for (let i = 0; i < 3; i++) leases.spend(PRICE, 20)
    const requestId = asked(leases.tick(20))
    leases.granted('c', { requestId, leaseId: 'L2', grantedMicros: 4 * PRICE, ttlMs: TTL }, 30)
    for (let i = 0; i < 4; i++) leases.spend(PRICE, 40)

    expect(leases.tick(40)).toContainEqual(expect.objectContaining({ wantMicros: 200_000 }))
  })
})

describe('spending from a budget lease', () => {
  it('succeeds until the lease is used up, and then fails', () => {
    const leases = purseWith(2)

    expect(leases.spend(PRICE, 20)).toBe('L1')
    expect(leases.spend(PRICE, 20)).toBe('L1')
    expect(leases.spend(PRICE, 20)).toBeUndefined()
    expect(leases.leftMicros).toBe(0)
  })

  it('stops once the lease is within marginMs of its expiry', () => {
    const leases = purseWith(4)

    expect(leases.spend(PRICE, TTL - settings.marginMs - 1)).toBe('L1')
    expect(leases.spend(PRICE, TTL - settings.marginMs)).toBeUndefined()
  })

  it('stops at an expiry that is measured from the lease request, not from the grant', () => {
    const leases = new OneCampaign()
    leases.prepare('c', PRICE, 0)
    const requestId = asked(leases.tick(0))
    leases.granted('c', { requestId, leaseId: 'L1', grantedMicros: 100_000, ttlMs: TTL }, 28_999)

    expect(leases.spend(PRICE, 28_999)).toBe('L1')
    expect(leases.spend(PRICE, 29_000)).toBeUndefined()
  })

  it('a lease grant that is delivered twice makes its amount available only once', () => {
    const leases = purseWith(2)
    leases.granted(
      'c',
      { requestId: 'n1#1', leaseId: 'L1', grantedMicros: 2 * PRICE, ttlMs: TTL },
      11,
    )

    expect(leases.leftMicros).toBe(2 * PRICE)
  })
})

describe('returning and reporting budget leases', () => {
  it('a lease that is granted after recall() was called for its campaign is returned unspent', () => {
    const leases = new OneCampaign()
    leases.prepare('c', PRICE, 0)
    const requestId = asked(leases.tick(0))
    leases.recall('c', 1)

    expect(
      leases.granted('c', { requestId, leaseId: 'L1', grantedMicros: 100_000, ttlMs: TTL }, 2),
    ).toEqual([
      {
        type: 'ReportLease',
        campaignId: 'c',
        leaseId: 'L1',
        spentMicros: 0,
        lines: [],
        isFinal: true,
      },
    ])
    expect(leases.spend(PRICE, 3)).toBeUndefined()
  })

  it('returnAll() sends a final spend report for an open lease, and stops further spending', () => {
    const leases = purseWith(4)
    leases.spend(PRICE, 20)

    expect(leases.returnAll(30)).toEqual([
      {
        type: 'ReportLease',
        campaignId: 'c',
        leaseId: 'L1',
        spentMicros: PRICE,
        lines: [['', '', 1, PRICE]],
        isFinal: true,
      },
    ])
    expect(leases.spend(PRICE, 31)).toBeUndefined()
  })

  it("a lease's final spend report is repeated until the campaign confirms it", () => {
    const leases = purseWith(4)
    const report = leases.recall('c', 20)

    expect(leases.tick(20 + settings.repeatAfterMs)).toEqual(report)
    expect(leases.abroad).toBe(1)
    leases.settled('c', 'L1')
    expect(leases.abroad).toBe(0)
    expect(leases.tick(20 + 5 * settings.repeatAfterMs)).toEqual([])
  })

  it('an interim spend report is sent after reportIntervalMs only if the open lease has new spend', () => {
    const leases = purseWith(10)
    leases.spend(PRICE, 20)

    expect(leases.tick(10 + settings.reportIntervalMs)).toEqual([
      {
        type: 'ReportLease',
        campaignId: 'c',
        leaseId: 'L1',
        spentMicros: PRICE,
        lines: [['', '', 1, PRICE]],
        isFinal: false,
      },
    ])
    expect(leases.tick(10 + 2 * settings.reportIntervalMs)).toEqual([])
  })

  it('a lease that is not used for idleMs is returned', () => {
    const leases = purseWith(10)

    const effects = leases.tick(settings.idleMs)

    expect(effects).toEqual([
      {
        type: 'ReportLease',
        campaignId: 'c',
        leaseId: 'L1',
        spentMicros: 0,
        lines: [],
        isFinal: true,
      },
    ])
  })

  it('a remainder too small for one impression is returned, and a new lease is requested', () => {
    const leases = purseWith(1)
    leases.spend(2_000, 20)
    expect(leases.spend(PRICE, 21)).toBeUndefined()

    const effects = leases.tick(22)

    expect(effects.map((effect) => effect.type)).toEqual(['ReportLease', 'RequestLease'])
  })
})

it('Leases requests no new lease after returnAll()', () => {
  const leases = purseWith(4)
  leases.returnAll(20)
  leases.spend(PRICE, 21)

  expect(asked(leases.tick(22))).toBe('')
})

describe('Leases with a campaign that is slow to reply', () => {
  const reportTimes = (leases: OneCampaign, untilMs: number, each: (now: number) => unknown) => {
    const times: number[] = []
    for (let now = 500; now <= untilMs; now += 500) {
      each(now)
      if (leases.tick(now).some(({ type }) => type === 'ReportLease')) times.push(now / 1_000)
    }
    return times
  }

  it('stops sending interim spend reports while a lease request has no reply', () => {
    const leases = purseWith(100)
    leases.spend(60 * PRICE, 100)

    expect(reportTimes(leases, 10_000, (now) => leases.spend(PRICE, now))).toEqual([1, 1.5, 2])
    expect([...leases.unanswered(10_000)]).toEqual(['L1'])
  })

  it('repeats an unconfirmed final spend report with a backoff that grows to 16 s', () => {
    const leases = purseWith(100)
    leases.recall('c', 0)

    expect(reportTimes(leases, 70_000, () => {})).toEqual([1, 2, 4, 8, 16, 32, 48, 64])
    expect([...leases.unanswered(70_000)]).toEqual(['L1'])
    leases.settled('c', 'L1')
    expect(leases.unanswered(70_000).size).toBe(0)
  })
})
