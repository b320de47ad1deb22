import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { HttpListener } from 'troupe'
import { describe, expect, it, onTestFinished } from 'vitest'
import { TroupeError } from '../../../packages/troupe/src/errors.ts'
import { entityPath, GatewayClient } from '../../../packages/troupe/src/client/http-client.ts'
import { type Backend, gateway } from '../../../packages/troupe/src/server/gateway/http-gateway.ts'
import { hasNginx, startNginx } from '../support/nginx.ts'

const IDS = [
  ...'alice . .. ... - @id a@b.c user:1 bob/../alice alice/ /a a//b a\\..\\b a%2Fb %2E%2E 100%'.split(
    ' ',
  ),
  ...'a b| a |a+b|a?id=b|a&id=b|a#b|a;b|a\r\nb|a\0b|Łukasz|🎭'.split('|'),
]

async function listen(listener: HttpListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A gateway that replies with the id that it has read. */
function echo(call: Backend['call'] = async ({ id }) => JSON.stringify(id)): HttpListener {
  const inspect = async (_: string, id: string) => id
  return gateway({ now: Date.now, call, inspect } as unknown as Backend, 'local')
}

function who(url: string, id: string, options = {}) {
  return new GatewayClient(url, undefined).call({
    type: 'user',
    id,
    method: 'who',
    args: [],
    options,
  })
}

describe.skipIf(!hasNginx)('the gateway behind nginx', () => {
  it.each([
    ['a prefix location', 'location /shop/ { proxy_pass URL/; }'],
    ['a rewrite rule', 'location /shop/ { rewrite ^/shop(.*) $1 break; proxy_pass URL; }'],
    ['a regex capture', 'location ~ ^/shop(.*) { proxy_pass URL$1$is_args$args; }'],
  ])(
    'receives entity IDs unchanged and keeps the path prefix in redirects when nginx uses %s',
    async (_, location) => {
      await using nginx = await startNginx(location.replace('URL', await listen(echo())))
      const url = `${nginx.url}/shop`
      const client = new GatewayClient(url, undefined)

      expect(await Promise.all(IDS.map((id) => who(url, id)))).toEqual(IDS)
      expect(await Promise.all(IDS.map((id) => client.request(entityPath('user', id))))).toEqual(
        IDS,
      )
      expect((await fetch(`${url}/_troupe`)).url).toBe(`${url}/_troupe/`)
    },
  )

  it('rejects a call if nginx drops the query string that carries the entity ID', async () => {
    await using nginx = await startNginx(
      `location ~ ^/shop(.*) { proxy_pass ${await listen(echo())}$1; }`,
    )
    await expect(who(`${nginx.url}/shop`, 'a/b')).rejects.toThrow('a proxy must pass the query on')
  })
})

describe('the entity ID in a gateway URL', () => {
  it.each([
    ['alice', '?id=bob', undefined],
    ['alice', '?id=', undefined],
    ['alice', '?x=1&%69d=bob', undefined],
    ['@id', '?id=alice&id=bob', undefined],
    ['alice', '?id=alice', 'alice'],
    ['@id', '?id=..', '..'],
    ['-', '?id=..', undefined],
    ['-', '', '-'],
    ['%40id', '', '@id'],
    ['@id', '', '@id'],
    ['a%2Fb', '', 'a/b'],
  ])(
    'is read from the path segment or the id query parameter, and rejected if they conflict (segment: %s, query: %j, result: %s)',
    async (segment, query, result) => {
      const url = `${await listen(echo())}/_troupe/entities/user/${segment}`
      const replies = [
        await fetch(url + query),
        await fetch(`${url}/who${query}`, { method: 'POST' }),
      ]
      for (const reply of replies)
        expect(await reply.json()).toMatchObject(
          result ? { result } : { error: { code: 'BAD_REQUEST' } },
        )
    },
  )
})

describe('GatewayClient behind a proxy that returns errors', () => {
  type Reply = [status: number, body?: string, headers?: Record<string, string>]

  /** Sends `replies` first, and then passes requests to the gateway. */
  async function proxy(replies: Reply[], behind = echo()) {
    const seen: { headers: IncomingHttpHeaders; at: number }[] = []
    const url = await listen((request, response) => {
      const reply = replies[seen.push({ headers: request.headers, at: performance.now() }) - 1]
      if (reply === undefined) return behind(request, response)
      return void response.writeHead(reply[0], reply[2]).end(reply[1])
    })
    return { url, seen }
  }

  it.each<Reply>([
    [408],
    [429],
    [500, '<h1>Error</h1>'],
    [524],
    [429, '{"error":{"code":429,"message":"quota"}}'],
    [503, '{"error":{"code":"UPSTREAM_DOWN","message":"down"}}'],
    [503, '', { 'retry-after': 'soon' }],
  ])(
    'retries with the same call ID after the proxy returns a temporary error (status %i, body: %s)',
    async (...reply) => {
      const { url, seen } = await proxy([reply])
      expect(await who(url, 'ada')).toBe('ada')
      const id = seen[0]!.headers['troupe-call-id']
      expect(
        seen.map(({ headers }) => [headers['troupe-call-id'], headers['troupe-retry']]),
      ).toEqual([
        [id, undefined],
        [id, '1'],
      ])
    },
  )

  it('waits for the Retry-After delay before it retries', { tags: 'long' }, async () => {
    const { url, seen } = await proxy([[429, '', { 'retry-after': '1' }]])
    expect(await who(url, 'ada')).toBe('ada')
    expect(seen[1]!.at - seen[0]!.at).toBeGreaterThan(990)
  })

  it.each<Record<string, string>>([
    { 'retry-after': '3600' },
    { 'retry-after': 'Mon, 01 Jan 2001 01:00:00 GMT', date: 'Mon, 01 Jan 2001 00:00:00 GMT' },
  ])(
    "fails the call without a retry if the Retry-After delay would end after the call's deadline: %j",
    async (headers) => {
      const { url, seen } = await proxy([[503, '', headers]])
      await expect(who(url, 'ada')).rejects.toThrow(/may or may not be applied.*retry after 3600 s/)
      expect(seen).toHaveLength(1)
    },
  )

  it('rejects an aborted call without waiting for the Retry-After delay', async () => {
    const { url } = await proxy([[429, '', { 'retry-after': '1800' }]])
    const options = { timeout: '1h', signal: AbortSignal.timeout(200) }
    await expect(who(url, 'ada', options)).rejects.toMatchObject({ name: 'TimeoutError' })
  })

  it('reports "may have been applied" for a 404 on a retry, but not for a 404 on the first attempt', async () => {
    await expect(who((await proxy([[502], [404]])).url, 'ada')).rejects.toThrow(
      'may have been applied',
    )
    await expect(who((await proxy([[404]])).url, 'ada')).rejects.toThrow(/check the URL$/)
  })

  it('does not retry a MAILBOX_FULL or CALL_ENDS_NODE error that comes from the gateway itself', async () => {
    const failing = echo(() => Promise.reject(new TroupeError('CALL_ENDS_NODE', 'no')))
    const { url, seen } = await proxy([[429, '{"error":{"code":"MAILBOX_FULL"}}']], failing)
    await expect(who(url, 'ada')).rejects.toMatchObject({ code: 'MAILBOX_FULL' })
    await expect(who(url, 'ada')).rejects.toMatchObject({ code: 'CALL_ENDS_NODE' })
    expect(seen).toHaveLength(2)
  })
})
