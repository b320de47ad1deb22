// What scripts rely on when they use the ad server's routes.
import { expect, it } from 'vitest'
import { startAds } from '../../apps/ad-server-app.ts'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'

const SHOES = scenarioOf(campaignOf('shoes'))
const MIDNIGHT_MS = Date.UTC(2026, 0, 2)

it('the spend shows an ad within two seconds, and the report its click within eleven', async () => {
  const { admin, get, serve, wait } = await startAds(SHOES)
  get(serve().clickUrl)

  await wait(2)
  expect((await admin('GET /campaigns/shoes/spend')).body.spentMicros).toBe(1_000)
  await wait(9)
  expect((await admin('GET /reports')).body.rows).toEqual([
    {
      date: '2026-01-01',
      advertiserId: 'adv',
      campaignId: 'shoes',
      campaignName: 'shoes',
      creativeId: 'shoes-1',
      siteId: 'site-1',
      impressions: 1,
      clicks: 1,
      spentMicros: 1_000,
    },
  ])
})

it('a campaign that was removed yesterday keeps its spend, and serves when created again', async () => {
  const { admin, shown, wait } = await startAds(SHOES, { startMs: MIDNIGHT_MS - 10_000 })
  const history = async () => (await admin('GET /campaigns/shoes/spend')).body.history
  const yesterday = [{ date: '2026-01-01', spentMicros: 3_000 }]
  expect(shown()).toBe('shoes-1,shoes-1,shoes-1')
  await admin('DELETE /campaigns/shoes')
  await wait(15)
  expect(await history()).toEqual(yesterday)

  await admin('POST /campaigns', campaignOf('shoes'))
  await wait()

  expect(shown()).toBe('shoes-1,shoes-1,shoes-1')
  expect(await history()).toEqual(yesterday)
})
