/** The routes under `/_troupe/`, such as probes, metrics, entity calls, and the dashboard with its API. */
import { getRequestListener } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import type { IncomingMessage } from 'node:http'
import type { HttpListener } from '../../api/app.ts'
import { addActorRoutes } from './actor-routes.ts'
import { findRequestOf } from './find-route.ts'
import { shown, type TimelinePage } from '../../entity/timeline/text.ts'
import { TroupeError } from '../../errors.ts'
import { addRepairRoutes } from './repair-routes.ts'
import { encode } from '../../values.ts'
import { type Access, FOREIGN_REQUEST, hasToken, isLocalRequest } from '../access.ts'
import { browserClient, dashboardFile } from './dashboard-file.ts'
import { callReply, serveCall } from './http-call.ts'
import { ACCEPT_WITH_PLACEHOLDER, idOf } from '../../client/http-ids.ts'
import {
  type Backend,
  badRequest,
  CHALLENGE,
  errorReply,
  type HttpReply,
  JSON_HEADERS,
  wholeNumber,
} from './http-replies.ts'
import { type ClusterReport, FAULTS } from '../../client/node-reports.ts'
import type { Duration } from '../../duration.ts'

export type { Backend }

export function isGatewayPath({ url = '' }: IncomingMessage): boolean {
  return url.startsWith('/_troupe') && /^([/?]|$)/.test(url.slice(8))
}

export function gateway(backend: Backend, access: Access): HttpListener {
  const routes = new Hono().basePath('/_troupe')
  const refuse = (error: Error, c: Context): Response =>
    respond(c, errorReply(error, c.req.path, backend, access))
  routes.onError(refuse)
  routes.notFound((c) => {
    const message = `no route for ${c.req.method} ${c.req.path}; call an entity with POST /_troupe/entities/TYPE/ID/METHOD`
    return refuse(new TroupeError('NOT_FOUND', message), c)
  })
  // Any web page may import `client.js`, without a token.
  routes.get('/client.js', async (c) => {
    const { text, type } = await browserClient()
    return c.body(text, 200, {
      ...PAGE_HEADERS,
      'content-type': type,
      'access-control-allow-origin': '*',
    })
  })
  if (access === 'local') routes.use((c, next) => (checkLocal(c), next()))
  routes.get('/alive', (c) =>
    backend.hasFailed?.() ? c.json({ alive: false }, 503) : c.json({ alive: true }),
  )
  routes.get('/ready', (c) => {
    const ready = backend.isReady()
    const missingRoles = backend.missingRoles?.() ?? []
    const reason = ready ? undefined : backend.whyNotReady?.()
    const problems = {
      ...(reason !== undefined && { reason }),
      ...(backend.isCutOff?.() && { cutOff: true }),
      ...(missingRoles.length > 0 && { missingRoles }),
    }
    return c.json({ ready, ...problems }, ready ? 200 : 503)
  })
  routes.get('/metrics', async (c) => {
    const text = await backend.metrics()
    const type = text.endsWith('\n# EOF\n')
      ? 'application/openmetrics-text; version=1.0.0'
      : 'text/plain; version=0.0.4'
    return c.body(text, 200, { 'content-type': `${type}; charset=utf-8` })
  })
  if (access !== 'local' && access.token === undefined) {
    routes.all('*', () => {
      throw new TroupeError('NOT_FOUND', 'the gateway and the dashboard are off; set TROUPE_TOKEN')
    })
  }
  const isAuthorized = (c: Context): boolean =>
    access === 'local' || hasToken(c.req.header('authorization'), access.token)
  // The dashboard's files hold no data, so they need no token. Without a valid token, `index.html` is served with
  // status 401, and prompts for one.
  routes.get('*', async (c, next) => {
    // A relative redirect keeps a proxy's path prefix.
    if (c.req.path === '/_troupe') return c.redirect('_troupe/')
    const name = c.req.path.slice('/_troupe/'.length) || 'index.html'
    const file = await dashboardFile(name)
    if (file === undefined) return next()
    const status = name === 'index.html' && !isAuthorized(c) ? 401 : 200
    return c.body(file.text, status, {
      ...PAGE_HEADERS,
      ...(status === 401 && CHALLENGE),
      'content-type': file.type,
    })
  })
  routes.use((c, next) => {
    if (isAuthorized(c)) return next()
    throw new TroupeError(
      'UNAUTHORIZED',
      'the token is missing or wrong; send "Authorization: Bearer TOKEN" with the TROUPE_TOKEN of the node',
    )
  })
  addEntityRoutes(routes, backend)
  addClusterRoutes(routes, backend)
  addActorRoutes(routes, backend, reply)
  addRepairRoutes(routes, async (c, request) => reply(c, await backend.repair(request)))
  const listener = getRequestListener(routes.fetch, { overrideGlobalObjects: false })
  return (request, response) =>
    serveCall(backend, access, request, response) ?? listener(request, response)
}

