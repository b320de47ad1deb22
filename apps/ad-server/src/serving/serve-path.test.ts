import { describe, expect, it } from 'vitest'
import { defaultLeaseSettings } from './leases/lease.ts'
import { CampaignDirectory } from '../actors/campaign/campaign-directory.ts'
import type { CampaignRecord } from '../shared/campaign-record.ts'
import { Catalog } from '../catalog/catalog.ts'
import { NodeServing } from './node-serving.ts'
import { SeededRandom } from './sampling/random.ts'
import { CreativeStats } from './sampling/creative-stats.ts'
import { FlatIndex } from '../actors/serve-index/flat-index.ts'
import { namespaceOf } from '../actors/serve-index/serve-index.ts'
import type { ServeView } from '../shared/serve-view.ts'
import type { Decision, Moment } from './serve-path.ts'
import { CAMPAIGNS_MAX } from './table/shared-memory.ts'
import { AdRing } from './thread/ad-ring.ts'
import { ThreadFeed } from './thread/thread-feed.ts'
import { ThreadPath } from './thread/thread-path.ts'

const NOW = 10_000_000
const HOUR = 3_600_000
const at = (now: number = NOW): Moment => ({ monotonicMs: now, wallMs: now, clockMs: now })

function view(creativeId: string, more: Partial<ServeView> = {}): ServeView {
  return {
    creativeId,
    campaignId: `adv|${creativeId}`,
    advertiserId: 'adv',
    campaignEpoch: 1,
    assetUrl: '/a.svg',
    mime: 'image/svg+xml',
    width: 300,
    height: 250,
    category: 'sport',
    cpmMicros: 5_000_000,
    floorMicros: 1_000_000,
    categoryScore: 0.5,
    ctrStats: { impressions: 0, clicks: 0 },
    landingUrl: '/l',
    expiresAtMs: NOW + HOUR,
    version: 1,
    ...more,
  }
}

function record(campaignId: string, more: Partial<CampaignRecord> = {}): CampaignRecord {
  return {
    campaignId,
    advertiserId: 'adv',
    status: 'Active',
    epoch: 1,
    configHash: 1,
    maxCpmMicros: 5_000_000,
    categories: [],
    siteAllowlist: [],
    budgetMicros: 1_000_000_000,
    spentMicros: 0,
    outstandingMicros: 0,
    isExhausted: false,
    day: 0,
    owner: 1,
    revision: 1,
    ...more,
  }
}

/** A node with views in slots of site `s`, whose campaigns are active and have money, unless told otherwise. */
class Fixture {
  readonly index = new FlatIndex()
  readonly directory = new CampaignDirectory()
  readonly stats = new CreativeStats()
  readonly catalog = new Catalog()
  readonly serving = new NodeServing({
    catalog: this.catalog,
    index: this.index,
    directory: this.directory,
    stats: this.stats,
    ring: new AdRing(64),
    settings: { nodeId: 'n1', candidatesMax: 50 },
    leaseSettings: defaultLeaseSettings,
    random: new SeededRandom(4),
    moment: at,
  })
  readonly leases = this.serving.leases
  readonly #views = new Map<string, ServeView>()
  readonly #feed: ThreadFeed | undefined
  readonly #thread: ThreadPath | undefined
  #grants = 0

