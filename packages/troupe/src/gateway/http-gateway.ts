/** The routes under `/_troupe/`: probes, metrics, entity calls, and the dashboard with its API. */
import { getRequestListener } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { HttpListener } from '../app.ts'
import { type Attempt, checkDeadline } from '../attempt.ts'
import { findRequestOf } from '../entity/indexes/http-route.ts'
import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { CALL_TIMEOUT_MS } from '../handles.ts'
import type { RunningNode } from '../node/running-node.ts'
import { addRepairRoutes } from '../repair/http-routes.ts'
import { checkEncodable, decode, encode, VALUE_BYTES_MAX } from '../values.ts'
import { type Access, FOREIGN_REQUEST, isLocalRequest, isSameToken } from './access.ts'
import { browserClient, dashboardFile } from './dashboard-file.ts'
import { idOf } from './http-ids.ts'
import { type ClusterReport, type Fault, FAULTS, type NodeAnswer, type Query } from './reports.ts'

/** What the routes serve: one node, or the launcher in front of several. */
export interface Backend extends Pick<RunningNode, 'call' | 'ids' | 'page' | 'inspect' | 'repair'> {
  isReady(): boolean
  /** The wall clock that deadlines refer to. */
  now(): number
  metrics(): Promise<string>
  gather(query: Query): Promise<readonly NodeAnswer[]>
  /** Resolves with the name of the node. */
  fault?: (fault: Fault, node: string | undefined) => Promise<string | undefined>
  logError(fields: object, phrase: string): void
}

export function isGatewayPath({ url = '' }: IncomingMessage): boolean {
  return url.startsWith('/_troupe') && /^([/?]|$)/.test(url.slice(8))
}

