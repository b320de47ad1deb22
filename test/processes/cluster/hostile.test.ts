import { createConnection, type Socket } from 'node:net'
import type { Link } from '@troupe/actor'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { ByteWriter } from '@troupe/crdt/wire'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { ALL_FEATURES, REQUIRED_FEATURES } from '../../../packages/cluster/src/links/protocol.ts'
import { CLOSE, frame, PING, reversal, Stranger, TEXT, upgrade } from '../support/raw-stranger.ts'
import { freePorts, type RealNode, startNode, until } from '../support/real-nodes.ts'

/**
 * What a stranger may send to the port of a cluster, byte by byte, and the good answer to it. The node
 * is the same for all; in the end it has to be as well as before.
 */
let node: RealNode
let port: number
const strangers = new Set<Socket>()
const SECRET = 'a secret of sixteen'
// Whoever is not closed in time is not closed at all.
vi.setConfig({ testTimeout: 25_000 })

beforeAll(async () => {
  port = (await freePorts(1))[0] ?? 0
  node = await startNode({ port, secret: SECRET, helloTimeoutMs: 1_500 })
  await node.cluster.whenUp({ timeoutMs: 5_000 })
})
afterEach(() => {
  for (const stranger of strangers) stranger.destroy()
  strangers.clear()
})
// Whichever tests have run, the node has taken in nothing, and its log has no secret and no long line.
afterAll(async () => {
  const { messagesReceived, dropped } = node.cluster.metrics
  await node.system.terminate()
  expect(messagesReceived).toBeLessThan(1_000)
  expect(dropped.get('Undecodable') ?? 0).toBe(0)
  const logged = node.logs.records.map((record) => JSON.stringify(record))
  expect(logged.filter((line) => line.includes(SECRET))).toEqual([])
  expect(Math.max(...logged.map(({ length }) => length))).toBeLessThan(2_000)
})

function remember(stranger: Stranger): Stranger {
  strangers.add(stranger.socket)
  return stranger
}

function connected(): Stranger {
  return remember(new Stranger(port))
}

describe('the HTTP server on the cluster port', () => {
  it.each<readonly [string, string, number]>([
    ['without an upgrade', 'GET /troupe HTTP/1.1\r\nHost: x\r\n\r\n', 426],
    ['to another path', upgrade({ path: '/' }), 404],
    ['to the link path with a query', upgrade({ path: '/troupe?x' }), 404],
    ['to another protocol than WebSocket', reversal(), 400],
    ['from a browser', upgrade({ more: 'Origin: https://evil.example\r\n' }), 403],
    ['from a page with a null origin', upgrade({ more: 'Origin: null\r\n' }), 403],
    ['without a subprotocol', upgrade({ protocol: '' }), 400],
    ['with another subprotocol', upgrade({ protocol: 'chat' }), 400],
    [
      'with 4 KB of spaces in the subprotocol header',
      upgrade({ protocol: `a${' '.repeat(4_000)}b` }),
      400,
    ],
    [
      'with 15 KB of spaces in the subprotocol header',
      upgrade({ protocol: `a${' '.repeat(15_000)}b` }),
      431,
    ],
    ['without a Sec-WebSocket-Key', upgrade({ key: '' }), 400],
    ['with a Sec-WebSocket-Key that is too short', upgrade({ key: 'c2hvcnQ=' }), 400],
    ['for another WebSocket version', upgrade({ version: '8' }), 400],
    ['with the POST method', upgrade({ method: 'POST' }), 405],
    ['with a 64 KiB header', upgrade({ more: `X: ${'x'.repeat(65_536)}\r\n` }), 431],
    ['with 5,000 headers', upgrade({ more: 'X: 1\r\n'.repeat(5_000) }), 431],
    ['that is not HTTP', 'hello\r\n\r\n', 400],
  ])(
    'returns an error status and closes the socket for a request %s',
    async (_, request, status) => {
      const stranger = connected()
      stranger.say(request)

      // A socket that closes with unread input is reset, and only Linux is known to deliver the reply before that.
      const mayBeLost = status === 431 && process.platform !== 'linux'
      expect(mayBeLost ? [status, 0] : [status]).toContain(await stranger.status())
      await stranger.closed
      expect(stranger.isClosed).toBe(true)
    },
  )

  it.each([
    [
      'pipelined behind other requests',
      `${'GET / HTTP/1.1\r\nHost: x\r\nExpect: x\r\n\r\n'.repeat(5)}${upgrade()}`,
    ],
    [
      'with a body that arrives after the response',
      upgrade().replace('\r\n', '\r\nContent-Length: 2\r\n'),
    ],
  ])('closes the connection after a malformed upgrade request (%s)', async (_, request) => {
    const stranger = connected()
    stranger.say(request)
    await stranger.status()
    stranger.say('body')

    await stranger.closed
    expect(remember(await Stranger.upgraded(port)).isClosed).toBe(false)
  })

  it('upgrades to a WebSocket without compression even if the client offers permessage-deflate', async () => {
    const stranger = connected()
    stranger.say(upgrade({ more: 'Sec-WebSocket-Extensions: permessage-deflate\r\n' }))

    expect(await stranger.status()).toBe(101)
    stranger.say(frame('never mind'))
    expect((await stranger.closed).toString('latin1')).not.toContain('permessage-deflate')
  })
})

