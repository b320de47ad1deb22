import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { POLL } from '../../processes/support/runtime-process.ts'
import { program } from '../../processes/support/troupe-command.ts'
import { enterCatalog, startAdServer } from '../ad-server.ts'
import { RELEASE } from './releases.ts'
import {
  expectKept,
  fieldsOf,
  metricsOf,
  newStore,
  PATIENCE,
  type Side,
  bothSides,
} from './sides.ts'

type AdServer = Awaited<ReturnType<typeof startAdServer>>

const SERVE = '/v1/serve?site=compat&slot=side'
const REPORT = 'reports?campaignId=compat-tea&from=2000-01-01'
const AUTHORIZED = {
  authorization: 'Bearer the-admin-token-of-this-test',
  'content-type': 'application/json',
}

/** Requests that change nothing, with the status and error code of both sides. */
const REQUESTS: readonly [request: string, reply: string, body?: string][] = [
  ['GET /v1/ad.js', '200'],
  ['GET /v1/serve?site=unknown&slot=side', '204'],
  ['GET /v1/admin/campaigns', '200'],
  ['GET /v1/admin/campaigns/compat-tea/creatives', '200'],
  ['GET /v1/admin/campaigns/compat-tea/spend', '200'],
  ['GET /v1/admin/sites/compat/slots/side', '200'],
  ['GET /v1/admin/catalog', '200'],
  ['GET /v1/admin/spend', '200'],
  ['GET /v1/admin/stats', '200'],
  ['GET /v1/admin/nodes', '200'],
  ['GET /v1/admin/campaigns/unknown', '404 NOT_FOUND'],
  ['POST /v1/admin/campaigns', '400 INVALID', '{}'],
  ['POST /v1/admin/sites', '409 CONFLICT', '{"siteId":"compat","floorCpmMicros":1,"slots":[]}'],
]

/** Starts one production node, which has an empty catalog file, until the test ends. */
async function start({ checkout, project }: Side, store: string, name: string) {
  const catalogFile = join(project, 'catalog.json')
  writeFileSync(catalogFile, '{"campaigns":[],"sites":[]}')
  const server = await startAdServer(checkout, store, { name, catalogFile })
  onTestFinished(() => server.stop())
  return server
}

/** Sells an ad and checks all replies. Returns the routes, fields, headers and metrics that the server has. */
async function surfaceOf(server: AdServer): Promise<string[]> {
  const ad = await server.sell()
  const surface = fieldsOf(ad, 'ad')
  expect((await server.request(ad.impUrl)).status).toBe(204)
  expect((await server.request(ad.impUrl)).status, 'a repeated impression').toBe(409)
  expect((await server.request(ad.clickUrl)).headers.get('location')).toBe('https://tea.example/')
  const anonymous = await server.request('/v1/admin/catalog')
  expect([anonymous.status, await anonymous.json()]).toMatchObject([401, { code: 'UNAUTHORIZED' }])

  for (const [request, reply, body = null] of REQUESTS) {
    const [method = '', path = ''] = request.split(' ')
    const response = await server.request(path, { method, body, headers: AUTHORIZED })
    const text = await response.text()
    const json = response.headers.get('content-type')?.includes('json') ? JSON.parse(text) : {}
    expect(`${response.status} ${json.code ?? ''}`.trim(), request).toBe(reply)
    surface.push(...fieldsOf(json, `${request} `))
    for (const [name, value] of response.headers)
      if (name.startsWith('x-ad-')) surface.push(`${request} ${name}: ${value}`)
  }
  for (const [path, methods] of Object.entries<object>((await server.admin('openapi.json')).paths))
    surface.push(
      ...Object.keys(methods).map((method) => `${method} ${path.replaceAll(/\{\w+\}/g, 'ID')}`),
    )
  await expect.poll(async () => (await server.admin(REPORT)).rows, POLL).not.toEqual([])
  const csv = await server.request(`/v1/admin/${REPORT}&format=csv`, { headers: AUTHORIZED })
  const columns = (await csv.text()).split('\r\n')[0]!.split(',')
  surface.push(
    ...fieldsOf(await server.admin(REPORT), 'report'),
    ...columns.map((name, index) => `column ${index}: ${name}`),
  )
  const pages = ['/_troupe/metrics', '/v1/admin/metrics'].map(async (path) =>
    (await server.request(path, { headers: AUTHORIZED })).text(),
  )
  const metrics = (await Promise.all(pages)).flatMap(metricsOf)
  expect(metrics).not.toEqual([])
  // Which labels occur depends on the calls that the server has made.
  return [...surface, ...metrics.filter((line) => line.startsWith('# TYPE'))]
}

