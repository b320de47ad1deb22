// Makes odd HTTP and WebSocket requests from a seed, and sends them over raw connections to loopback.
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { KeyedRandom } from '@troupe/testkit/spi'
import { CLOSE, frame, PING, TEXT } from './raw-stranger.ts'

export interface Port {
  readonly name: string
  readonly port: number
  /** Its routes, each as `METHOD PATH`. The method `WS` stands for a WebSocket, and `PTTH` for reverse HTTP. */
  readonly routes: readonly string[]
}

export interface OddRequest {
  /** Each is written by itself. */
  readonly pieces: readonly Buffer[]
  /** True if the server has all that it needs to reply. */
  readonly isComplete: boolean
  /** Written after a 101. */
  readonly frames: readonly Buffer[]
  /** What the client does last. With `Stall`, it stays silent and waits for the server's timeouts. */
  readonly ending: 'Close' | 'Reset' | 'ResetAtOnce' | 'Stall'
}

export const TOKEN = 'the-token-of-the-tests'

export function oddRequest(seed: string, port: Port, mayStall: boolean): OddRequest {
  const draw = new Draw(seed)
  const messages = [message(draw, port)]
  while (messages.length < 12 && draw.chance(messages.length === 1 ? 0.25 : 0.5))
    messages.push(message(draw, port))
  if (draw.chance(0.1)) messages.unshift(backlog(draw, port))
  let bytes: Buffer = Buffer.concat(messages.map((each) => each.bytes))
  let { isComplete } = messages[0]!
  if (draw.chance(0.1)) bytes = Buffer.concat([bytes, ...frames(draw)])
  if (draw.chance(0.15)) {
    bytes = draw.chance(0.5) ? bytes.subarray(0, draw.below(bytes.length)) : draw.damage(bytes)
    isComplete = false
  }
  const headEnd = bytes.indexOf('\r\n\r\n') + 4
  const cut = draw.of(0, 0, headEnd, draw.below(bytes.length + 1))
  const ending = draw.of<OddRequest['ending']>('Close', 'Close', 'Reset', 'ResetAtOnce')
  return {
    pieces: [bytes.subarray(0, cut), bytes.subarray(cut)].filter(({ length }) => length > 0),
    isComplete,
    frames: bytes.includes('PTTH/') && draw.chance(0.7) ? [reply(draw)] : frames(draw),
    ending: draw.chance(0.03) && mayStall ? 'Stall' : ending,
  }
}

/** Resolves with the statuses of the replies. Rejects if the server neither replies nor closes the connection in time. */
export async function send(port: number, request: OddRequest): Promise<number[]> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true })
  let received = ''
  socket.on('data', (bytes) => (received += bytes.toString('latin1')))
  const event = (...names: string[]) =>
    new Promise<void>((resolve) => names.forEach((name) => socket.on(name, () => resolve())))
  const [opened, replied, closed] = [
    event('connect', 'error'),
    event('data', 'end', 'close'),
    event('end', 'close'),
  ]
  const within = async (limitMs: number, expected: Promise<void>, what: string) => {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((_, reject) => {
      const fail = () =>
        reject(new Error(`${what} after ${JSON.stringify(received.slice(0, 300))}`))
      timer = setTimeout(fail, limitMs)
    })
    await Promise.race([expected, late]).finally(() => clearTimeout(timer))
  }
  const write = async (pieces: readonly Buffer[]) => {
    for (const piece of pieces) if (socket.writable) await sleep(2, socket.write(piece))
  }
  try {
    await within(REPLY_MS, opened, 'no connection')
    if (socket.destroyed) throw new Error('the connection was refused')
    await write(request.pieces)
    if (request.ending !== 'ResetAtOnce' && request.isComplete)
      await within(REPLY_MS, replied, 'no reply')
    if (received.includes('HTTP/1.1 101 ')) await write(request.frames)
    if (request.ending === 'Close') socket.end()
    if (request.ending === 'Close') await within(REPLY_MS, closed, 'no close')
    else if (request.ending === 'Stall') await within(STALL_MS, closed, 'no timeout')
    else socket.resetAndDestroy()
    return Array.from(received.matchAll(/HTTP\/1\.1 (\d{3}) /g), ([, status]) => Number(status))
  } finally {
    socket.destroy()
  }
}

/** Only a failure waits this long. */
const REPLY_MS = 20_000
/** The longest timeout is that of Node.js for a request's body: 300 s, which it checks every 30 s. */
const STALL_MS = 350_000

