import { getRequestListener } from '@hono/node-server'
import type { Hono } from 'hono'
import type { ServerResponse } from 'node:http'
import type { HttpListener } from 'troupe'
import { fileRoutes, PAGE_HEADERS, pageFile } from '../../static-files.ts'
import type { AdHost, AdHttp, HttpAnswer } from './ad-http.ts'
import { creativeImage } from './creative-image.ts'

export function tagRoute(): Hono {
  return fileRoutes({ '/v1/ad.js': pageFile('ad.js') })
}

export function publicRoutes(node: AdHost): Hono {
  return tagRoute()
    .on('GET', ['/v1/creatives/:file', '/creatives/:file'], (c) => {
      const ad = node.table.creative(c.req.param('file').replace(/\.svg$/, ''))
      if (ad === undefined) return c.json({ error: 'there is no such creative' }, 404)
      return c.body(creativeImage(ad.campaign, ad.creative), 200, {
        ...PAGE_HEADERS,
        'content-type': 'image/svg+xml',
      })
    })
    .get('/healthz', (c) => c.json({ status: 'alive' }))
    .get('/readyz', (c) =>
      node.isReady
        ? c.json({ status: 'ready' })
        : c.json({ status: 'not ready', reason: node.notReadyReason?.() ?? NOT_UP }, 503),
    )
    .notFound((c) =>
      c.json({ error: 'no such route; see /v1/serve and /v1/admin/openapi.json' }, 404),
    )
}

export function adListener(ads: AdHttp, routes: Hono): HttpListener {
  const others = getRequestListener(routes.fetch, { overrideGlobalObjects: false })

  // Under load, the responses of one event loop turn are written together, which costs less CPU time. With few
  // requests, each response is written at once, so that it does not wait for actors that run later in the turn.
  const unsent: {
    response: ServerResponse
    answer: HttpAnswer
    startedAt: number
    isAd: boolean
  }[] = []
  let inTurn = 0
  let inLastTurn = 0
  const flush = (): void => {
    for (const { response, answer, startedAt, isAd } of unsent.splice(0)) {
      const headers: string[] = []
      for (const name in answer.headers) headers.push(name, answer.headers[name] as string)
      if (answer.status !== 204) headers.push('content-length', `${answer.body.length}`)
      response.writeHead(answer.status, headers).end(answer.body, 'latin1')
      if (isAd) ads.counters.handlingMs.record(performance.now() - startedAt)
    }
  }
  const endTurn = (): void => {
    inLastTurn = inTurn
    inTurn = 0
    flush()
  }

  // Ad requests and beacons skip the router, which would cost more than choosing the ads.
  return (request, response) => {
    const startedAt = performance.now()
    const decided = ads.counters.get('requests')
    const answer = ads.answer({ method: request.method ?? '', target: request.url ?? '' })
    if (answer === undefined) return others(request, response)
    unsent.push({ response, answer, startedAt, isAd: ads.counters.get('requests') > decided })
    if (inTurn++ === 0) setImmediate(endTurn)
    if (Math.max(inTurn, inLastTurn) <= UNBATCHED_MAX || unsent.length >= BATCH_MAX) flush()
    return undefined
  }
}

const NOT_UP = 'the node is joining or leaving its cluster'
/** The most requests in one event loop turn whose replies are sent at once. More count as load, and are batched. */
const UNBATCHED_MAX = 4
const BATCH_MAX = 64
