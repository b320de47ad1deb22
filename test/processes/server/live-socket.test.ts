import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { connect } from 'troupe/client'
import { afterAll, describe, expect, expectTypeOf, it } from 'vitest'
import { WebSocket } from 'ws'
import { root } from '../../repo/repository.ts'
import { all } from '../../troupe/app/conformance/backend.ts'
import type sample from '../support/live-sample.ts'
import { succeed, troupeStart } from '../support/troupe-command.ts'

const TOKEN = 'a-token-for-the-live-socket-tests'
const folder = mkdtempSync(join(tmpdir(), 'troupe-live-'))
copyFileSync(join(root, 'test/processes/support/live-sample.ts'), join(folder, 'app.ts'))
const node = await troupeStart(folder, { TROUPE_TOKEN: TOKEN, TROUPE_STORE: join(folder, 'store') })
afterAll(async () => {
  await node[Symbol.asyncDispose]()
  rmSync(folder, { recursive: true })
})

const service = connect<typeof sample>(node.url, { token: TOKEN })
const user = (userToken: string) => connect<typeof sample>(node.url, { userToken })
const errorOf = (promise: Promise<unknown>) =>
  promise.then(
    () => ({ code: 'none', message: '' }),
    (error) => error,
  )
const first = <T>(items: AsyncIterable<T>) => items[Symbol.asyncIterator]().next()

/** A connection without the client's limits. */
async function raw(token: string | undefined, path = 'live') {
  const socket = new WebSocket(`${node.url}/_troupe/${path}`)
  const frames: { t: string; code?: string }[] = []
  const closed = once(socket, 'close').then((close) => close.join(' '))
  socket.on('message', (frame: Buffer) => frames.push(JSON.parse(frame.toString().split('\n')[0]!)))
  await once(socket, 'open')
  const send = (head: object, value = '') => socket.send(`${JSON.stringify(head)}\n${value}`)
  if (token !== undefined) {
    send({ t: 'hello', version: 1, token, isRefusable: true, confirms: true })
    await Promise.race([once(socket, 'message'), closed])
  }
  return { socket, frames, closed, send }
}

describe('a client with a user token', () => {
  it("follows a stream until the user's access is revoked, and then fails with FORBIDDEN", async () => {
    await service.room('a/../b').members(['ann', 'bob'])
    const [ann, bob] = [user('ann'), user('bob')]
    const online = bob.room.watch('a/../b').online()[Symbol.asyncIterator]()
    expect((await online.next()).value).toEqual(['bob'])
    const texts: string[] = []
    const following = (async () => {
      for await (const { entry } of ann.room.stream('a/../b', 'messages', { follow: true }))
        texts.push(entry.text)
    })().catch((error) => error.code)
    expect((await online.next()).value).toEqual(['ann', 'bob'])
    const sent = Array.from({ length: 200 }, (_, i) => `line\n${i}`)
    await Promise.all(sent.map((text) => bob.room('a/../b').post(text)))
    await expect.poll(() => texts, { timeout: 30_000 }).toEqual(sent)
    expect(await all(ann.room.stream('a/../b', 'messages', { last: 1 }))).toMatchObject([
      { seq: 200 },
    ])
    await service.room('a/../b').members(['bob'])
    expect([await following, (await online.next()).value]).toEqual(['FORBIDDEN', ['bob']])
    await online.return?.()
  })

  it('has a TypeScript type that exposes only the entities, methods and streams that end users may access', () => {
    const { room } = user('ann')
    expectTypeOf<keyof ReturnType<typeof user>>().toEqualTypeOf<'room'>()
    expectTypeOf<keyof typeof room>().toEqualTypeOf<'watch' | 'stream'>()
    expectTypeOf<keyof ReturnType<typeof room>>().toEqualTypeOf<
      'post' | 'fail' | 'wait' | 'topic' | 'online'
    >()
    expectTypeOf<keyof ReturnType<typeof room.watch>>().toEqualTypeOf<'topic' | 'online'>()
    // @ts-expect-error audit is not listed
    expect(room.stream('r', 'audit')).toBeDefined()
  })

  it(
    'gets error codes for refused and failed calls, with messages that reveal no internal details',
    { tags: 'long' },
    async () => {
      await service.room('errors').members(['ann'])
      const ann = user('ann') as unknown as typeof service
      const room = ann.room('errors')
      const attempts: [string, Promise<unknown>][] = [
        ['UNAUTHENTICATED', user('wrong').room('errors').topic()],
        ['UNAUTHENTICATED', first(user('').room.watch('errors').topic())],
        [
          'UNAUTHENTICATED',
          user(undefined as never)
            .room('errors')
            .topic(),
        ],
        ['CALL_TIMED_OUT', user('broken').room('errors', { timeout: 300 }).topic()],
        ['FORBIDDEN', user('eve').room('errors').topic()],
        ['FORBIDDEN', room.hidden()],
        ['FORBIDDEN', ann.vault('v').open()],
        ['FORBIDDEN', (ann as never as { nope: typeof ann.vault }).nope('v').open()],
        ['FORBIDDEN', ann.room('errors', { as: { id: 'root', plan: '' } }).topic()],
        ['FORBIDDEN', first(ann.room.list())],
        ['FORBIDDEN', first(ann.room.stream('errors', 'audit'))],
        ['INVALID_ARGUMENTS', room.post(5 as never)],
        ['INVALID_ARGUMENTS', room.wait(...([1] as never as []))],
        ['INTERNAL', room.fail('plain')],
        ['VALUE_TOO_LARGE', room.post('x'.repeat(2 ** 20))],
      ]
      const errors = await Promise.all(attempts.map(([, attempt]) => errorOf(attempt)))
      expect(errors.map(({ code }) => code)).toEqual(attempts.map(([code]) => code))
      expect(errors.map(({ message }) => message).join()).not.toMatch(/secret|members|rename/)
      expect(await errorOf(room.fail('user'))).toMatchObject({
        name: 'UserError',
        code: 'DECLINED',
        details: { at: new Date(5) },
      })
    },
  )
})

