// One test for each actor of the ad server, on three nodes with virtual time.
import { refOf } from 'troupe'
import { describe, expect, it } from 'vitest'
import type {
  LeaseAnswer,
  SpendInfo,
} from '../../apps/ad-server/src/actors/campaign/campaign-protocol.ts'
import {
  type RemoveReply,
  ServeIndex,
} from '../../apps/ad-server/src/actors/serve-index/serve-index-actor.ts'
import { startAds } from './ad-server-app.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

const ASK = { timeoutMs: 30_000 }

describe('AuctioneerEntity', () => {
  it('puts only the bids that reach the floor price into the serve index of all three nodes', async () => {
    const { cluster, node } = await startAds(
      scenarioOf(
        campaignOf('shoes', { maxCpmMicros: 5e6 }),
        campaignOf('socks', { maxCpmMicros: 0.2e6 }),
      ),
    )

    const bidders = await cluster.client
      .auctioneer('site-1')
      .ask<number>((replyTo) => ({ type: 'RunAuction', replyTo }), ASK)

    expect(bidders).toBe(1) // the floor is $1
    for (const i of [0, 1, 2])
      expect(node(i).flat.viewsOf('site-1|top')).toMatchObject([
        { creativeId: 'shoes-1', cpmMicros: 5e6 },
      ])
  })
})

describe('CampaignEntity', () => {
  it(
    "charges a budget lease's spend once, even if all nodes crash and the spend report is then repeated",
    { tags: 'long' },
    async () => {
      const { cluster } = await startAds(scenarioOf(campaignOf('shoes')))
      const shoes = cluster.client.campaign('adv|shoes')
      const request = {
        nodeId: 'test',
        requestId: '1',
        wantMicros: 9_000,
        leastMicros: 1,
        servingNodes: 1,
      }

      const { answer } = await shoes.ask<LeaseAnswer>(
        (replyTo) => ({ type: 'RequestLease', request, replyTo }),
        ASK,
      )
      if (answer.type !== 'LeaseGranted') throw new Error('expected a lease')
      const report = { leaseId: answer.leaseId, spentMicros: 4_000, isFinal: true }
      await shoes.ask<LeaseAnswer>((replyTo) => ({ type: 'ReportLease', report, replyTo }), ASK)
      await cluster.restart()
      await cluster.clock.advance('5s')
      await shoes.ask<LeaseAnswer>((replyTo) => ({ type: 'ReportLease', report, replyTo }), ASK)

      const info = await shoes.ask<SpendInfo>((replyTo) => ({ type: 'GetSpendInfo', replyTo }), ASK)
      expect(info.spentMicros).toBe(4_000)
    },
  )
})

describe('ServeIndex', () => {
  it('applies a Put locally on an isolated node, but cannot confirm a Remove there without a majority', async () => {
    const { cluster, node } = await startAds(scenarioOf(campaignOf('shoes')), {
      stableAfterMs: 60_000,
    })
    const [shoes] = node(0).flat.viewsOf('site-1|top')
    const unlisted = (i: number) => node(i).flat.viewsOf('site-1|unlisted').length
    const remove = (i: number) =>
      cluster.run(
        refOf(node(i), ServeIndex).ask<RemoveReply>(
          (replyTo) => ({ type: 'Remove', scope: {}, replyTo }),
          ASK,
        ),
      )
    const put = async (i: number) => {
      refOf(node(i), ServeIndex).tell({
        type: 'Put',
        site: 'site-1',
        slot: 'unlisted',
        candidates: [shoes!],
      })
      await cluster.clock.advance('100ms')
    }
    cluster.network.partition([cluster.nodes[0]])

    await put(0)
    expect([0, 1, 2].map(unlisted)).toEqual([1, 0, 0])
    expect(await remove(0)).toMatchObject({ type: 'RemoveFailed' }) // the catalog has no such slot

    await put(1)
    expect(await remove(1)).toEqual({ type: 'Removed', entries: 1 })
    expect([0, 1, 2].map(unlisted)).toEqual([0, 0, 0])
  })
})
