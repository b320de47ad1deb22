import { build } from 'esbuild'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { pino } from 'pino'
import { type App, serveEdge, start } from 'troupe'
import { memoryStorage, openEdge } from 'troupe/edge'
import { afterAll, describe, expect, it } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import app, { Views } from '../../troupe/edge/app.ts'
import { root } from '../../repo/repository.ts'
import { program } from '../support/troupe-command.ts'

const base = mkdtempSync(join(tmpdir(), 'troupe-edge-'))
const folder = () => mkdtempSync(join(base, 'data-'))
afterAll(() => rmSync(base, { recursive: true }))

async function ownServer(served: App = app) {
  const node = await start(served, {
    store: folder(),
    cluster: { port: 0 },
    logger: pino({ level: 'silent' }),
  })
  const server = createServer((incoming, response) => incoming.pipe(response))
  serveEdge(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    node,
    server,
    url,
    [Symbol.asyncDispose]: () => node.stop().then(() => void server.close()),
  }
}

async function count(url: string, storage: string, by: number) {
  await using edge = await openEdge(url, { storage })
  await edge.update(Views, (views) => views.increment(by))
  await edge.whenSynced()
  return edge.replicaId
}

async function closeOf(url: string, act: (socket: WebSocket) => void, options = {}) {
  const socket = new WebSocket(`${url}/_troupe/edge`, options).on('open', () => act(socket))
  return (await once(socket, 'close')).join(' ')
}

describe('serveEdge', () => {
  it(
    'closes a misbehaving connection with a reason, and leaves other clients connected',
    { tags: 'long' },
    async () => {
      await using own = await ownServer()
      await using edge = await openEdge(own.url, { storage: memoryStorage() })
      await edge.whenSynced()
      const statuses: string[] = []
      edge.onStatus((status) => statuses.push(status))
      const sendText = (socket: WebSocket) => socket.send('hello')
      const flood = (socket: WebSocket) => {
        for (let i = 0; i < 1_000; i++) socket.ping()
        setTimeout(() => socket.readyState === WebSocket.OPEN && flood(socket))
      }

      expect(await closeOf(own.url, (socket) => socket.send(Buffer.alloc(16_385)))).toBe(
        '1009 a frame is larger than 16384 bytes',
      )
      expect(await closeOf(own.url, (socket) => socket.send('x', { mask: false }))).toBe(
        '1002 invalid WebSocket frame',
      )
      expect(await closeOf(own.url, flood)).toBe('1008 more than 1000 frames per second')
      expect(await closeOf(own.url, sendText, { origin: 'https://other.example' })).toMatch(
        /^4401 .*edge.origins/,
      )
      for (const origin of [own.url, 'https://partner.example'])
        expect(await closeOf(own.url, sendText, { origin })).toBe('1002 expected a binary frame')
      await edge.update(Views, (views) => views.increment())
      await edge.whenSynced()
      expect(statuses).toEqual(['synced', 'syncing', 'synced'])
    },
  )

  it('closes a new connection with code 1013 once edge.clientsMax is reached', async () => {
    await using own = await ownServer({ ...app, edge: { authorize: () => true, clientsMax: 1 } })
    await using edge = await openEdge(own.url, { storage: memoryStorage() })
    await edge.whenSynced()
    expect(await closeOf(own.url, () => {})).toBe('1013 the node has reached edge.clientsMax (1)')
  })

  it("does not interfere with the server's other requests and WebSockets", async () => {
    await using own = await ownServer()
    const offer = request(own.url, {
      method: 'POST',
      headers: { connection: 'upgrade', upgrade: 'h2c' },
    }).end('body')
    expect(await text((await once(offer, 'response'))[0])).toBe('body')
    const chat = new WebSocketServer({ noServer: true })
    own.server.on('upgrade', (incoming, socket, head) => {
      if (incoming.url === '/chat')
        chat.handleUpgrade(incoming, socket, head, (peer) => peer.close(4000))
    })
    expect((await once(new WebSocket(`${own.url}/chat`), 'close'))[0]).toBe(4000)
    expect(() => serveEdge(own.node, own.server)).toThrow('call serveEdge once')
  })
})