export function gateway(backend: Backend, access: Access): HttpListener {
  const routes = new Hono().basePath('/_troupe')
  routes.onError((error, c) => errorResponse(c, error, backend, access))
  routes.notFound((c) => {
    const message = `no route for ${c.req.method} ${c.req.path}; call an entity with POST /_troupe/entities/TYPE/ID/METHOD`
    return errorResponse(c, new TroupeError('NOT_FOUND', message), backend, access)
  })
  // The page that imports it may have any origin, and needs no token.
  routes.get('/client.js', async (c) => {
    const { text, type } = await browserClient()
    return c.body(text, 200, {
      ...PAGE_HEADERS,
      'content-type': type,
      'access-control-allow-origin': '*',
    })
  })
  if (access === 'local') routes.use((c, next) => (checkLocal(c), next()))
  routes.get('/alive', (c) => c.json({ alive: true }))
  routes.get('/ready', (c) =>
    backend.isReady() ? c.json({ ready: true }) : c.json({ ready: false }, 503),
  )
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
    access === 'local' || hasToken(c, access.token ?? '')
  // The page holds no data. Without the token it is the body of a 401, and asks for one.
  routes.get('*', async (c, next) => {
    // Relative, so that it keeps the path prefix of a proxy.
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
  addRepairRoutes(routes, async (c, request) => reply(c, await backend.repair(request)))
  return getRequestListener(routes.fetch, { overrideGlobalObjects: false })
}

function addEntityRoutes(routes: Hono, backend: Backend): void {
  routes.post('/entities/:type/:id/:method', async (c) => {
    const { type, method } = c.req.param()
    const key = c.req.header('idempotency-key')
    const timeout = numberHeader(c, 'Troupe-Timeout', 3_600_000)
    const options = { idempotencyKey: key && percentDecoded(key), timeout }
    const attempt = attemptOf(c)
    const args = await argumentsOf(c)
    if (attempt?.deadline !== undefined)
      checkDeadline(attempt.deadline, timeout ?? CALL_TIMEOUT_MS, backend.now())
    const id = idOf(c.req, c.req.header('troupe-deadline') !== undefined)
    const result = await backend.call({ type, id, method, args, options, attempt })
    addTime(c, backend)
    if (result === undefined) c.header('troupe-result', 'undefined')
    return c.body(`{"result":${encode(result ?? null, 'result')}}`, 200, JSON_HEADERS)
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
  const { fault } = backend
  routes.get('/status', async (c) => {
    const result = {
      isDev: fault !== undefined,
      nodes: await backend.gather({ type: 'Status' }),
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
  routes.post('/nodes/:fault', async (c) => {
    const name = FAULTS.find((each) => each === c.req.param('fault'))
    if (fault === undefined || name === undefined) {
      throw new TroupeError(
        'NOT_FOUND',
        `fault controls (${FAULTS.join(', ')}) exist only under troupe dev`,
      )
    }
    return reply(c, (await fault(name, c.req.query('node'))) ?? null)
  })
}

function reply(c: Context, result: unknown): Response {
  return c.body(`{"result":${encode(result, 'result', Infinity)}}`, 200, JSON_HEADERS)
}

/** Also tells a client that an error comes from a gateway, and not from a proxy. */
function addTime(c: Context, backend: Backend): void {
  c.header('troupe-time', String(Math.floor(backend.now())))
}

function attemptOf(c: Context): Attempt | undefined {
  const callId = c.req.header('troupe-call-id')
  if (callId !== undefined && !/^[\w-]{16,64}$/.test(callId))
    throw badRequest('Troupe-Call-Id must be 16 to 64 letters, digits, - and _')
  const isRetry = c.req.header('troupe-retry') !== undefined
  const deadline = numberHeader(c, 'Troupe-Deadline', Number.MAX_SAFE_INTEGER)
  if (callId === undefined && !isRetry && deadline === undefined) return undefined
  return { callId: callId ?? randomUUID(), isRetry, deadline }
}

async function argumentsOf(c: Context): Promise<unknown[]> {
  const { incoming } = c.env as { incoming: IncomingMessage }
  const chunks: Buffer[] = []
  const check = (bytes: number): void => {
    if (bytes > VALUE_BYTES_MAX)
      throw new TroupeError(
        'VALUE_TOO_LARGE',
        `the request body exceeds the limit of ${VALUE_BYTES_MAX} bytes`,
      )
  }
  check(Number(incoming.headers['content-length']))
  let length = 0
  for await (const chunk of incoming.iterator({
    destroyOnReturn: false,
  }) as AsyncIterable<Buffer>) {
    check((length += chunk.length))
    chunks.push(chunk)
  }
  const expected = 'the body must be a JSON array of arguments, such as [500]'
  let args: unknown
  try {
    args = decode(UTF_8.decode(Buffer.concat(chunks)) || '[]')
    // Refuses deep nesting here, before the arguments are passed to another process.
    checkEncodable(args, 'arguments')
  } catch (error) {
    throw badRequest(`${expected}: ${(error as Error).message}`)
  }
  if (Array.isArray(args)) return args
  throw badRequest(expected)
}

function errorResponse(c: Context, error: Error, backend: Backend, access: Access): Response {
  addTime(c, backend)
  const respond = (status: number, fields: object): Response =>
    c.body(`{"error":${encode(fields, 'error', Infinity)}}`, status as 400, {
      ...JSON_HEADERS,
      ...(status === 401 && CHALLENGE),
    })
  const { message } = error
  if (error instanceof UserError) {
    const { code, details } = error
    return respond(422, { code, message, ...(details !== undefined && { details }) })
  }
  if (error instanceof TroupeError)
    return respond(STATUS[error.code] ?? 500, { code: error.code, message })
  if (access === 'local')
    return respond(500, { code: 'INTERNAL', message: `${error.name}: ${message}` })
  const logId = randomUUID()
  backend.logError({ logId, path: c.req.path, err: error }, 'gateway request failed')
  return respond(500, {
    code: 'INTERNAL',
    message: `internal error; search the log for ${logId}`,
    logId,
  })
}

function checkLocal(c: Context): void {
  if (!isLocalRequest(c.req.header('host'), c.req.header('origin')))
    throw new TroupeError('FORBIDDEN', FOREIGN_REQUEST)
}

function hasToken(c: Context, token: string): boolean {
  return isSameToken(/^Bearer +(.+)$/i.exec(c.req.header('authorization') ?? '')?.[1], token)
}

function numberHeader(c: Context, name: string, max: number): number | undefined {
  const text = c.req.header(name)
  return text === undefined ? undefined : wholeNumber(text, name, max)
}

function wholeNumber(text: string, name: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw badRequest(`${name} must be a whole number from 1 to ${max}`)
}

/** Headers hold only ASCII, so other characters of a key are percent-encoded. */
function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

function badRequest(message: string): TroupeError {
  return new TroupeError('BAD_REQUEST', message)
}

const STATUS: Partial<Record<TroupeErrorCode, number>> = {
  BAD_REQUEST: 400,
  INVALID_ARGUMENTS: 400,
  INVALID_CURSOR: 400,
  INVALID_ENTITY_ID: 400,
  INVALID_KEY: 400,
  INVALID_SETTING: 400,
  INVALID_VALUE: 400,
  UNAUTHORIZED: 401,
  FORBIDDEN: 403,
  NO_CALLER: 400,
  NOT_FOUND: 404,
  UNKNOWN_ENTITY: 404,
  UNKNOWN_INDEX: 404,
  UNKNOWN_METHOD: 404,
  UNKNOWN_STREAM: 404,
  IDEMPOTENCY_KEY_REUSED: 409,
  INDEX_INCOMPLETE: 409,
  REPAIR_REFUSED: 409,
  STREAM_RESET: 410,
  STREAM_TRIMMED: 410,
  VALUE_TOO_LARGE: 413,
  MAILBOX_FULL: 429,
  OUTBOX_FULL: 429,
  TOO_MANY_CALL_IDS: 429,
  NODE_STOPPED: 503,
  STORE_UNAVAILABLE: 503,
  CALL_EXPIRED: 504,
  CALL_TIMED_OUT: 504,
  METHOD_TIMED_OUT: 504,
}
const UTF_8 = new TextDecoder('utf-8', { fatal: true })
const CHALLENGE = { 'www-authenticate': 'Bearer' }
const JSON_HEADERS = { 'content-type': 'application/json', 'cache-control': 'no-store' }
const PAGE_HEADERS = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
}