function message(draw: Draw, { port, routes }: Port): { bytes: Buffer; isComplete: boolean } {
  const [kind = '', route = ''] = draw.of(...routes).split(' ')
  const protocol = { WS: 'websocket', PTTH: 'PTTH/1.0' }[kind]
  const method = draw.rarely(protocol ? 'GET' : kind, ...METHODS)
  const path = draw.rarely(route, ...oddPaths(route, port))
  const host = `Host: 127.0.0.1:${port}`
  const headers = [
    draw.chance(0.95) ? host : draw.of('', 'Host:', 'Host: [', 'Host: a b', 'Host: a:b'),
  ]
  if (draw.chance(0.7)) headers.push(`Authorization: Bearer ${TOKEN}`)
  if (draw.chance(protocol ? 0.9 : 0.4)) headers.push(...upgradeHeaders(draw, protocol))
  if (draw.chance(0.1)) headers.push(`Expect: ${draw.of('100-continue', '100-continue', 'x', '')}`)
  while (draw.chance(0.3)) headers.push(draw.of(...ODD_HEADERS))
  const body = draw.chance(/^(POST|PUT)$/.test(method) ? 0.9 : 0.2) ? bodyOf(draw) : NO_BODY
  headers.push(...body.headers)
  if (draw.chance(0.1)) headers.push(draw.of(...headers))
  const start = `${method} ${path} ${draw.chance(0.93) ? 'HTTP/1.1' : draw.of(...VERSIONS)}`
  const head = [start, ...headers.filter(Boolean), '', ''].join('\r\n')
  // Node.js waits for the rest of the HTTP/2 preface, and ignores syntax errors once it has seen an upgrade.
  const isUnnoticed = /^Upgrade:/m.test(head) && body.text.endsWith('zz\r\n')
  const isComplete = body.isComplete && method !== 'PRI' && !isUnnoticed
  return { bytes: Buffer.from(head + body.text, 'latin1'), isComplete }
}

/** Valid requests, whose replies are still being written when the server reads the next one. */
function backlog(draw: Draw, { port, routes }: Port): ReturnType<typeof message> {
  const [, path] = draw.of(...routes).split(' ')
  const request = `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\n${draw.of('', 'Expect: x\r\n')}\r\n`
  return { bytes: Buffer.from(request.repeat(draw.of(1, 2, 5, 30))), isComplete: true }
}

function oddPaths(route: string, port: number): string[] {
  const whole = ['/', '*', '//', '/%', '/unknown', '/_troupe', '/_troupe/x', '/\\', 'http://[', 'x']
  const endings = [
    '/',
    '?',
    '?%zz=%',
    '#a',
    '/..',
    '/%00',
    '/%ff',
    '/\xff',
    '/__proto__',
    '?limit=-1',
  ]
  return [
    ...whole,
    ...endings.map((ending) => route + ending),
    `${route}?${'a=b&'.repeat(1_500)}`,
    `http://127.0.0.1:${port}${route}`,
    `127.0.0.1:${port}`,
  ]
}

function upgradeHeaders(draw: Draw, usual: string | undefined): string[] {
  const others = [
    'h2c',
    'h2c',
    'websocket',
    'WebSocket',
    'PTTH/1.0',
    'websocket, h2c',
    'TLS/1.0',
    '',
  ]
  const protocol = usual ? draw.rarely(usual, ...others) : draw.of(...others)
  const headers = [
    `Connection: ${draw.rarely('Upgrade', 'Upgrade, HTTP2-Settings', 'close, upgrade', 'close')}`,
    `Upgrade: ${protocol}`,
  ]
  if (protocol === 'h2c') return [...headers, 'HTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA']
  return [
    ...headers,
    draw.chance(0.9)
      ? 'Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg=='
      : draw.of('', 'Sec-WebSocket-Key: x'),
    `Sec-WebSocket-Version: ${draw.chance(0.9) ? 13 : draw.of('8', '', 'x')}`,
    `Sec-WebSocket-Protocol: ${draw.chance(0.9) ? 'troupe.v1' : draw.of('', ',', 'a, a', '\xff')}`,
  ]
}

const NO_BODY = { headers: [] as string[], text: '', isComplete: true }

function bodyOf(draw: Draw): typeof NO_BODY {
  const json = draw.chance(0.01) ? `["${'x'.repeat(1_100_000)}"]` : draw.rarely('[1]', ...BODIES)
  const type = `Content-Type: ${draw.rarely('application/json', 'text/plain', ';', '')}`
  if (draw.chance(0.6)) {
    const length = draw.rarely(String(json.length), `${json.length + 9}`, '1', '-1', '9'.repeat(15))
    const isComplete = Number(length) <= json.length
    return { headers: [type, `Content-Length: ${length}`], text: json, isComplete }
  }
  const chunk = json === '' ? '' : `${json.length.toString(16)}\r\n${json}\r\n`
  const last = draw.rarely('0\r\n\r\n', '0\r\nUpgrade: h2c\r\n\r\n', '0;a=b\r\n\r\n', 'zz\r\n', '')
  const coding = `Transfer-Encoding: ${draw.rarely('chunked', 'gzip, chunked', 'chunked, gzip')}`
  return { headers: [type, coding], text: chunk + last, isComplete: last !== '' }
}