describe(`the ad server of release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it(
    'keeps its HTTP API, metrics, catalog and spend when it is upgraded to the current code',
    { timeout: 400_000 },
    async () => {
      const store = await newStore('folder')
      /** Stops `server`, and checks that `side` goes on with its catalog, spend and click links. */
      async function replace(server: AdServer, side: Side) {
        const { clickUrl } = await server.sell()
        const [catalog, spent] = [await server.catalog(), await server.spent()]
        await server.stop()
        const successor = await start(side, store, 'only')
        expect(await successor.spent()).toBe(spent)
        // A later version may add fields.
        if (side === current) expect(await successor.catalog()).toMatchObject(catalog)
        else expect(catalog).toMatchObject(await successor.catalog())
        expect((await successor.request(clickUrl)).headers.get('location')).toBe(
          'https://tea.example/',
        )
        return successor
      }

      const old = await start(released, store, 'only')
      await enterCatalog(old)
      const surface = await surfaceOf(old)
      const upgraded = await replace(old, current)
      expectKept(surface, await surfaceOf(upgraded), 'routes, fields, headers or metrics')
      const rolledBack = await replace(upgraded, released)
      expect((await rolledBack.sell()).creativeId).toBe('compat-tea-box')
      // Each server sold one ad before it was replaced, the first two one more for their surface, and this one the last.
      await expect
        .poll(async () => (await rolledBack.admin(REPORT)).totals, POLL)
        .toMatchObject({ impressions: 5, clicks: 4, spentMicros: await rolledBack.spent() })
    },
  )

  it(
    'hands over its spend to a node on the current code in the same cluster when it stops',
    { timeout: 400_000 },
    async () => {
      const store = await newStore('PostgreSQL')
      for (const [name, value] of Object.entries(PATIENCE)) vi.stubEnv(name, value)
      onTestFinished(() => void vi.unstubAllEnvs())
      const old = await start(released, store, 'old')
      await enterCatalog(old)
      await old.sell()
      const next = await start(current, store, 'next')
      await next.sell()

      for (const [operator, other] of [
        [old, next],
        [next, old],
      ] as const) {
        await operator.admin('campaigns/compat-tea/pause', 'POST')
        expect((await other.request(SERVE)).status, 'a paused campaign').toBe(204)
        await operator.admin('campaigns/compat-tea/resume', 'POST')
        expect((await other.sell()).creativeId).toBe('compat-tea-box')
      }

      const spent = await old.spent()
      await old.stop()
      expect(await next.poll(next.spent)).toBe(spent)
      expect((await next.sell()).creativeId).toBe('compat-tea-box')
    },
  )

  it('prints no field with --json that the current code omits', { timeout: 400_000 }, async () => {
    async function run({ checkout, project }: Side, flags: string) {
      const command = join(checkout, 'apps/ad-server/bin/troupe-ad-server.js')
      return await program(project, [process.execPath, command, ...flags.split(' ')]).ended
    }
    async function figuresOf(side: Side) {
      const { code, output } = await run(side, '--nodes 1 --page-port 0 --rate 0 --for 1s --json')
      expect(code, output).toBe(0)
      return fieldsOf(JSON.parse(/^\{.*"campaigns".*/m.exec(output)![0]))
    }

    expectKept(await figuresOf(released), await figuresOf(current), 'figures')
    expect((await run(current, '--unknown')).code).toBe(2)
    expect((await run(current, '--page-port 0 --catalog missing.json')).code).toBe(1)
  })
})