function addEntityRoutes(routes: Hono, backend: Backend): void {
  routes.post('/entities/:type/:id/:method', async (c) => {
    const { incoming } = c.env as { incoming: IncomingMessage }
    const { type, method } = c.req.param()
    const { accept, 'troupe-deadline': deadline } = incoming.headers
    const id = (): string =>
      idOf(c.req, deadline !== undefined || accept === ACCEPT_WITH_PLACEHOLDER)
    return respond(c, await callReply(backend, incoming, { type, id, method }))
  })
  routes.all('/entities/:type/:id/:method', (c) =>
    c.json({ error: { code: 'BAD_REQUEST', message: 'call a method with POST' } }, 405, {
      allow: 'POST',
    }),
  )
  routes.get('/streams/:type/:id/:name', async (c) => {
    const { type, name } = c.req.param()
    const [after, before, last] = ['after', 'before', 'last'].map((option) => {
      const text = c.req.query(option)
      if (text === undefined || /^\d+$/.test(text)) return text === undefined ? text : Number(text)
      throw badRequest(`${option} must be a whole number`)
    })
    const stream = { type, id: idOf(c.req, true), name, era: c.req.query('era') }
    return reply(c, await backend.page({ kind: 'Stream', ...stream, after, before, last }))
  })
  routes.get('/find/:type', async (c) => reply(c, await backend.page(findRequestOf(c))))
  routes.get('/entities/:type/:id', async (c) =>
    reply(c, await backend.inspect(c.req.param('type'), idOf(c.req, false))),
  )
  routes.get('/entities/:type', async (c) => {
    const { tag, after, limit = '100' } = c.req.query()
    return reply(
      c,
      await backend.ids(c.req.param('type'), { tag, after }, wholeNumber(limit, 'limit', 1_000)),
    )
  })
}

function addClusterRoutes(routes: Hono, backend: Backend): void {
  const { fault, timeline } = backend
  routes.get('/status', async (c) => {
    const result = {
      isDev: fault !== undefined,
      nodes: await backend.gather({ type: 'Status' }),
      ...backend.notices?.(),
    } as ClusterReport
    return c.json({ result })
  })
  routes.get('/keys', async (c) => {
    const { name, search = '' } = c.req.query()
    return c.json({
      result: await backend.gather(
        name === undefined ? { type: 'Keys', search } : { type: 'Key', name },
      ),
    })
  })
  routes.get('/timeline', async (c) => {
    if (timeline === undefined)
      throw new TroupeError('NOT_FOUND', 'the timeline exists only under troupe dev')
    const { type, id, name, flow, effects, actors, failures, last = '200' } = c.req.query()
    const { dropped: dropReason, after } = c.req.query()
    if (actors === 'true') await backend.collectMessages?.()
    const { entries, count } = timeline.select({
      type,
      id,
      name,
      withActors: actors === 'true',
      onlyFailures: failures === 'true',
      dropReason,
      sentAfter:
        after === undefined
          ? after
          : after === '0'
            ? 0
            : wholeNumber(after, 'after', Number.MAX_SAFE_INTEGER),
      rootOf: flow === undefined ? flow : wholeNumber(flow, 'flow', Number.MAX_SAFE_INTEGER),
      withEffects: flow !== undefined || effects === 'true',
      last: wholeNumber(last, 'last', 1_000),
    })
    const { dropped, lastSeq } = timeline
    const result: TimelinePage = { entries: entries.map(shown), count, dropped, lastSeq }
    return c.json({ result })
  })
  routes.post('/nodes/:fault', async (c) => {
    const name = FAULTS.find((each) => each === c.req.param('fault'))
    if (fault === undefined || name === undefined) {
      throw new TroupeError(
        'NOT_FOUND',
        `fault controls (${FAULTS.join(', ')}) exist only under troupe dev`,
      )
    }
    const { node, hold, delay } = c.req.query()
    const options = { hold: hold === 'true', delay: delay as Duration | undefined }
    return reply(c, (await fault(name, node, options)) ?? null)
  })
}

function reply(c: Context, result: unknown): Response {
  return c.body(`{"result":${encode(result, 'result', Infinity)}}`, 200, JSON_HEADERS)
}

function respond(c: Context, { status, headers, body }: HttpReply): Response {
  return c.body(body, status as 200, headers)
}

function checkLocal(c: Context): void {
  if (!isLocalRequest(c.req.header('host'), c.req.header('origin')))
    throw new TroupeError('FORBIDDEN', FOREIGN_REQUEST)
}

const PAGE_HEADERS = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
}