describe('a client with the service token', () => {
  it("can call on behalf of an end user, and is then subject to that user's access rules", async () => {
    const fast = connect<typeof sample>(node.url, { token: TOKEN, transport: 'websocket' })
    await fast.room('s').members(['ann'])
    expect(await service.room('s', { as: { id: 'ann', plan: '' } }).post('hi')).toBe(1)
    for await (const value of service.room.watch('s').hidden()) {
      expect(value).toBe('secret')
      break
    }
    const refused = [
      fast.room('s', { as: { id: 'eve', plan: '' } }).topic(),
      fast.room('s', { as: null as never }).hidden(),
      first(service.room.stream('s', 'messages', { as: { id: 'eve', plan: '' } })),
      connect<typeof sample>(node.url, { token: 'ann', transport: 'websocket' }).room('s').topic(),
    ]
    expect(await Promise.all(refused.map(async (each) => (await errorOf(each)).code))).toEqual([
      'FORBIDDEN',
      'INVALID_VALUE',
      'FORBIDDEN',
      'UNAUTHORIZED',
    ])
  })

  it(
    'keeps its process alive only while a call or a watch is pending',
    { tags: 'long' },
    async () => {
      const script = `import { connect } from 'troupe/client'
      const client = connect('${node.url}', { token: '${TOKEN}', transport: 'websocket' })
      await client.room('p').wait()
      for await (const topic of client.room.watch('p').hidden()) { console.log(topic); break }
      process.on('exit', () => console.log(process.uptime() < 30 ? 'before the idle timeout' : 'late'))`
      const output = await succeed(join(root, 'test'), [
        process.execPath,
        '--input-type=module',
        '-e',
        script,
      ])
      expect(output).toBe('secret\nbefore the idle timeout')
    },
  )
})

