import { refOf } from 'troupe'
import { describe, expect, it, vi } from 'vitest'
import type { ActorRef } from '@troupe/actor'
import { LWWMapKey } from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import {
  type RemoveReply,
  ServeIndex,
} from '../../apps/ad-server/src/actors/serve-index/serve-index-actor.ts'
import { bucketOf, mapKey } from '../../apps/ad-server/src/actors/serve-index/serve-index.ts'
import { realTime } from '../../apps/ad-server/src/scenario-clock.ts'
import { Control } from '../../apps/ad-server/src/serving/table/shared-memory.ts'
import { startAds } from './ad-server-app.ts'
import {
  AdCluster,
  campaignOf,
  creativeOf,
  scenarioOf,
  SHOES,
  shown,
  spendInfo,
} from './ad-server-cluster.ts'

// Minutes of three nodes' virtual time take seconds on a busy machine.
vi.setConfig({ testTimeout: 60_000 })

const ALL = [0, 1, 2] as const

const PAUSED = campaignOf('shoes', { status: 'Paused' })
const SECOND_ONLY = campaignOf('shoes', { creatives: [creativeOf('shoes-2')] })

describe('a three-node ad server', () => {
  it('serves an auctioned ad on all three nodes', { tags: 'long' }, async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))

    await ads.isServed()

    expect(ALL.map((i) => shown(ads.decide(i, 'side')))).toEqual(['shoes-1', 'shoes-1', 'shoes-1'])
    expect(ALL.map((i) => ads.at(i).flat.size)).toEqual([2, 2, 2])
  })

  it('has the same replica digest on every node once it is idle', { tags: 'long' }, async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes'), campaignOf('hats')))
    await ads.isServed()
    await ads.cluster.clock.advance('20s')

    const digests = ALL.map((i) => ads.at(i).data.digest())

    expect(new Set(digests).size).toBe(1)
  })

  it(
    "shares a creative's impression and click counts between the nodes",
    { tags: 'long' },
    async () => {
      await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
      await ads.isServed()
      await ads.cluster.clock.advance('2s')
      const before = ads.at(2).countsOf('shoes-1').impressions
      for (let i = 0; i < 5; i++) ads.decide(0)
      const node = ads.at(1)
      const click = {
        site: 's',
        slot: 'top',
        creativeId: 'shoes-1',
        campaignId: SHOES,
        requestId: 'r',
      }
      node.click(click)

      await ads.cluster.clock.advance('2s')

      expect(ads.at(2).countsOf('shoes-1')).toEqual({ impressions: before + 5, clicks: 1 })
    },
  )

  it('serves ads again on a node that has restarted', { tags: 'long' }, async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
    await ads.isServed()
    const [, , third] = ads.cluster.nodes

    await ads.cluster.run(third.restart())

    await ads.cluster.clock.until(
      () => shown(ads.decide(2)) === 'shoes-1',
      '60s',
      'an ad on the restarted node',
    )
  })

  it(
    'a node that stays partitioned shuts down without a failed shutdown task',
    { tags: 'long' },
    async () => {
      for (const lost of ALL) {
        const logs = new CapturedLogs()
        const scenario = scenarioOf(campaignOf('shoes'))
        await using ads = await AdCluster.start(scenario, { logger: () => logs.logger })
        await ads.isServed()
        const { nodes, network, clock } = ads.cluster
        const node = nodes[lost] as (typeof nodes)[number]
        network.partition(
          [node],
          [...nodes].filter((each) => each !== node),
        )
        await clock.until(() => !node.isRunning, '60s')

        expect(logs.withPhrase('shutdown task failed')).toEqual([])
      }
    },
  )

  it('keeps serving on two nodes after any one node crashes', { tags: 'long' }, async () => {
    for (const lost of ALL) {
      await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
      await ads.isServed()
      ads.cluster.nodes[lost]?.crash()

      await ads.cluster.clock.advance('3m')

      await ads.isServed()
      expect(ALL.filter((i) => ads.cluster.nodes[i]?.isRunning)).toHaveLength(2)
    }
  })
})

