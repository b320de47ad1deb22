import { describe, expect, it } from 'vitest'
import { runAuction } from './auction.ts'

const UNSEEN = { impressions: 0, clicks: 0 }

describe('runAuction', () => {
  const slot = { slotId: 'top', width: 300, height: 250 }
  const page = {
    url: '/',
    weight: 1,
    categoryScores: { a: 0.9, b: 0.8, c: 0.7, d: 0.1 },
    slots: [slot],
  }
  const site = { siteId: 's', floorCpmMicros: 5_000, pages: [page] }
  const bid = (
    campaignId: string,
    cpmMicros: number,
    { category = 'a', length = 1, width = 300 } = {},
  ) => ({
    type: 'CampaignBidResponse' as const,
    campaignId,
    advertiserId: 'a',
    epoch: 1,
    bids: [{ category, cpmMicros }],
    creatives: Array.from({ length }, (_, i) => ({
      creativeId: campaignId + i,
      assetUrl: '/',
      mime: 'image/png',
      landingUrl: '/',
      width,
      height: 250,
    })),
  })
  const winners = (bids: ReturnType<typeof bid>[], more = {}) =>
    runAuction(site, page, { ...slot, ...more }, bids, () => UNSEEN).map((each) => each.campaignId)

  it("drops bids below the slot's floor price, or below the site's floor price if the slot has none", () => {
    const bids = [bid('at', 5_000), bid('below', 4_999)]
    expect(winners(bids)).toEqual(['at'])
    expect(winners(bids, { floorCpmMicros: 0 })).toEqual(['at', 'below'])
  })

  it("drops a bid if its creative does not fit the slot or its category is not among the page's top three", () => {
    expect(
      winners([
        bid('third', 9_000, { category: 'c' }),
        bid('fourth', 9_000, { category: 'd' }),
        bid('wide', 9_000, { width: 728 }),
      ]),
    ).toEqual(['third'])
  })

  it('keeps a low bidder among the 50 selected creatives, even if a higher bidder offers 60 creatives', () => {
    const found = winners([bid('high', 9_000_000, { length: 60 }), bid('low', 5_000)])
    expect(found).toHaveLength(50)
    expect(found).toContain('low')
  })

  it('lets equal bidders win about equally often, across successive auctions and across slots', () => {
    const bids = Array.from({ length: 10 }, (_, i) => bid(`adv|tea-${i}`, 9_000))
    const first = (slotId: string, turn: number, offered = bids) =>
      runAuction(site, page, { ...slot, slotId }, offered, () => UNSEEN, turn, 1)[0]?.campaignId
    const byTurn = Array.from({ length: 1_000 }, (_, i) => first('top', 5_900_000 + i))
    const bySlot = Array.from({ length: 1_000 }, (_, i) => first(`slot-${i}`, 5_900_000))

    expect(first('top', 5_900_000, bids.toReversed())).toBe(byTurn[0])
    for (const firsts of [byTurn, bySlot])
      for (const { campaignId } of bids) {
        const wins = firsts.filter((each) => each === campaignId).length
        expect(Math.abs(wins - 100)).toBeLessThan(35)
      }
  })
})