  constructor(isOnThread: boolean) {
    if (!isOnThread) return
    const updates: never[] = []
    this.#feed = new ThreadFeed(this.serving, (update) =>
      updates.push(structuredClone(update) as never),
    )
    const { parts, memory } = this.serving
    this.#thread = new ThreadPath({
      ...parts,
      ...parts.settings,
      memory,
      receive: () => updates.shift()!,
    })
  }

  show(slot: string, ...views: readonly ServeView[]): this {
    for (const each of views) {
      this.#views.set(each.creativeId, each)
      this.index.set(namespaceOf('s', slot), each.creativeId, each)
      if (this.directory.recordOf(each.campaignId) === undefined)
        this.directory.observe(record(each.campaignId))
    }
    const all = [...this.#views.values()]
    const slots = ['top', 'side', 'foot'].map((slotId) => ({ slotId, width: 300, height: 250 }))
    const pages = [{ url: '/', weight: 1, categoryScores: { sport: 0.5 }, slots }]
    this.catalog.load({
      name: 'test',
      source: '',
      sites: [{ siteId: 's', floorCpmMicros: 0, pages }],
      campaigns: [...new Set(all.map(({ campaignId }) => campaignId))].map((id) => ({
        ...record(id),
        campaignId: id.slice('adv|'.length),
        status: 'Active',
        dailyBudgetMicros: 1e9,
        creatives: all.filter(({ campaignId }) => campaignId === id),
      })),
    })
    this.#thread?.currentTable()
    this.#feed?.tick()
    return this
  }

  pay(campaignId: string, micros: number): this {
    this.leases.prepare(campaignId, 1_000, NOW)
    const effect = this.leases
      .tick(NOW)
      .find((each) => each.type === 'RequestLease' && each.campaignId === campaignId)
    if (effect?.type !== 'RequestLease') throw new Error('nothing was asked for')
    const leaseId = `L${++this.#grants}`
    this.leases.granted(
      campaignId,
      { requestId: effect.requestId, leaseId, grantedMicros: micros, ttlMs: 30_000 },
      NOW,
    )
    return this
  }

  decide(slots: readonly string[] = ['top'], now: number = NOW, site: string = 's'): Decision {
    const decision = (this.#thread ?? this.serving).decide({ site, slots }, at(now))
    this.serving.collect()
    return decision
  }
}

function shown(decision: Decision): (string | undefined)[] | string {
  return decision.type === 'Served'
    ? decision.ads.map((ad) => ad?.creative.creativeId)
    : decision.reason
}

it(
  "NodeServing does not let a new campaign that reuses a removed campaign's table index spend the removed campaign's lease",
  { tags: 'long' },
  () => {
    const node = new Fixture(false).show('top', view('a')).pay('adv|a', 100_000)
    const data = node.catalog.current
    const named = (campaignId: string) => ({ ...data.campaigns[0]!, campaignId, creatives: [] })
    node.catalog.load({
      ...data,
      campaigns: Array.from({ length: CAMPAIGNS_MAX - 1 }, (_, i) => named(`other${i}`)),
    })
    node.catalog.load({ ...data, campaigns: [named('b')] })
    node.show('side', view('b'))

    expect(node.serving.table.campaigns.get('adv|b')?.index).toBe(0)
    expect(shown(node.decide(['side']))).toBe('warmup')
    expect(shown(node.decide(['top']))).toEqual(['a'])
  },
)

describe.each(['main', 'serving'])('ad serving on the %s thread', (thread) => {
  const fixture = () => new Fixture(thread === 'serving')

  describe('an ad decision', () => {
    it("serves a candidate, charges the campaign's lease, and counts the impression", () => {
      const node = fixture().show('top', view('a')).pay('adv|a', 100_000)

      const decision = node.decide()

      expect(decision).toMatchObject({
        type: 'Served',
        ads: [
          {
            creative: { creativeId: 'a' },
            requestId: 'n1.0',
            clearingCpmMicros: 1_000_000,
            amountMicros: 1_000,
          },
        ],
      })
      expect([...node.leases.spentByLease()]).toEqual([
        ['L1', { spentMicros: 1_000, lines: [['a', 's', 1, 1_000]] }],
      ])
      expect(node.stats.countsOf('a', NOW).impressions).toBe(1)
    })

    it.each([
      ['an unknown site', ['top'], 'elsewhere'],
      ['an unknown slot', ['side'], 's'],
    ])('returns noCandidates when the request names %s', (_, slots, site) => {
      const node = fixture().show('top', view('a')).pay('adv|a', 100_000)

      expect(shown(node.decide(slots, NOW, site))).toBe('noCandidates')
    })

    it("caps the price at a campaign's lowered bid, even before the serve index has the new bid", () => {
      const node = fixture()
        .show('top', view('a'), view('b', { cpmMicros: 1_600_000 }))
        .pay('adv|a', 100_000)
      node.directory.observe(record('adv|a', { maxCpmMicros: 1_500_000, revision: 2 }))
      const prices = Array.from({ length: 20 }, () => node.decide()).map((decision) =>
        decision.type === 'Served' ? decision.ads[0]!.clearingCpmMicros : NaN,
      )
      expect(Math.max(...prices)).toBe(1_500_000)

      node.directory.observe(record('adv|a', { maxCpmMicros: 999_999, revision: 3 }))
      expect(node.decide().type).toBe('NoContent')
    })

    it('charges the floor price when the only competing campaign has lowered its bid below the floor', () => {
      const node = fixture().show('top', view('a'), view('b')).pay('adv|a', 100_000)
      node.directory.observe(record('adv|b', { maxCpmMicros: 999_999, revision: 2 }))

      for (let i = 0; i < 20; i++)
        expect(node.decide()).toMatchObject({ ads: [{ clearingCpmMicros: 1_000_000 }] })
    })

    it('does not serve an expired index entry, even before it is swept', () => {
      const node = fixture()
        .show('top', view('a', { expiresAtMs: NOW }))
        .pay('adv|a', 100_000)

      expect(shown(node.decide())).toBe('noCandidates')
    })
  })

  describe('campaign takedown', () => {
    it('an ad from an earlier campaign epoch is not served, although it is still in the serve index', () => {
      const node = fixture()
        .show('top', view('a'), view('b'))
        .pay('adv|a', 100_000)
        .pay('adv|b', 100_000)
      node.directory.observe(record('adv|a', { epoch: 2, revision: 2 }))

      for (let i = 0; i < 20; i++) expect(shown(node.decide())).toEqual(['b'])
    })

    it('a request gets noCandidates when the only campaign is paused', () => {
      const node = fixture().show('top', view('a')).pay('adv|a', 100_000)
      node.directory.observe(record('adv|a', { status: 'Paused', epoch: 2, revision: 2 }))

      expect(shown(node.decide())).toBe('noCandidates')
    })
  })

  describe('paying for an ad', () => {
    it("falls back to the next candidate when a campaign's lease cannot pay", () => {
      const node = fixture().show(
        'top',
        view('rich', { cpmMicros: 2_000_000 }),
        view('poor', { cpmMicros: 900_000_000 }),
      )
      node.pay('adv|rich', 1_000_000).pay('adv|poor', 1)

      expect(shown(node.decide())).toEqual(['rich'])
    })

    it('reports why no ad was served: "warmup" while the first lease is pending, "budget" once it is refused', () => {
      const node = fixture().show('top', view('a'))
      expect(shown(node.decide())).toBe('warmup')

      const asked = node.leases.tick(NOW).find((effect) => effect.type === 'RequestLease')
      node.leases.refused('adv|a', asked?.type === 'RequestLease' ? asked.requestId : '', NOW)

      expect(shown(node.decide())).toBe('budget')
    })

    it('charges the floor price without a competitor, and the full bid against an equal competitor', () => {
      const alone = fixture().show('top', view('a')).pay('adv|a', 100_000).decide()
      const rivals = fixture()
        .show('top', view('a', { cpmMicros: 5_000_000 }), view('b', { cpmMicros: 5_000_000 }))
        .pay('adv|a', 1_000_000)
        .pay('adv|b', 1_000_000)
        .decide()

      expect(alone).toMatchObject({ ads: [{ clearingCpmMicros: 1_000_000 }] })
      expect(rivals).toMatchObject({ ads: [{ clearingCpmMicros: 5_000_000 }] })
    })

    it('charges one micro-dollar for an impression even when the floor price is 0', () => {
      const node = fixture()
        .show('top', view('a', { floorMicros: 0 }))
        .pay('adv|a', 100_000)

      expect(node.decide()).toMatchObject({ ads: [{ amountMicros: 1 }] })
    })

    it('returns the reason "floor" when the only candidate bids below the floor price', () => {
      const node = fixture()
        .show('top', view('a', { cpmMicros: 999_999 }))
        .pay('adv|a', 100_000)

      expect(shown(node.decide())).toBe('floor')
    })

    it('serves exactly as many impressions as a lease can pay for', () => {
      const node = fixture().show('top', view('a')).pay('adv|a', 7_500)

      const served = Array.from({ length: 20 }, () => node.decide()).filter(
        ({ type }) => type === 'Served',
      )

      expect(served).toHaveLength(7)
    })
  })

  describe('a request for several ad slots', () => {
    it('shows a campaign at most once per page, even if that leaves a slot empty', () => {
      const both = [view('a', { campaignId: 'adv|x' }), view('b', { campaignId: 'adv|x' })]
      const node = fixture()
        .show('top', ...both)
        .show('side', ...both)
        .pay('adv|x', 1_000_000)

      const decision = node.decide(['top', 'side'])

      expect(
        decision.type === 'Served' && decision.ads.filter((ad) => ad !== undefined),
      ).toHaveLength(1)
    })

    it('returns the ads in the order of the requested slots', () => {
      const node = fixture().show('top', view('a')).show('side', view('b')).show('foot', view('c'))
      for (const id of ['a', 'b', 'c']) node.pay(`adv|${id}`, 1_000_000)

      for (let i = 0; i < 10; i++)
        expect(shown(node.decide(['foot', 'none', 'top', 'side']))).toEqual([
          'c',
          undefined,
          'a',
          'b',
        ])
    })
  })

  it('does not let one creative raise the price of another creative of the same campaign', () => {
    const node = fixture()
      .show('top', view('a'), view('a2', { campaignId: 'adv|a' }))
      .pay('adv|a', 100_000)
    expect(node.decide()).toMatchObject({ ads: [{ clearingCpmMicros: 1_000_000 }] })
  })

  it.each([
    ['paced', { spentMicros: 500_000_000 }],
    ['budget', { isExhausted: true }],
  ])(
    'does not serve a campaign that is throttled by pacing or out of budget (reported reason: %s)',
    (reason, state) => {
      const node = fixture()
        .show('top', view('a', { cpmMicros: 90_000_000 }))
        .pay('adv|a', 100_000)
      node.directory.observe(record('adv|a', { ...state, revision: 2 }))
      expect(shown(node.decide())).toBe(reason)
      expect(node.show('top', view('b')).pay('adv|b', 100_000).decide()).toMatchObject({
        ads: [{ creative: { creativeId: 'b' }, clearingCpmMicros: 1_000_000 }],
      })
    },
  )

  it('does not throttle a campaign for pacing when the spend in its record is from yesterday', () => {
    const node = fixture().show('top', view('a')).pay('adv|a', 100_000)
    node.directory.observe(record('adv|a', { day: -1, spentMicros: 900_000_000, revision: 2 }))
    expect(shown(node.decide())).toEqual(['a'])
  })

  it("prices an ad from the index entry's click statistics until the node has statistics of its own", () => {
    const rival = view('b', { ctrStats: { impressions: 999_998, clicks: 9_999 } })
    const node = fixture()
      .show('top', view('a', { floorMicros: 0 }), rival)
      .pay('adv|a', 100_000)
    const price = (decision: Decision) =>
      decision.type === 'Served' && decision.ads[0]?.clearingCpmMicros
    // The rival expects a click rate of 1 %, and the winner one of 50 %, and then 1 in 3.
    expect([price(node.decide()), price(node.decide())]).toEqual([2_000, 4_500])
  })

  it("counts the node's own unreported spend when it decides whether to throttle a campaign", () => {
    const node = fixture().show('top', view('a')).pay('adv|a', 100_000)
    node.directory.observe(record('adv|a', { budgetMicros: 10_000, revision: 2 }))
    // The plan allows 11.6 % of the budget by now, and an ad costs 10 %.
    expect([1, 2, 3].map(() => shown(node.decide()))).toEqual([['a'], ['a'], 'paced'])
  })
})