describe('removing a creative from the serve index', () => {
  const two = campaignOf('shoes', { creatives: [creativeOf('shoes-1'), creativeOf('shoes-2')] })

  it('the creative is not served again, even if a late Append puts it back into the index', async () => {
    await using ads = await AdCluster.start(scenarioOf(two))
    await ads.isServed()
    const late = ads
      .at(1)
      .flat.viewsOf('site-1|top')
      .find((view) => view.creativeId === 'shoes-1')
    ads.load(SECOND_ONLY)
    await ads.cluster.clock.advance('2s')
    expect(
      ads
        .at(2)
        .flat.viewsOf('site-1|top')
        .map((view) => view.creativeId),
    ).toEqual(['shoes-2'])

    if (late !== undefined)
      refOf(ads.at(1), ServeIndex).tell({
        type: 'Append',
        site: 'site-1',
        slot: 'top',
        candidate: late,
      })
    await ads.cluster.clock.advance('1s')

    expect(ads.at(2).flat.viewsOf('site-1|top')).toHaveLength(2)
    for (const i of ALL) for (let n = 0; n < 40; n++) expect(shown(ads.decide(i))).toBe('shoes-2')
  })

  it('a majority of nodes has removed the creative by the time the Remove request is confirmed', async () => {
    await using ads = await AdCluster.start(scenarioOf(two))
    await ads.isServed()
    const [index, { catalog }] = [refOf(ads.at(0), ServeIndex), ads.at(0)]
    vi.spyOn(catalog, 'allows').mockImplementation((_, __, view) => view.creativeId !== 'shoes-1')
    const remove = (replyTo: ActorRef<RemoveReply>): Parameters<typeof index.tell>[0] => {
      return {
        type: 'Remove',
        scope: { site: 'site-1' },

        replyTo,
      }
    }

    const reply = await ads.cluster.run(index.ask<RemoveReply>(remove, { timeoutMs: 10_000 }))

    expect(reply).toEqual({ type: 'Removed', entries: 2 })
    const holding = ALL.filter((i) =>
      ads
        .at(i)
        .flat.viewsOf('site-1|top')
        .some((view) => view.creativeId === 'shoes-1'),
    )
    expect(holding.length).toBeLessThanOrEqual(1)
  })

  it(
    'the creative stays in the index if it is added again while the Remove request is being retried',
    { tags: 'long' },
    async () => {
      await using ads = await AdCluster.start(scenarioOf(two))
      await ads.isServed()
      const [a, b, c] = ads.cluster.nodes
      const holds = (i: number): boolean =>
        ads
          .at(i)
          .flat.viewsOf('site-1|top')
          .some((view) => view.creativeId === 'shoes-1')
      const candidate = ads
        .at(0)
        .flat.viewsOf('site-1|top')
        .find((view) => view.creativeId === 'shoes-1')
      ads.cluster.network.partition([a.name], [b.name, c.name])
      const [index, { catalog }] = [refOf(ads.at(0), ServeIndex), ads.at(0)]
      vi.spyOn(catalog, 'allows').mockImplementation((_, __, view) => view.creativeId !== 'shoes-1')
      const removed = index.ask<RemoveReply>(
        (replyTo) => ({
          type: 'Remove',
          scope: {},

          replyTo,
        }),
        { timeoutMs: 10_000 },
      )
      await ads.cluster.clock.advance('900ms')
      expect(holds(0)).toBe(false)
      if (candidate !== undefined)
        index.tell({ type: 'Append', site: 'site-1', slot: 'top', candidate })
      await ads.cluster.clock.advance('1s')
      expect(holds(0)).toBe(true)
      ads.cluster.network.heal()

      expect(await ads.cluster.run(removed)).toEqual({ type: 'Removed', entries: 2 })
      await ads.cluster.clock.advance('2s')
      expect(ALL.map(holds)).toEqual([true, true, true])
    },
  )

  it('a Remove request gets RemoveFailed after six attempts in 5.8 seconds when no majority is reachable', async () => {
    await using ads = await AdCluster.start(scenarioOf(two))
    await ads.isServed()
    const [a, b, c] = ads.cluster.nodes
    ads.cluster.network.partition([a.name], [b.name, c.name])
    const [index, { catalog }] = [refOf(ads.at(0), ServeIndex), ads.at(0)]
    vi.spyOn(catalog, 'allows').mockImplementation((_, __, view) => view.creativeId !== 'shoes-1')
    const startedAt = ads.cluster.clock.now

    const reply = await ads.cluster.run(
      index.ask<RemoveReply>((replyTo) => ({ type: 'Remove', scope: {}, replyTo }), {
        timeoutMs: 10_000,
      }),
    )

    expect(reply).toEqual({ type: 'RemoveFailed', attempts: 6 })
    expect(Math.round((ads.cluster.clock.now - startedAt) / 100)).toBe(58)
    expect(ads.at(0).flat.size).toBe(2)
  })
})

