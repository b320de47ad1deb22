import { describe, expect, it } from 'vitest'
import { startAds } from './ad-server-app.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

describe('an ad slot with more bidders than the serve index can hold', () => {
  const many = (count: number, fields = {}) =>
    Array.from({ length: count }, (_, i) => campaignOf(`c${i}`, fields))

  it('is filled by a lower bidder while budget pacing throttles the higher bidders', async () => {
    const small = many(70, { maxCpmMicros: 5e6, dailyBudgetMicros: 25_000 })
    const large = campaignOf('large', { maxCpmMicros: 4e6, dailyBudgetMicros: 1e11 })
    const { admin, serve, wait } = await startAds(scenarioOf(...small, large), { isPaced: true })
    const requests = async (count: number) => {
      const shown = []
      for (let i = 0; i < count; i++, await wait(0.02)) shown.push(serve()?.creativeId)
      return shown
    }
    await requests(150)
    expect(new Set(await requests(50))).toEqual(new Set(['large-1']))

    await admin('POST /campaigns/large/pause')
    expect(serve()).toBeUndefined()
  })

  it('rotates among equal bidders, so that each of them enters the serve index within five auctions', async () => {
    const { admin, node, wait } = await startAds(scenarioOf(...many(60)))
    const listed = new Set<string>()
    for (let turn = 0; turn < 5; turn++) {
      await admin('POST /sites/site-1/auction')
      await wait(0.5)
      const views = node().flat.viewsOf('site-1|top')
      expect(views).toHaveLength(50)
      for (const { campaignId } of views) listed.add(campaignId)
    }
    expect(listed.size).toBe(60)
  })
})