describe('a link from an untrusted client', () => {
  const empty = Buffer.alloc(0)
  const notFinal = { isFinal: false }

  it.each<readonly [string, () => readonly Buffer[], number]>([
    ['a frame without a mask', () => [frame('x', { isMasked: false })], 1002],
    ['a reserved bit', () => [frame('x', { reserved: 4 })], 1002],
    ['a reserved opcode', () => [frame('x', { opcode: 3 })], 1002],
    ['a continuation frame without a start', () => [frame('x', { opcode: 0 })], 1002],
    [
      'a new message before the last fragment of the previous message',
      () => [frame('x', notFinal), frame('y')],
      1002,
    ],
    ['a fragmented ping', () => [frame('x', { opcode: PING, isFinal: false })], 1002],
    ['a ping of 126 bytes', () => [frame('x'.repeat(126), { opcode: PING })], 1002],
    ['a close frame with a one-byte payload', () => [frame('x', { opcode: CLOSE })], 1002],
    [
      'a close frame with the reserved code 1005',
      () => [frame(Uint8Array.of(3, 237), { opcode: CLOSE })],
      1002,
    ],
    ['a text frame', () => [frame('hello', { opcode: TEXT })], 1003],
    [
      'a text frame with invalid UTF-8',
      () => [frame(Uint8Array.of(0xff, 0xfe), { opcode: TEXT })],
      1003,
    ],
    ['a length of 2^63 - 1', () => [frame(empty, { length: 2n ** 63n - 1n })], 1009],
    ['a length of 2^64 - 1', () => [frame(empty, { length: 2n ** 64n - 1n })], 1009],
    ['a length of 2^31 - 1 (akka #32791)', () => [frame(empty, { length: 2n ** 31n - 1n })], 1009],
    ['a declared length of 99 MiB', () => [frame(empty, { length: 99n * 2n ** 20n })], 1009],
    [
      'the start of a large frame (akka #32791)',
      () => [frame(Buffer.alloc(20_000), { length: 2n ** 21n })],
      1009,
    ],
    ['a frame above the handshake size limit', () => [frame(Buffer.alloc(1_025))], 1009],
    [
      'fragments that together exceed the handshake limit',
      () => [frame(Buffer.alloc(600), notFinal), frame(Buffer.alloc(600), { opcode: 0 })],
      1009,
    ],
    [
      'thousands of empty fragments before the handshake',
      () => [
        frame(empty, notFinal),
        ...Array.from({ length: 3_000 }, () => frame(empty, { opcode: 0, isFinal: false })),
      ],
      1009,
    ],
    ['an empty frame', () => [frame(empty)], 4002],
    ['garbage bytes', () => [frame(Buffer.alloc(300, 0xff))], 4002],
    ['an HTTP request in place of the Hello', () => [frame('GET / HTTP/1.1\r\n\r\n')], 4002],
    ['an authentication proof before the Hello', () => [frame(Uint8Array.of(2, 0))], 4002],
    [
      'a Hello with another protocol version (actor-ts #823)',
      () => [frame(hello({ version: 2 }))],
      4002,
    ],
    ['a Hello with a huge version number', () => [frame(hello({ version: 2 ** 53 - 1 }))], 4002],
    ['a Hello with an invalid port', () => [frame(hello({ from: '127.0.0.1:0' }))], 4002],
    ['a Hello for an unknown stream', () => [frame(hello({ stream: 9 }))], 4002],
    [
      'a Hello with trailing bytes',
      () => [frame(Buffer.concat([hello(), Buffer.from('x')]))],
      4002,
    ],
    ["a Hello with another cluster's name", () => [frame(hello({ cluster: 'bank' }))], 4003],
    [
      'a Hello with a non-ASCII cluster name',
      () => [frame(hello({ cluster: '\u4e2d'.repeat(33) }))],
      4003,
    ],
    [
      'a second Hello in place of the authentication proof',
      () => [frame(hello()), frame(hello())],
      4002,
    ],
    ['an empty authentication proof', () => [frame(hello()), frame(Uint8Array.of(2, 0))], 4004],
    [
      'a wrong authentication proof',
      () => [frame(hello()), frame(Uint8Array.of(2, 32, ...Buffer.alloc(32, 7)))],
      4004,
    ],
    [
      'an oversized authentication proof',
      () => [frame(hello()), frame(Uint8Array.of(2, 100, ...Buffer.alloc(100)))],
      4002,
    ],
    ['a Hello addressed to another node', () => [frame(hello({ to: 'bank.example:1' }))], 4005],
    [
      "a Hello that claims to come from the listening node's own address",
      () => [frame(hello({ from: 'own address' }))],
      4005,
    ],
    [
      'a Hello that does not offer frame authentication',
      () => [frame(hello({ features: REQUIRED_FEATURES }))],
      4004,
    ],
    [
      'a Hello that lacks a required feature',
      () => [frame(hello({ features: 0b1111_1111 }))],
      4002,
    ],
  ])(
    'is closed with the appropriate WebSocket close code after invalid input: %s',
    async (_, frames, code) => {
      const stranger = remember(await Stranger.upgraded(port))
      for (const each of frames()) stranger.say(each)

      expect(await stranger.closeCode()).toBe(code)
    },
  )

  it('is closed with a reason that is truncated to at most 123 bytes if it quotes a long multibyte cluster name', async () => {
    const stranger = remember(await Stranger.upgraded(port))
    stranger.say(frame(hello({ cluster: '\u4e2d'.repeat(33) })))

    const reason = await stranger.closeReason()

    expect(reason).toMatch(/another cluster than \u4e2d+$/)
    expect(Buffer.byteLength(reason)).toBeLessThanOrEqual(123)
  })

  it('is closed if the client sends pings faster than it reads the pongs', async () => {
    const stranger = remember(await Stranger.upgraded(port))
    stranger.socket.pause()
    const pings = Buffer.concat(
      Array.from({ length: 1_000 }, () => frame('x'.repeat(125), { opcode: PING })),
    )
    for (let i = 0; i < 50; i++) stranger.say(pings)
    stranger.socket.resume()

    await stranger.closed
    expect(stranger.isClosed).toBe(true)
  })

  it(
    'takes linear CPU time to receive a 4 MiB frame that arrives in 256-byte chunks (actor-ts #588)',
    { tags: 'long' },
    async () => {
      // Without a secret anybody gets so far as to be listened to.
      await using open = await startNode()
      const own = open.cluster.self.address
      const stranger = remember(await Stranger.upgraded(Number(own.split(':')[1])))
      stranger.socket.setNoDelay(true)
      stranger.say(frame(hello({ to: own, features: REQUIRED_FEATURES })))
      stranger.say(frame(Uint8Array.of(2, 0)))
      const bytes = frame(Buffer.alloc(4 * 1_024 * 1_024, 0xff))

      const usage: number[] = []

      for (let at = 0; at < bytes.length; at += 256) {
        if (at % (1_024 * 1_024) === 0) usage.push(process.cpuUsage().user)
        stranger.say(bytes.subarray(at, at + 256))
        await new Promise((go) => setImmediate(go))
      }

      // If all that is there were copied with each piece, the last quarter would cost several times the first.
      const [start = 0, first = 0, , last = 0, end = 0] = usage
      expect(end - last).toBeLessThan(2.5 * (first - start))
      expect(await stranger.closeCode()).toBe(4002)
      expect(open.cluster.metrics.linksAccepted).toBe(1)
    },
  )
})

