import { localClusterSettings } from '@troupe/cluster'
import { testApp } from 'troupe/test'
import { onTestFinished } from 'vitest'
import app from '../../apps/ad-server/src/app.ts'
import { AdHttp } from '../../apps/ad-server/src/serving/routes/ad-http.ts'
import { adminApi } from '../../apps/ad-server/src/admin/admin-api.ts'
import { BeaconTokens } from '../../apps/ad-server/src/serving/routes/beacon-token.ts'
import type { AdNode } from '../../apps/ad-server/src/ad-node.ts'
import type { CatalogData } from '../../apps/ad-server/src/catalog/catalog-data.ts'

/** When virtual time begins. */
const START_MS = Date.UTC(2026, 0, 1)

/** The whole app on three simulated nodes, with its routes but without sockets. */
export async function startAds(
  catalog: CatalogData,
  {
    speed = 1,
    isPaced = false,
    seed = 1,
    candidatesMax = 50,
    stableAfterMs = 3_000,
    arbiter = true,
    readyWhenCutOff = true,
    startMs = START_MS,
  } = {},
) {
  const settings = {
    candidatesMax,
    readyWhenCutOff,
    origin: { realStartMs: START_MS, scenarioStartMs: startMs, speed },
    ...(!isPaced && { pacing: { lead: 0.02, fixedThrottle: 0 } }),
  }
  // Keys expire in real time, so a faster calendar needs shorter times.
  const expireAfterMs = Object.fromEntries(
    Object.entries(app.settings?.replicator?.expireAfterMs ?? {}).map(([keys, ms]) => [
      keys,
      ms / speed,
    ]),
  )
  const scaled = { ...app, settings: { ...app.settings, replicator: { expireAfterMs } } }
  const cluster = await testApp(scaled, {
    strict: 'warnings',
    seed,
    deps: { settings },
    arbiter,
    cluster: arbiter ? {} : { ...localClusterSettings(), stableAfterMs },
  })
  onTestFinished(() => cluster.stop())
  const node = (i = 0) => cluster.nodes[i as 0].deps.ads
  const served = new Map<AdNode, AdHttp>()
  const http = (i: number) =>
    served.get(node(i)) ??
    served.set(node(i), new AdHttp(node(i), new BeaconTokens('secret'))).get(node(i))!
  const get = (target: string, i = 0) => http(i).answer({ method: 'GET', target })!
  const serve = (i = 0, query = 'site=site-1&slot=top') =>
    JSON.parse(get(`/v1/serve?${query}`, i).body || '{}').ads?.[0]
  const admin = async (route: string, input?: unknown, i = 0, token = 'token') => {
    const [method = '', path = ''] = route.split(' ')
    const body = typeof input === 'string' ? input : JSON.stringify(input)
    const reply = adminApi(node(i), cluster.nodes[i as 0].client.report, 'token').request(path, {
      method,
      body,
      headers: { authorization: `Bearer ${token}` },
    })
    const response = await cluster.run(Promise.resolve(reply))
    return { status: response.status, body: JSON.parse(await response.text()) }
  }
  const wait = async (seconds = 2) => {
    for (let left = seconds; left > 0; left -= 60)
      await cluster.clock.advance(1_000 * Math.min(left, 60))
  }
  await cluster.run(node().sync.import(catalog))
  await wait()
  /** The creative that each node serves. */
  const shown = (query?: string) => [0, 1, 2].map((i) => serve(i, query)?.creativeId ?? '-').join()
  return { cluster, node, get, serve, shown, admin, wait }
}