describe('a WebSocket connection to the live endpoint', () => {
  it('is closed with a code and a reason after an invalid frame', async () => {
    const call = { t: 'call', ref: 1, type: 'room', id: 'r', name: 'topic' }
    const cases: [string | undefined, string | Buffer, RegExp][] = [
      [undefined, '{"t":"ping"}', /^1002 wait for the welcome/],
      [undefined, '{"t":"hello","version":2}', /^1002 .*protocol 1/],
      [undefined, 'x'.repeat(40_000), /^1009 the first frame/],
      ['ann', 'nonsense', /^1002 .*not JSON/],
      ['ann', Buffer.from('{}'), /^1002 expected a text frame/],
      ['ann', JSON.stringify(call), /^1002 a call frame has an invalid callId/],
      ['ann', '{"t":"hello","version":1,"token":"bob"}', /^1002 no token was asked for/],
      ['ann', 'x'.repeat(1_100_000), /^1009 a frame is larger/],
    ]
    for (const [token, frame, expected] of cases) {
      const { socket, closed } = await raw(token)
      socket.send(frame)
      expect(await closed).toMatch(expected)
    }
  })

  it.each([
    ['live', 'ann', {}],
    ['live', 'ann', { isRefusable: true }],
    ['live', 'ann', { confirms: true }],
    ['live', 'ann', { isRefusable: true, confirms: false }],
    ['socket', 'any', {}],
  ])(
    'is closed with advice to upgrade the client if its hello lacks a flag (path: %s, token: %s, flags: %j)',
    async (path, token, flags) => {
      const { send, closed, frames } = await raw(undefined, path)
      send({ t: 'hello', version: 1, token, ...flags })

      expect(await closed).toMatch(/^1002 .*too old.*upgrade the client to 0\.12\.0 or later$/)
      expect(frames).toEqual([])
    },
  )

  it('gets the result of a large call that a proxy has split into fragments of 1 KiB', async () => {
    await service.room('split').members(['ann'])
    const { socket, frames, closed } = await raw('ann')
    const attempt = { callId: 'split'.repeat(4), timeout: 60_000, deadline: Date.now() + 60_000 }
    const head = { t: 'call', ref: 1, type: 'room', id: 'split', name: 'post', ...attempt }
    const text = `${JSON.stringify(head)}\n["hi"${' '.repeat(1_000_000)}]`
    for (let at = 0; at < text.length; at += 1_024)
      socket.send(text.slice(at, at + 1_024), { fin: at + 1_024 >= text.length })

    await Promise.race([once(socket, 'message'), closed])
    await expect.poll(() => frames.at(-1), { timeout: 30_000 }).toEqual({ t: 'result', ref: 1 })
    socket.close()
  })

  it('is closed if the client sends more than 1 MiB of pings between the fragments of one message', async () => {
    const { socket, closed } = await raw(TOKEN, 'socket')
    socket.send('{', { fin: false })
    for (let i = 0; i < 9_000; i++) socket.ping('x'.repeat(125))
    expect(await closed).toMatch(/^(1008 too many pings within one message|1006)/)
  })

  it('is closed if the client sends a 64 KiB frame byte by byte', { tags: 'long' }, async () => {
    const { socket, closed } = await raw('ann')
    const stream = (socket as unknown as { _socket: Socket })._socket
    // The header of a masked text frame of 65,535 bytes.
    stream.write(Buffer.from([0x81, 0xfe, 0xff, 0xff, 0, 0, 0, 0]))
    const timer = setInterval(() => stream.writable && stream.write('x'), 2)
    await closed.finally(() => clearInterval(timer))
    expect(await closed).toMatch(/^(1008 a frame arrives in too many small pieces|1006)/)
  })

  it(
    'gets errors only for the calls and subscriptions that exceed the per-connection limits',
    { tags: 'long' },
    async () => {
      await service.room('limits').members(['ann'])
      const { frames, send, socket } = await raw('ann')
      const target = { type: 'room', id: 'limits' }
      for (let ref = 0; ref < 101; ref++) send({ t: 'watch', ref, ...target, name: 'topic' }, '[]')
      for (let ref = 200; ref < 265; ref++) {
        const name = ref === 200 ? 'wait' : 'post'
        const attempt = {
          callId: `${ref}`.repeat(6),
          timeout: 60_000,
          deadline: Date.now() + 60_000,
        }
        send({ t: 'call', ref, ...target, name, ...attempt }, ref === 200 ? '[]' : '["hi"]')
      }
      await expect.poll(() => frames.length, { timeout: 30_000 }).toBe(167)
      expect(frames.flatMap(({ code }) => code ?? [])).toEqual([
        'TOO_MANY_SUBSCRIPTIONS',
        'TOO_MANY_REQUESTS',
      ])
      socket.close()
    },
  )

  it(
    'receives at most 16 frames of stream entries while its client acknowledges none',
    { tags: 'long' },
    async () => {
      await service.room('slow').members(['ann'])
      const { frames, send, socket } = await raw('ann')
      send({ t: 'follow', ref: 1, type: 'room', id: 'slow', name: 'messages' })
      const fast = user('ann')
        .room.stream('slow', 'messages', { follow: true })
        [Symbol.asyncIterator]()
      for (let seq = 1; seq <= 40; seq++) {
        await service.room('slow').fill(1, 10)
        expect((await fast.next()).value.seq).toBe(seq)
      }
      expect(frames.filter(({ t }) => t === 'entries')).toHaveLength(16)
      socket.close()
      await fast.return?.()
    },
  )
})

it('a node serves /_troupe/client.js to pages of any origin, and the file is under 20 kB gzipped', async () => {
  const response = await fetch(`${node.url}/_troupe/client.js`)
  const text = await response.text()
  expect(response.headers.get('access-control-allow-origin')).toBe('*')
  expect(text).toBe(readFileSync(join(root, 'packages/troupe/dist/dashboard/client.js'), 'utf8'))
  expect(gzipSync(text).length).toBeLessThan(20_000)
})
