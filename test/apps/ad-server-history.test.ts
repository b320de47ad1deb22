import { expect, it } from 'vitest'
import { startAds } from './ad-server-app.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

const SHOES = scenarioOf(campaignOf('shoes'))
const MIDNIGHT_MS = Date.UTC(2026, 0, 2)

it('a campaign that was deleted yesterday retains its spend history when it is created again', async () => {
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

it('a click is counted once although the store is down for a minute', async () => {
  const { admin, cluster, get, serve, wait } = await startAds(SHOES)
  const { clickUrl } = serve()
  cluster.store.fail()
  get(clickUrl)
  await wait(60)
  cluster.store.heal()
  await wait(60)

  expect((await admin('GET /reports')).body.rows).toMatchObject([{ clicks: 1 }])
})