describe('a slow client of the cluster port', () => {
  it(
    'is disconnected if it does not complete its HTTP request or the link handshake in time',
    { tags: 'long' },
    async () => {
      const friend = await openedLink()
      const slow: readonly (readonly [bytes: string, withinMs: number, later?: string])[] = [
        ['', 9_000],
        ['GET /troupe HTTP/1.1\r\nHost: x\r\nX-Lo', 9_000],
        ['GET /troupe HTTP/1.1\r\nX: ', 9_000, 'x'],
        ['POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n', 9_000],
        [upgrade(), 4_000],
        [`${upgrade()}\x82\xfe`, 4_000],
      ]
      const ends = slow.map(async ([bytes, withinMs, later]) => {
        const stranger = connected()
        const startedAt = performance.now()
        stranger.say(Buffer.from(bytes, 'latin1'))
        // What comes later comes byte by byte in the end.
        let next = later ?? ''
        const drip = setInterval(() => {
          stranger.say(next)
          next = next.slice(-1)
        }, 200)
        await stranger.closed
        clearInterval(drip)
        return performance.now() - startedAt < withinMs + ON_A_BUSY_MACHINE_MS
      })

      expect(await Promise.all(ends)).toEqual(slow.map(() => true))
      // The time to open a link is over now, and does nothing to one that is open.
      expect(friend.closedBecause()).toBeUndefined()
      friend.link.close(1000, 'over')
      await friend.listener.close()
    },
  )

  it('is disconnected after a rejected request even if it keeps its side of the socket open', async () => {
    const socket = createConnection({ port, host: '127.0.0.1', allowHalfOpen: true })
    strangers.add(socket)
    const failed = new Promise<Error>((resolve) => socket.on('error', resolve))
    socket.resume()
    socket.write(upgrade({ path: '/nowhere' }))
    await new Promise((resolve) => socket.on('end', resolve))

    const chatter = setInterval(() => socket.write('and another thing'), 20)

    expect((await failed).message).toMatch(/ECONNRESET|EPIPE/)
    clearInterval(chatter)
  })
})