describe('a campaign that is taken down', () => {
  it('is not served while paused, even if a late Append puts its ad back into the index', async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
    await ads.isServed()
    const late = ads.at(1).flat.viewsOf('site-1|top')[0]

    ads.load(PAUSED)

    await ads.cluster.clock.advance('1s')
    if (late !== undefined)
      refOf(ads.at(1), ServeIndex).tell({
        type: 'Append',
        site: 'site-1',
        slot: 'top',
        candidate: late,
      })
    await ads.cluster.clock.advance('1s')
    expect(ads.at(0).flat.size).toBe(1)
    expect(ALL.map((i) => ads.decide(i))).toEqual(
      ALL.map(() => ({ type: 'NoContent', reason: 'noCandidates' })),
    )
  })

  it('gets its leased budget back from the nodes when it is paused', async () => {
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')))
    await ads.isServed()
    ads.load(PAUSED)
    await ads.cluster.clock.advance('3s')
    expect((await spendInfo(ads)).outstandingMicros).toBe(0)

    ads.load(campaignOf('shoes'))

    await ads.isServed()
    expect(ads.at(2).flat.viewsOf('site-1|top')[0]?.campaignEpoch).toBe(2)
  })

  it(
    'gets the status Ended and is not served once it is removed from the catalog',
    { tags: 'long' },
    async () => {
      await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes'), campaignOf('hats')))
      await ads.isServed()
      for (const i of ALL) ads.at(i).load(scenarioOf(campaignOf('hats')))

      await ads.cluster.clock.advance('5s')

      expect(ads.at(0).directory.recordOf(SHOES)?.status).toBe('Ended')
      for (const i of ALL) for (let n = 0; n < 20; n++) expect(shown(ads.decide(i))).toBe('hats-1')
    },
  )
})

describe('expired serve index entries', () => {
  it('are swept from the replica of every node', { tags: 'long' }, async () => {
    // Two hours of the scenario, the life of a candidate, take twelve seconds.
    const origin = { ...realTime, speed: 600 }
    await using ads = await AdCluster.start(scenarioOf(campaignOf('shoes')), { origin })
    await ads.isServed()
    const [view] = ads.at(0).flat.viewsOf('site-1|top')
    ads.load(PAUSED)
    await ads.cluster.clock.advance('2s')
    const heldBy = (i: number): number => {
      const key = LWWMapKey.create(mapKey('gone|top', bucketOf('shoes-1')))
      return ads.at(i).data.read(key)?.size ?? 0
    }
    if (view !== undefined)
      refOf(ads.at(1), ServeIndex).tell({
        type: 'Append',
        site: 'gone',
        slot: 'top',
        candidate: view,
      })
    await ads.cluster.clock.advance('1s')
    expect(ALL.map(heldBy)).toEqual([1, 1, 1])

    await ads.cluster.clock.advance('2m')

    expect(ALL.map(heldBy)).toEqual([0, 0, 0])
    expect(ALL.map((i) => ads.at(i).flat.size)).toEqual([0, 0, 0])
  })
})

it(
  "the ad server's report includes a click that arrived just before the last node stopped gracefully",
  { tags: 'long' },
  async () => {
    const { admin, cluster, get, serve, wait } = await startAds(scenarioOf(campaignOf('shoes')))
    // Without leases to return, nothing else makes the campaign write.
    const { clickUrl } = serve()
    await admin('POST /campaigns/shoes/pause')
    await wait(10)
    for (const node of cluster.nodes.slice(1)) await node.leave()
    await wait(10)
    get(clickUrl)
    await cluster.nodes[0].leave()
    await cluster.restart()
    await wait(15)

    expect((await admin('GET /reports')).body.totals).toMatchObject({ impressions: 1, clicks: 1 })
  },
)

it.each([true, false])(
  'readyWhenCutOff decides whether an ad server node without peers or store reports ready (value: %s)',
  { tags: 'long' },
  async (readyWhenCutOff) => {
    const options = { arbiter: true, readyWhenCutOff }
    const { cluster, node, wait } = await startAds(scenarioOf(campaignOf('shoes')), options)
    const isReady = (i: number) => node(i).serving.memory.control[Control.isReady] === 1

    cluster.network.partition(['a', 'b'], ['c'])
    cluster.store.cutOff(['c'])
    await wait(6)

    expect(ALL.map(isReady)).toEqual([true, true, readyWhenCutOff])
  },
)
