import { once } from 'node:events'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { connect, UserError } from 'troupe/client'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { sampleFolder, troupe, troupeDev, troupeStart } from '../support/troupe-command.ts'
import type sample from '../support/troupe-sample.ts'

const folder = sampleFolder()
afterAll(() => rmSync(folder, { recursive: true }))

describe('troupe dev', () => {
  let dev: Awaited<ReturnType<typeof troupeDev>>
  beforeAll(async () => void (dev = await troupeDev(folder)))
  afterAll(async () => expect((await dev.stop()).code).toBe(0))
  const post = (path: string, body: string, headers = {}) =>
    fetch(`${dev.url}/_troupe/entities/${path}`, { method: 'POST', body, headers })

  it("distributes requests for the app's routes over all nodes", async () => {
    const names = await Promise.all([1, 2, 3].map(async () => (await fetch(dev.url)).text()))
    expect(names.toSorted()).toEqual(dev.nodes.map(({ name }) => name))
    expect(await dev.client.counter('a').file()).toMatch(/\/app\.ts$/)
  })

  it('round-trips IDs with special characters, non-JSON values and a UserError between a client and an entity', async () => {
    const ids = ['..', 'a/b?c#d', '%2F', '100%', '注文 😀']
    for (const id of ids) {
      const note = new Map([[id, [new Date(1), 2n, undefined, Uint8Array.of(3)]]])
      expect(await dev.client.counter(id, { idempotencyKey: id }).note(note)).toBeUndefined()
      expect((await dev.client.counter(id).get()).note).toEqual(note)
    }
    expect(JSON.parse((await dev.run('inspect', 'counter', '--json')).output)).toEqual(
      expect.arrayContaining(ids),
    )
    await expect(dev.client.counter('a').refuse()).rejects.toEqual(
      new UserError('REFUSED', 'not now', new Set([1n])),
    )
  })

  it('applies a call only once when the client retries it after lost replies', async () => {
    let requests = 0
    await using proxy = createServer(({ headers }, response) => {
      void post('counter/lost/add', '[1]', { 'troupe-call-id': headers['troupe-call-id'] }).then(
        async (reply) => (++requests < 3 ? response.destroy() : response.end(await reply.text())),
      )
    }).listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    expect(
      await connect<typeof sample>(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`)
        .counter('lost')
        .add(1),
    ).toBe(1)
    expect(requests).toBe(3)
  })

  it("does not apply a call's first attempt if it arrives after the retry of that call has already failed", async () => {
    const id = { 'troupe-call-id': 'delayed-first-attempt' }
    const retry = await post('counter/late/take', '[]', { ...id, 'troupe-retry': '1' })
    await dev.client.counter('late').add(1)
    const first = await post('counter/late/take', '[]', id)
    expect([retry.status, first.status, (await dev.client.counter('late').get()).count]).toEqual([
      422, 422, 1,
    ])
  })

  it("rejects invalid entity calls with a 4xx status, and leaves the entity's state unchanged", async () => {
    for (const [path, body, status, code] of [
      ['nothing/bad/add', '[1]', 404, 'UNKNOWN_ENTITY'],
      ['__proto__/bad/add', '[1]', 404, 'UNKNOWN_ENTITY'],
      ['counter/bad/constructor', '[1]', 404, 'UNKNOWN_METHOD'],
      ['counter/bad/__proto__', '[1]', 404, 'UNKNOWN_METHOD'],
      ['counter/%00/add', '[1]', 400, 'INVALID_ENTITY_ID'],
      ['counter/bad/add', '[1', 400, 'BAD_REQUEST'],
      ['counter/bad/add', '{}', 400, 'BAD_REQUEST'],
      ['counter/bad/add', '[-1]', 400, 'INVALID_ARGUMENTS'],
      ['counter/bad/note', '['.repeat(50_000) + ']'.repeat(50_000), 400, 'BAD_REQUEST'],
      ['counter/bad/note', `["${'x'.repeat(5e6)}"]`, 413, 'VALUE_TOO_LARGE'],
    ] as const) {
      const response = await post(path, body)
      expect([path, response.status, await response.json()]).toMatchObject([
        path,
        status,
        { error: { code } },
      ])
    }
    expect((await post('counter/bad/add', '[1]', { origin: 'http://other.test' })).status).toBe(403)
    const [rebound] = await once(
      get(`${dev.url}/_troupe/status`, { headers: { host: 'other.test' } }),
      'response',
    )
    expect(rebound.resume().statusCode).toBe(403)
    expect(await dev.client.counter('bad').get()).toEqual({ count: 0, note: null })
  })

  it('responds to the commands troupe call, troupe inspect and troupe status', async () => {
    for (const _ of [1, 2])
      expect(await dev.run('call', 'counter', 'c', 'add', '5', '--idempotency-key', 'k')).toEqual({
        code: 0,
        output: '5',
      })
    expect(await dev.run('call', 'counter', 'c', 'add', '-5')).toEqual({
      code: 1,
      output: expect.stringMatching(/^INVALID_ARGUMENTS.*positive$/),
    })
    expect((await dev.run('inspect', 'counter', 'c')).output).toContain('count: 5')
    expect(JSON.parse((await dev.run('status', '--json')).output).members).toMatchObject(
      dev.nodes.map(({ name, pid }) => ({ name, pid })),
    )
  })

  it('accepts TYPE/ID as the target of troupe call, even if the ID contains a slash', async () => {
    expect(await dev.run('call', 'counter/a/b', 'add', '2')).toEqual({ code: 0, output: '2' })
    expect((await dev.run('call', 'counter/a/b', 'get')).output).toContain('"count":2')
    expect((await dev.client.counter('a/b').get()).count).toBe(2)
    expect((await dev.run('call', 'counter/a', 'note', 'text')).output).toContain('JSON')
    expect(await dev.run('call', 'counter', 'get')).toEqual({
      code: 1,
      output: expect.stringContaining("missing required argument 'method'"),
    })
  })

  it("forwards the flushed headers of an app's HTTP response before the body starts", async () => {
    const response = await fetch(`${dev.url}/quiet`, { signal: AbortSignal.timeout(30_000) })
    expect(response.status).toBe(200)
    await response.body?.cancel()
  })

  it('exits with a one-line error for a busy port, a busy data folder or an unusable app file', async () => {
    writeFileSync(join(folder, 'empty.ts'), 'export const app = 1')
    for (const [args, text] of [
      [['--port', new URL(dev.url).port], 'is in use; stop the program'],
      [['--port', '0'], 'in use by another local cluster'],
      [['missing.ts', '--port', '0', '--data', 'other'], 'missing.ts does not exist'],
      [
        ['empty.ts', '--port', '0', '--nodes', '1', '--data', 'other'],
        'empty.ts has no default export',
      ],
    ] as const) {
      expect(await troupe(folder, ['dev', ...args]).ended).toEqual({
        code: 1,
        output: expect.stringMatching(`^.*${text}.*$`),
      })
    }
    expect((await troupe(folder, ['start', '--port', '0']).ended).output).toContain(
      'in use by another local cluster',
    )
    expect(existsSync(join(folder, 'other/state.mdb'))).toBe(false)
  })

  it("reloads the app when its file is saved, and keeps the entities' state", async () => {
    await dev.client.counter('kept').add(3)
    const file = join(folder, 'app.ts')
    writeFileSync(file, readFileSync(file, 'utf8').replace('release 1', 'release 2'))
    await dev.ready()
    expect([
      await dev.client.counter('kept').release(),
      await dev.client.counter('kept').add(1),
    ]).toEqual(['release 2', 4])
  })

  it('logs a killed member by its node name when the member is downed', async () => {
    await dev.run('node', 'kill', 'node-3')
    await expect(
      dev.line('member downed actor="/system/cluster" member="node-3"'),
    ).resolves.toContain('WARN')
  })
})

describe('troupe start', () => {
  const statuses = (url: string, paths: string[]) =>
    Promise.all(paths.map(async (path) => (await fetch(`${url}/_troupe/${path}`)).status))

  it('without TROUPE_TOKEN, serves the probes and metrics, but not the dashboard, the status or entity calls', async () => {
    await using node = await troupeStart(folder, { TROUPE_STORE: 'closed' })
    expect(await statuses(node.url, ['alive', 'ready', 'metrics', '', 'status'])).toEqual([
      200, 200, 200, 404, 404,
    ])
    expect((await fetch(node.url)).headers.get('keep-alive')).toBe('timeout=75')
    await expect(node.client.counter('a').add(1)).rejects.toThrow('set TROUPE_TOKEN')
    expect(
      (await troupe(folder, ['dev', '--port', '0', '--data', 'closed']).ended).output,
    ).toContain('in use by another local cluster')
    expect((await node.stop()).code).toBe(0)
  })

  it('logs an unhandled promise rejection from an entity method, and keeps running', async () => {
    await using node = await troupeStart(folder, {
      TROUPE_STORE: 'await',
      TROUPE_TOKEN: 'the-token-of-the-tests',
    })
    expect(await node.client.counter('a').forgetAwait()).toBe(1)
    expect(await node.line('unhandled promise rejection')).toContain('bad address')
    expect((await node.stop()).code).toBe(0)
  })

  it('with TROUPE_TOKEN, rejects calls with a wrong token, and hides the details of unexpected errors from clients', async () => {
    await using node = await troupeStart(folder, {
      TROUPE_STORE: 'open',
      TROUPE_TOKEN: 'the-token-of-the-tests',
    })
    await expect(
      connect<typeof sample>(node.url, { token: 'wrong' }).counter('a').add(1),
    ).rejects.toMatchObject({ code: 'UNAUTHORIZED' })
    expect(await statuses(node.url, ['', 'status', 'keys', 'entities/counter'])).toEqual([
      401, 401, 401, 401,
    ])
    expect(await (await fetch(`${node.url}/throw`)).text()).toMatch(
      /internal error; search the log/,
    )
    expect(await node.client.counter('a').add(1)).toBe(1)
    const message: string = await node.client
      .counter('a')
      .crash()
      .catch((error) => error.message)
    expect(message).not.toContain('private')
    expect(await node.line(message.slice(-36))).toMatch(/private detail.*app\.ts:\d+/)
    expect(await (await fetch(`${node.url}/_troupe/metrics`)).text()).toMatch(
      /troupe_app_call_errors_total\{.*method="crash".*\} 1/,
    )
    expect(
      (
        await troupe(folder, [
          'node',
          'kill',
          '--url',
          node.url,
          '--token',
          'the-token-of-the-tests',
        ]).ended
      ).output,
    ).toContain('only under troupe dev')
  })
})
