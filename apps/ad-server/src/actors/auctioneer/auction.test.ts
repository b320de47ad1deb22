import { describe, expect, it } from 'vitest'
import { powerScore } from '../../serving/sampling/score-formula.ts'
import { clearingPrice, runAuction } from './auction.ts'

describe('an auction', () => {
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
    runAuction(site, page, { ...slot, ...more }, bids, () => ({ impressions: 0, clicks: 0 })).map(
      (each) => each.campaignId,
    )

  it('applies the floor of the slot, or else of the site', () => {
    const bids = [bid('at', 5_000), bid('below', 4_999)]
    expect(winners(bids)).toEqual(['at'])
    expect(winners(bids, { floorCpmMicros: 0 })).toEqual(['at', 'below'])
  })

  it('takes creatives of the right size in the three best categories', () => {
    expect(
      winners([
        bid('third', 9_000, { category: 'c' }),
        bid('fourth', 9_000, { category: 'd' }),
        bid('wide', 9_000, { width: 728 }),
      ]),
    ).toEqual(['third'])
  })

  it('keeps a low bidder beside a high one with many creatives', () => {
    const found = winners([bid('high', 9_000_000, { length: 60 }), bid('low', 5_000)])
    expect(found).toHaveLength(50)
    expect(found).toContain('low')
  })
})

describe('the clearing price', () => {
  const input = {
    formula: powerScore(0.5),
    runnerUpMeanScore: 0.02,
    winnerMeanEngagement: 0.01,
    floorMicros: 500_000,
    bidMicros: 9_000_000,
  }

  it('is what the winner needs to stay ahead of the runner-up', () => {
    // (0.02 / 0.01) squared is 4 dollars: at 4 dollars the winner scores 0.01 * 2 = 0.02.
    expect(clearingPrice(input)).toBe(4_000_000)
  })

  it.each([
    ['no rival', { runnerUpMeanScore: 0 }, 500_000],
    ['no engagement', { winnerMeanEngagement: 0 }, 500_000],
    ['a price that does not count', { formula: powerScore(0) }, 500_000],
    ['a rival far below', { runnerUpMeanScore: 0.001 }, 500_000],
    [
      'a rival above the bid: a lucky draw must not raise the price',
      { runnerUpMeanScore: 5 },
      9_000_000,
    ],
    ['nonsense', { runnerUpMeanScore: NaN }, 500_000],
  ])('with %s stays within floor and bid', (_, change, price) => {
    expect(clearingPrice({ ...input, ...change })).toBe(price)
  })

  it('is the inverse of each formula', () => {
    for (const formula of [powerScore(0.3), powerScore(0.5), powerScore(0.7)])
      expect(formula.cpmMicrosAt(formula.weightOf(3_000_000))).toBeCloseTo(3_000_000, 3)
  })
})
