// Production nodes of this checkout and the latest release on PostgreSQL, under traffic.
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, type ExpectStatic, it } from 'vitest'
import { catalogSchema } from '../../../apps/ad-server/src/catalog/schema.ts'
import { booksOf, Traffic } from '../../bench/ad-money.ts'
import { type AdProcess, close, openStore, pathsOf } from '../../bench/ad-nodes.ts'
import { POLL } from '../../processes/support/runtime-process.ts'
import { root } from '../../repo/repository.ts'
import { checkoutOf, RELEASE } from './releases.ts'

const CHECKOUTS = { released: checkoutOf(RELEASE), current: root }
type Side = keyof typeof CHECKOUTS

const SIZE = { width: 300, height: 250 }
const CAMPAIGN_IDS = Array.from({ length: 12 }, (_, i) => `c${i}`)
/** Each campaign has two sites to itself, so that all of them spend. */
const CATALOG = catalogSchema.parse({
  sites: CAMPAIGN_IDS.flatMap((id) => [`${id}-a`, `${id}-b`]).map((siteId, i) => ({
    siteId,
    floorCpmMicros: 500_000 + 1_000 * i,
    slots: [{ slotId: 'side', ...SIZE }],
  })),
  campaigns: CAMPAIGN_IDS.map((campaignId) => ({
    campaignId,
    maxCpmMicros: 4e6,
    dailyBudgetMicros: 1e11,
    siteAllowlist: [`${campaignId}-a`, `${campaignId}-b`],
    creatives: [{ creativeId: `${campaignId}-box`, ...SIZE, landingUrl: 'https://tea.example/' }],
  })),
})

/** An empty store with traffic. It adds up what the manual allows each crash to lose. */
async function openCluster(expect: ExpectStatic) {
  const store = await openStore(CATALOG)
  const traffic = new Traffic(pathsOf(CATALOG), 60)
  const allowed = { uncharged: 0, unattributed: 0 }
  const microsOf = (nodes: AdProcess[]) =>
    nodes.reduce((sum, node) => sum + traffic.of(node).micros, 0)
  const drain = (nodes: AdProcess[]) => Promise.all(nodes.map((node) => traffic.drain(node)))
  let started = 0

  /** Resolves with what the nodes serve in that time. */
  async function serve(nodes: AdProcess[], forMs: number): Promise<number> {
    const before = microsOf(nodes)
    await sleep(forMs)
    return microsOf(nodes) - before
  }

  return {
    /** Resolves when the node has served some ads. */
    async start(side: Side): Promise<AdProcess> {
      const env = { AD_SERVE_PORT: '0', TROUPE_DRAIN_MS: '0' }
      const node = await store.start(`${side}-${++started}`, CHECKOUTS[side], env)
      traffic.live.add(node)
      await expect.poll(() => microsOf([node]), POLL).toBeGreaterThan(10_000)
      return node
    },

    async stop(node: AdProcess): Promise<void> {
      await traffic.drain(node)
      expect((await node.stop('SIGTERM')).code).toBe(0)
    },

    /** Kills the nodes after six more seconds of traffic. The journal has every ad if they are then idle for a while. */
    async kill(nodes: AdProcess[], isIdle: boolean): Promise<void> {
      await sleep(1_000)
      const earlier = await serve(nodes, 4_000)
      const lastSecond = await serve(nodes, 1_000)
      const before = microsOf(nodes)
      await drain(nodes)
      const inFlight = microsOf(nodes) - before
      allowed.unattributed += earlier + lastSecond + inFlight
      if (isIdle) await sleep(1_500)
      // The manual says "about one second".
      else allowed.uncharged += 1.5 * lastSecond + inFlight
      await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
    },

    /**
     * Each node then holds leases of campaigns that run on the others. Start the nodes in turn. If two nodes of 0.12.0
     * start together, one can get every shard that has a campaign, and a rebalance only compares numbers of shards.
     */
    async campaignsSpreadOver(...nodes: AdProcess[]): Promise<void> {
      const campaignsOn = (node: AdProcess) =>
        node.metric('troupe_sharding_entities(?=.*type="campaign")')
      for (const node of nodes) await expect.poll(() => campaignsOn(node), POLL).toBeGreaterThan(0)
    },

    /** Ends the traffic, and compares the served prices with the charges and the report. */
    async expectBalanced(node: AdProcess): Promise<void> {
      await drain([...traffic.live])
      const { micros: served, errors } = traffic.counts
      expect(errors, traffic.lastError).toBe(0)
      await expect
        .poll(
          async () => {
            const books = { served, ...(await booksOf(node, CAMPAIGN_IDS)) }
            const figures = JSON.stringify({ ...books, allowed })
            expect(books.charged, figures).toBeLessThanOrEqual(served)
            expect(books.charged, figures).toBeGreaterThanOrEqual(served - allowed.uncharged)
            expect(books.reported, figures).toBe(books.charged)
            expect(books.unattributed, figures).toBeLessThanOrEqual(allowed.unattributed)
            return true
          },
          { ...POLL, interval: 1_000 },
        )
        .toBe(true)
    },
  }
}

/** One direction, or with `TROUPE_ALL_CRASHES=1` both, and also kills in the middle of the traffic. */
function crashesOf(killed: Side, other: Side) {
  const directions = [
    { killed, other },
    { killed: other, other: killed },
  ]
  return [true, false]
    .flatMap((isIdle) =>
      directions.map((each) => ({ ...each, isIdle, state: isIdle ? 'idle' : 'serving' })),
    )
    .slice(0, process.env['TROUPE_ALL_CRASHES'] ? undefined : 1)
}

// The tests mostly wait.
describe.concurrent(
  "the ad server's spend across released and current code",
  { timeout: 400_000 },
  () => {
    afterAll(close)

    it('is charged exactly, and attributed to creatives and sites, through an upgrade and a rollback', async ({
      expect,
    }) => {
      const cluster = await openCluster(expect)
      let node = await cluster.start('released')
      for (const side of ['current', 'released'] as const) {
        const next = await cluster.start(side)
        await cluster.campaignsSpreadOver(node, next)
        await cluster.stop(node)
        node = next
      }
      await cluster.expectBalanced(node)
    })

    for (const { killed, other, isIdle, state } of crashesOf('current', 'released'))
      it(`is recovered (up to 1.5 s may be lost) by a survivor on the ${other} code after a node on the ${killed} code crashes while ${state}`, async ({
        expect,
      }) => {
        const cluster = await openCluster(expect)
        const [victim, survivor] = [await cluster.start(killed), await cluster.start(other)]
        await cluster.campaignsSpreadOver(victim, survivor)
        await cluster.kill([victim], isIdle)
        await cluster.expectBalanced(survivor)
      })

    for (const { killed, other, isIdle, state } of crashesOf('released', 'current'))
      it(`is recovered (up to 1.5 s may be lost) by a new node on the ${other} code after all nodes on the ${killed} code crash while ${state}`, async ({
        expect,
      }) => {
        const cluster = await openCluster(expect)
        const victims = [await cluster.start(killed), await cluster.start(killed)]
        await cluster.campaignsSpreadOver(...victims)
        await cluster.kill(victims, isIdle)
        await cluster.expectBalanced(await cluster.start(other))
      })
  },
)