describe('a flood of idle connections from one address', () => {
  it(
    'makes the node close the oldest connections, so that a legitimate node can still join',
    { tags: 'long' },
    async () => {
      const flood = Array.from({ length: 200 }, () => connected())
      await until(() => flood.filter(({ isClosed }) => isClosed).length >= 72, 5_000)

      await using friend = await startNode({ seeds: [`127.0.0.1:${port}`], secret: SECRET })
      await friend.cluster.whenUp({ timeoutMs: 5_000 })

      expect(flood.at(-1)?.isClosed).toBe(false)
      expect(flood.at(0)?.isClosed).toBe(true)
    },
  )
})

describe('metrics.linksRefused', () => {
  it('counts the connections that the node has refused because of invalid input', async () => {
    const stranger = remember(await Stranger.upgraded(port))
    stranger.say(frame(hello({ cluster: 'x\u001b[31m\nfake line' })))
    await stranger.closed

    expect(node.cluster.metrics.linksRefused).toBeGreaterThan(30)
  })
})

/** A link as nodes open it, to somebody who lets it be. */
async function openedLink() {
  const network = webSocketNetwork()
  const handlers = { onOpen: () => {}, onFrame: () => {}, onDrain: () => {}, onClose: () => {} }
  const listener = await network.listen('127.0.0.1', 0, (link) => link.attach(handlers))
  let because: string | undefined
  const link = await new Promise<Link>((resolve) => {
    const onClose = (reason: string): void => void (because = reason)
    const dialled = network.connect('127.0.0.1', listener.port, {
      ...handlers,
      onOpen: () => resolve(dialled),
      onClose,
    })
  })
  return { listener, link, closedBecause: () => because }
}

interface Hello {
  readonly version?: number
  readonly features?: number
  readonly cluster?: string
  readonly stream?: number
  readonly from?: string
  readonly to?: string
}

/** A Hello written by hand, without knowledge of the secret; all in order but for what is changed. */
function hello(changes: Hello = {}): Buffer {
  const own = `127.0.0.1:${port}`
  const {
    version = 1,
    features = ALL_FEATURES,
    cluster = 'test',
    stream = 1,
    from,
    to = own,
  } = changes
  const writer = new ByteWriter()
  writer.uint(0)
  writer.raw(new TextEncoder().encode('troupe'))
  writer.uint(version)
  writer.uint(features)
  writer.string(cluster)
  writer.uint(stream)
  writer.string(from === 'own address' ? own : (from ?? '127.0.0.1:9'))
  writer.string('uid-of-a-stranger')
  writer.string(to)
  writer.bytes(new Uint8Array(32))
  return Buffer.from(writer.finish())
}

const ON_A_BUSY_MACHINE_MS = 5_000