describe('the storage folder of an edge client', () => {
  it(
    "keeps the client's updates after the client's process is killed",
    { tags: 'long' },
    async () => {
      await using own = await ownServer()
      const storage = folder()
      const source = `import { GCounterKey, openEdge } from 'troupe/edge'
      const edge = await openEdge(process.argv[1], { storage: process.argv[2], syncIntervalMs: 0 })
      for (let i = 1; ; i++) {
        await edge.update(GCounterKey.create('views/all'), (views) => views.increment())
        console.log(i)
      }`
      await using child = program(join(root, 'test'), [
        process.execPath,
        '--input-type=module',
        '-e',
        source,
        own.url,
        storage,
      ])
      await child.line('40')
      await expect(openEdge(own.url, { storage })).rejects.toThrow('another client has it open')
      const printed = Number((await child.stop('SIGKILL')).output.split('\n').at(-1))
      await count(own.url, storage, 0)
      // The last update may have been stored and not yet printed.
      expect(own.node.data.read(Views)?.value).toBeOneOf([printed, printed + 1])
    },
  )

  it('can be copied or restored from a backup without losing an update', async () => {
    await using own = await ownServer()
    const [storage, copy, backup] = [folder(), folder(), folder()]
    const id = await count(own.url, storage, 1)
    for (const target of [copy, backup]) cpSync(storage, target, { recursive: true })
    expect(await count(own.url, storage, 1_000)).toBe(id)
    await count(own.url, copy, 100)
    cpSync(backup, storage, { recursive: true })
    await count(own.url, storage, 10)
    expect(own.node.data.read(Views)?.value).toBe(1_111)
  })

  it('is rejected and left unmodified if it is damaged or has a newer format version', async () => {
    await using own = await ownServer()
    const storage = join(folder(), 'device')
    mkdirSync(storage)
    const files = Object.entries(VERSION_1).map(
      ([name, hex]) => [join(storage, name), Buffer.from(hex, 'hex')] as const,
    )
    for (const [file, bytes] of files) {
      for (const [bad, code] of [
        [bytes.with(4, 2), 'STORAGE_TOO_NEW'],
        [bytes.with(20, 0), 'STORAGE_DAMAGED'],
        [bytes.subarray(0, -1), 'STORAGE_DAMAGED'],
        [Buffer.alloc(0), 'STORAGE_DAMAGED'],
      ] as const) {
        writeFileSync(file, bad)
        await expect(openEdge(own.url, { storage })).rejects.toMatchObject({ code })
        expect(readFileSync(file).equals(bad)).toBe(true)
      }
      writeFileSync(file, bytes)
    }
    await using edge = await openEdge(own.url, { storage, offline: true })
    edge.subscribe(Views)
    expect(edge.read(Views)?.value).toBe(123)
  })
})

describe('openEdge', () => {
  it.each([
    ['localhost:7070', { storage: 'x' }, 'url must be like'],
    [[], { storage: 'x' }, 'url must be like'],
    ['http://localhost', {}, 'storage must be'],
    ['http://localhost', { storage: 'x', syncInterval: 5 }, 'unknown option syncInterval'],
    ['http://localhost', { storage: 'x', syncIntervalMs: -1 }, 'syncIntervalMs must be from 0'],
  ])(
    'rejects an invalid URL or invalid options (URL: %j, options: %j)',
    async (url, options, message) => {
      await expect(openEdge(url, { offline: true, ...options } as never)).rejects.toThrow(message)
    },
  )

  it('bundles to at most 26 kB gzipped for a client that uses one counter', async () => {
    const contents = `import { GCounterKey, openEdge } from 'troupe/edge'
      const edge = await openEdge(location.origin, { storage: 'ads' })
      await edge.update(GCounterKey.create('views'), (views) => views.increment())`
    const { outputFiles, warnings } = await build({
      stdin: { contents, resolveDir: import.meta.dirname },
      bundle: true,
      minify: true,
      format: 'esm',
      write: false,
    })
    expect(warnings).toEqual([])
    expect(gzipSync(outputFiles[0]!.contents).length).toBeLessThanOrEqual(26_000)
  })
})

/** 100 views of a node, 20 synced views of the client, and 3 unsynced ones. */
const VERSION_1 = {
  counts:
    '545250450120383461383330326430363463333535333962343534643565303337336438613904203038323435616231323230616137303833393864323636323239613435323064010976696577732f616c6c0847436f756e74657220303832343561623132323061613730383339386432363632323961343532306417001400015886ebbab8b9861d60a400000000008c7330543264f418',
  cache:
    '5452504501010976696577732f616c6c0847436f756e74657201310115505348533551795f314350314c686b4f344172336a640115656467652d486d547058306771572b6157463157651400010a6a7764416a79644a2e300210356161636465356131336438333564330115656467652d486d547058306771572b615746315765a24f80d7ac82c5d01c60a400000000008d5879533264f418',
}
