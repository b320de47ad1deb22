// What the ad server shows and allows with and without the admin token.
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import app from '../../apps/ad-server/src/app.ts'
import { realTime } from '../../apps/ad-server/src/scenario-clock.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

const TOKEN = 'the-admin-token-of-this-test'
const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })

async function start(adminToken?: string) {
  const takeCatalog = () => scenarioOf(campaignOf('spring-launch'))
  const settings = { origin: realTime, adminToken, takeCatalog }
  const t = await testApp(app, { strict: 'warnings', nodes: 1, deps: { settings } })
  onTestFinished(() => t.stop())
  return t
}

it('without an admin token, the admin API admits no request, and says how to open it', async () => {
  const t = await start()
  // Release 0.12.0 generated a token, and stored it here.
  await t.client.secret('admin').agree(TOKEN)

  for (const init of [{}, bearer(''), bearer('undefined'), bearer(TOKEN)]) {
    const reply = await t.fetch('/v1/admin/campaigns', init)
    expect(reply.status).toBe(401)
    expect(await reply.text()).toMatch(/admin API is closed.*AD_ADMIN_TOKEN/)
  }
})

it("only a scrape with the admin token gets a campaign's name and spend", async () => {
  const t = await start(TOKEN)
  await t.fetch('/healthz')
  await t.clock.advance('5s')
  expect((await t.fetch('/v1/serve?site=site-1&slot=top')).status).toBe(200)
  await t.clock.advance('15s')
  const textOf = async (path: string, init = {}) => (await t.fetch(path, init)).text()

  expect(await textOf('/v1/admin/metrics', bearer(TOKEN))).toMatch(
    /^ad_spent_micros\{campaign="adv\|spring-launch",node_name="\S+"\} 1000$/m,
  )
  expect(await textOf('/_troupe/metrics')).toMatch(/^ad_requests_total\{outcome="served".* 1$/m)
  for (const path of ['/_troupe/metrics', '/v1/admin/metrics', '/v1/admin/openapi.json', '/'])
    expect(await textOf(path), path).not.toMatch(/spring-launch|ad_spent_micros/)
})

it('the admin API reads a body in UTF-16, and refuses one in Windows-1252', async () => {
  const t = await start(TOKEN)
  const patch = async (body: Buffer<ArrayBuffer>) => {
    const init = { ...bearer(TOKEN), method: 'PATCH', body }
    return (await t.fetch('/v1/admin/campaigns/spring-launch', init)).json()
  }

  expect(await patch(Buffer.from('\uFEFF{"name":"grün"}', 'utf16le'))).toHaveProperty(
    'name',
    'grün',
  )
  expect(await patch(Buffer.from('{"name":"grün"}', 'latin1'))).toEqual({
    code: 'INVALID',
    error: 'the body is not valid UTF-8 in line 1; save it as UTF-8',
  })
})
