import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { POLL } from '../../processes/support/runtime-process.ts'
import { troupe } from '../../processes/support/troupe-command.ts'
import { type AppNode, startAppNode, TOKEN } from './app-node.ts'
import { RELEASE } from './releases.ts'
import { expectKept, fieldsOf, metricsOf, type Side, bothSides } from './sides.ts'

interface Route {
  /** The method, and the path under `/_troupe/`. */
  readonly request: string
  readonly body?: string
  readonly headers?: Record<string, string>
  /** The status and error code of both sides. */
  readonly reply: string
}

const ANONYMOUS = { authorization: '' }
const KEYED = { 'idempotency-key': 'k' }
const MAP = '[{"$type":"Map","value":[[1,{"$type":"bigint","value":"12"}]]}]'

/** In order: later requests read what earlier ones have stored. */
const ROUTES: readonly Route[] = [
  { request: 'GET alive', headers: ANONYMOUS, reply: '200' },
  { request: 'GET ready', headers: ANONYMOUS, reply: '200' },
  { request: 'GET metrics', headers: ANONYMOUS, reply: '200' },
  { request: 'GET ', reply: '200' },
  { request: 'POST entities/box/a/put', body: MAP, headers: KEYED, reply: '200' },
  { request: 'POST entities/box/a/get', reply: '200' },
  { request: 'POST entities/clerk/a/remindLater', reply: '200' },
  { request: 'GET entities/box?tag=full&limit=10', reply: '200' },
  { request: 'GET entities/clerk/a', reply: '200' },
  { request: 'GET status', reply: '200' },
  { request: 'GET keys?search=visits', reply: '200' },
  { request: 'POST entities/box/a/put', body: '{', reply: '400 BAD_REQUEST' },
  { request: 'POST entities/box/a/refuse', body: '[0]', reply: '400 INVALID_ARGUMENTS' },
  { request: 'GET entities/box?limit=0', reply: '400 BAD_REQUEST' },
  { request: 'POST entities/box/a/get', headers: ANONYMOUS, reply: '401 UNAUTHORIZED' },
  { request: 'POST entities/none/a/get', reply: '404 UNKNOWN_ENTITY' },
  { request: 'POST entities/box/a/none', reply: '404 UNKNOWN_METHOD' },
  { request: 'POST nodes/kill', reply: '404 NOT_FOUND' },
  { request: 'GET entities/box/a/get', reply: '405 BAD_REQUEST' },
  {
    request: 'POST entities/box/a/put',
    body: '[2]',
    headers: KEYED,
    reply: '409 IDEMPOTENCY_KEY_REUSED',
  },
  {
    request: 'POST entities/box/a/put',
    body: `["${'x'.repeat(2 ** 20)}"]`,
    headers: { connection: 'close' },
    reply: '413 VALUE_TOO_LARGE',
  },
  { request: 'POST entities/box/a/refuse', body: '["sold out"]', reply: '422 REFUSED' },
  { request: 'POST entities/box/a/crash', reply: '500 INTERNAL' },
  {
    request: 'POST entities/box/slow/stall',
    headers: { 'troupe-timeout': '50' },
    reply: '504 CALL_TIMED_OUT',
  },
  { request: 'GET client.js', headers: ANONYMOUS, reply: '200' },
  { request: 'POST entities/shelf/@id/put?id=a%2Fb', body: '["x",1]', reply: '200' },
  { request: 'POST entities/shelf/@id/put?id=a%2Fb', body: '["y",2]', reply: '200' },
  { request: 'POST entities/shelf/@id/trim?id=a%2Fb', body: '[1]', reply: '200' },
  { request: 'POST entities/shelf/b/noteAfterMove', body: '["never"]', reply: '200' },
  { request: 'GET streams/shelf/@id/log?id=a%2Fb&last=1', reply: '200' },
  { request: 'GET find/shelf?index=byCount&prefix=["all"]&reverse=true&limit=1', reply: '200' },
  { request: 'GET entities/shelf/@id?id=a%2Fb', reply: '200' },
  { request: 'GET repair/work?type=clerk', reply: '200' },
  { request: 'GET repair/box/a/record', reply: '200' },
  { request: 'GET repair/box/a/events?after=0', reply: '200' },
  { request: 'GET repair/shelf/@id/rows?id=a%2Fb', reply: '200' },
  { request: 'GET repair/work', headers: ANONYMOUS, reply: '401 UNAUTHORIZED' },
  { request: 'GET streams/shelf/@id/log?id=a%2Fb&after=0', reply: '410 STREAM_TRIMMED' },
  { request: 'GET streams/shelf/@id/log?id=a%2Fb&after=9', reply: '410 STREAM_RESET' },
  { request: 'GET streams/shelf/a/none', reply: '404 UNKNOWN_STREAM' },
  { request: 'GET find/shelf?index=none&prefix=[]', reply: '404 UNKNOWN_INDEX' },
  { request: 'GET find/shelf?index=byCount&prefix=[]&after=00', reply: '400 INVALID_CURSOR' },
  {
    request: 'POST entities/box/a/get',
    headers: { 'troupe-call-id': 'a-call-that-comes-late', 'troupe-deadline': '1000' },
    reply: '504 CALL_EXPIRED',
  },
  { request: 'POST repair/box/a/rewrite', reply: '200' },
]