/** Frames of the live and edge protocols, often after a valid greeting, with damage to their content or framing. */
function frames(draw: Draw): Buffer[] {
  const [corpus, opcode] = draw.chance(0.6) ? [LIVE, TEXT] : [EDGE, 2]
  const all = draw.chance(0.7) ? [frame(corpus[0]!, { opcode })] : []
  do {
    const valid = draw.of(...corpus)
    const payload = draw.chance(0.5) ? draw.damage(valid) : valid
    const whole = frame(payload, { opcode })
    all.push(
      draw.of(
        whole,
        whole,
        whole,
        draw.damage(whole),
        whole.subarray(0, draw.below(whole.length)),
        frame(payload, { opcode: draw.below(16), isFinal: draw.chance(0.5) }),
        frame(payload, { opcode, reserved: 1 + draw.below(7) }),
        frame(payload, { opcode, isMasked: false }),
        frame(payload, { opcode, length: draw.of(70_000n, 2n ** 31n, 2n ** 63n) }),
        frame(draw.bytes(draw.of(0, 1, 2, 126)), { opcode: draw.of(CLOSE, PING, TEXT) }),
        Buffer.concat(Array(70).fill(frame('', { opcode: draw.of(0, PING), isFinal: true }))),
      ),
    )
  } while (draw.chance(0.6))
  return all
}

/** In reverse HTTP, the server asks the client for the WebSocket. */
function reply(draw: Draw): Buffer {
  const status = draw.of('101 A', '101 A', '100 A', '200 A', '302 A', '1')
  const headers = [...upgradeHeaders(draw, 'websocket'), draw.rarely('Location: /', ...ODD_HEADERS)]
  const text = [`HTTP/1.1 ${status}`, ...headers.filter(Boolean), '', ''].join('\r\n')
  return Buffer.from(text.repeat(draw.of(1, 2)), 'latin1')
}

class Draw extends KeyedRandom {
  chance(share: number): boolean {
    return this.next() < share
  }

  of<T>(...choices: T[]): T {
    return choices[this.below(choices.length)]!
  }

  rarely(usual: string, ...others: string[]): string {
    return this.chance(0.8) ? usual : this.of(...others)
  }

  damage(bytes: Buffer): Buffer {
    const copy = Buffer.from(bytes)
    do copy[this.below(copy.length)] = this.chance(0.5) ? this.below(256) : this.of(...DELIMITERS)
    while (this.chance(0.4))
    return copy
  }
}

const DELIMITERS = Buffer.from('\r\n "0-{[:')
const METHODS = 'GET HEAD POST PUT DELETE OPTIONS TRACE CONNECT CONNECT PRI M-SEARCH get'.split(' ')
const VERSIONS = ['HTTP/1.0', 'HTTP/1.0', 'HTTP/2.0', 'HTTP/0.9', 'HTTP/9']
const BODIES = ['', '{}', '[', 'null', '\xff\xfe', '[{"__proto__":1}]', '['.repeat(50_000)]
const ODD_HEADERS = [
  'Connection: close',
  'Connection: keep-alive',
  'Upgrade: h2c',
  'Origin: null',
  'Origin: http://[',
  'Authorization: Bearer \xff',
  'Accept-Encoding: gzip',
  'Content-Encoding: gzip',
  'Idempotency-Key: \xe9',
  'Range: bytes=9-1',
  'Sec-WebSocket-Extensions: permessage-deflate; x',
  'Set-Cookie: a',
  'TE: chunked',
  'Trailer: x',
  'X-Forwarded-For: ,',
  '__proto__: x',
  'constructor: x',
  'no colon',
  ' folded: x',
  `Large: ${'x'.repeat(7_000)}`,
  `Too-Large: ${'x'.repeat(70_000)}`,
  // Node.js parses only the first thousand headers.
  Array(1_100).fill('a:b').join('\r\n'),
]

function framesToNode(protocol: string): string[] {
  const file = new URL(`../../compat/fixtures/0.6.1/${protocol}/expected.json`, import.meta.url)
  const { toNode, negotiated } = JSON.parse(readFileSync(file, 'utf8'))
  // The first frame must be a greeting that the node accepts, which in the live protocol is the one with flags.
  return [...(negotiated?.toNode ?? []), ...toNode]
}

const LIVE = framesToNode('live-protocol').map((text) => Buffer.from(text))
const EDGE = framesToNode('edge-protocol').map((hex) => Buffer.from(hex, 'hex'))