async function send({ url }: AppNode, { request, body, headers }: Omit<Route, 'reply'>) {
  const [method = '', path] = request.split(' ')
  const response = await fetch(`${url}/_troupe/${path}`, {
    method,
    body: body ?? null,
    headers: { authorization: `Bearer ${TOKEN}`, ...headers },
  })
  const text = await response.text()
  const type = response.headers.get('content-type')?.split(';')[0]
  const json = type === 'application/json' ? JSON.parse(text) : {}
  const headerNames = [...response.headers.keys()].filter((name) =>
    /^(troupe|access-control)-/.test(name),
  )
  return {
    text,
    reply: `${response.status} ${json.error?.code ?? ''}`.trim(),
    /** What a method returned or threw. The other results hold times and node names. */
    outcome: request.startsWith('POST entities/') ? [json.result, json.error?.details] : [],
    parts: [`${type}`, ...headerNames, ...fieldsOf(json)],
  }
}

describe(`the HTTP gateway compared with release ${RELEASE}`, () => {
  const { released, current } = bothSides()
  let old: AppNode
  let next: AppNode
  beforeAll(async () => {
    old = await startAppNode(released, join(released.project, 'store'))
    next = await startAppNode(current, join(current.project, 'store'))
    await Promise.all([old.visit(), next.visit()])
  }, 200_000)
  afterAll(() => Promise.all([old?.stop('SIGKILL'), next?.stop('SIGKILL')]))

  it.each(ROUTES)(
    'responds to $request with $reply and the JSON fields that the release returned',
    async (route) => {
      const compare = async () => {
        const [before, now] = await Promise.all([send(old, route), send(next, route)])
        expect({ released: before.reply, current: now.reply }).toEqual({
          released: route.reply,
          current: route.reply,
        })
        expect(now.outcome).toEqual(before.outcome)
        expectKept(before.parts, now.parts, 'fields or headers')
      }
      // An index is filled in the background, so reads get some time.
      await (route.request.startsWith('GET')
        ? vi.waitFor(compare, { ...POLL, timeout: 10_000 })
        : compare())
    },
  )

  it('keeps the names, types, labels and buckets of its metrics', async () => {
    const metrics = async (node: AppNode) =>
      metricsOf((await send(node, { request: 'GET metrics' })).text)
    const before = await metrics(old)
    expect(before).toContain('# TYPE troupe_app_calls_total counter')
    expectKept(before, await metrics(next), 'metrics')
  })

  it('returns errors that the released client converts to UserError and TroupeError', async () => {
    const box = next.client.box('a')
    await expect(box.refuse('sold out')).rejects.toMatchObject({
      name: 'UserError',
      code: 'REFUSED',
      details: { why: 'sold out' },
    })
    await expect(box.crash()).rejects.toMatchObject({ name: 'TroupeError', code: 'INTERNAL' })
  })

  it.each([
    'call box a get',
    'inspect box --tag full --json',
    'inspect clerk a --json',
    'status --json',
    'work --type clerk --json',
    'inspect box a --raw',
  ])('`troupe %s` still prints the fields that it printed in the release', async (line) => {
    async function printed({ project, checkout }: Side, { url }: AppNode) {
      const args = [...line.split(' '), '--url', url, '--token', TOKEN]
      const { code, output } = await troupe(project, args, {}, checkout).ended
      expect(code, output).toBe(0)
      return fieldsOf(JSON.parse(output))
    }
    const before = await printed(released, old)
    expectKept(before, await printed(current, next), 'fields')
    expectKept(before, await printed(released, next), 'fields for the released command')
  })
})
