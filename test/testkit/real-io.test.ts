import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import net from 'node:net'
import { text } from 'node:stream/consumers'
import tls from 'node:tls'
import { Behaviors } from '@troupe/actor'
import { World } from '@troupe/testkit/cluster'
import { checkSimulation } from '@troupe/testkit/simulator'
import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { certificateAuthority } from '../processes/support/test-certificates.ts'

const realTimeout = setTimeout
const host = '127.0.0.1'
const certificates = certificateAuthority().issue([host])

async function listen(server: net.Server) {
  const sockets: net.Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  await once(server.listen(0, host), 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return { host, port: (server.address() as net.AddressInfo).port, ca: certificates.ca }
}

const slowBody: http.RequestListener = (_, response) => {
  response.write('po')
  setTimeout(() => response.end('ng'), 50)
}
const slowReply = (socket: net.Socket) =>
  socket.on('data', () => setTimeout(() => socket.write('pong'), 50))
const bodyOf = async (request: http.ClientRequest) => text((await once(request, 'response'))[0])
async function ping(socket: net.Socket) {
  socket.write('ping')
  return String(await once(socket, 'data'))
}

const CLIENTS: Record<string, () => Promise<() => Promise<string>>> = {
  async fetch() {
    const { port } = await listen(http.createServer(slowBody))
    return async () => (await fetch(`http://${host}:${port}`)).text()
  },
  async 'a captured fetch'() {
    const { port } = await listen(http.createServer(slowBody))
    const captured = fetch
    return async () => (await captured(`http://${host}:${port}`)).text()
  },
  async 'a captured fetch on the connection of the global one'() {
    const { port } = await listen(http.createServer(slowBody))
    const [captured, url] = [fetch, `http://${host}:${port}`]
    return async () => (await (await fetch(url)).text()) && (await captured(url)).text()
  },
  async http() {
    const address = await listen(http.createServer(slowBody))
    return () => bodyOf(http.get(address))
  },
  async https() {
    const address = await listen(https.createServer(certificates, slowBody))
    return () => bodyOf(https.get(address))
  },
  async 'an upgraded socket'() {
    const server = http.createServer().on('upgrade', (_, socket: net.Socket) => {
      slowReply(socket).write('HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: ping\r\n\r\n')
    })
    const options = {
      ...(await listen(server)),
      headers: { connection: 'upgrade', upgrade: 'ping' },
    }
    return async () => ping((await once(http.get(options), 'upgrade'))[1])
  },
  async 'a new socket'() {
    const address = await listen(net.createServer(slowReply))
    let socket: net.Socket | undefined
    return async () => {
      if (!socket) await once((socket = new net.Socket().connect(address)), 'connect')
      return ping(socket)
    }
  },
  async 'a pooled TLS socket'() {
    const socket = tls.connect(await listen(tls.createServer(certificates, slowReply)))
    await once(socket, 'secureConnect')
    return () => ping(socket)
  },
}

describe.each([false, true])('real I/O in a simulation (virtualGlobals: %s)', (virtualGlobals) => {
  // With virtualGlobals, the pause of a mock behind a fetch takes virtual time.
  it.each(Object.entries(CLIENTS).filter(([name]) => !(virtualGlobals && name.includes('fetch'))))(
    'requests through %s take no virtual time',
    { tags: 'long' },
    async (name, connect) => {
      using warning = vi.spyOn(process, 'emitWarning')
      const request = await connect()
      await checkSimulation(
        name,
        { nodes: 1, seeds: 1, virtualGlobals },
        async ({ nodes: [{ system }], clock }) => {
          const now = () => (virtualGlobals ? Date.now() : clock.now)
          const replies: unknown[] = []
          const client = Behaviors.receive(async () => {
            const start = now()
            replies.push(await request(), await request(), now() - start)
            return Behaviors.same
          })
          system.systemActorOf(client, 'client').tell('start')
          await clock.advance(1)
          expect(replies).toEqual(['pong', 'pong', 0])
        },
      )
      expect(warning).not.toHaveBeenCalled()
    },
  )
})

it('a simulation reports a real connection reset at the virtual time of the request', async () => {
  const address = await listen(
    http.createServer(({ socket }) => setTimeout(() => socket.destroy(), 50)),
  )
  const world = new World(1)
  let failedAt: number | undefined
  world.after(1, () => http.get(address).on('error', () => (failedAt = world.now)))
  await world.sleep(2)
  expect(failedAt).toBe(1)
})

it('a simulation warns once about a real socket that gets no reply, and continues', async () => {
  using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const socket = net.connect(await listen(net.createServer((peer) => peer.resume())))
  await once(socket, 'connect')
  const before = Object.getOwnPropertyDescriptors(net.Socket.prototype)
  const world = new World(1, { waitMs: 10 })
  for (const at of [1, 2]) world.after(at, () => socket.write('log line'))
  await world.sleep(3)
  expect(warning).toHaveBeenCalledExactlyOnceWith(
    expect.stringContaining(`${host}:${socket.remotePort}`),
    { code: 'TROUPE_SOCKET_NOT_AWAITED' },
  )
  expect(Object.getOwnPropertyDescriptors(net.Socket.prototype)).toEqual(before)
})

it.each([
  ['never replies', 30, 1],
  ['streams without end', 30_000, 0],
])(
  'a simulation does not wait forever for a request made through a previously saved reference to fetch (the server %s)',
  async (_, waitMs, warnings) => {
    using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const { port } = await listen(
      http.createServer((_, response) => warnings > 0 || response.write('event')),
    )
    const [captured, world] = [fetch, new World(1, { waitMs })]
    for (const ms of [1, 2])
      world.after(ms, () => void captured(`http://${host}:${port}/?at=${ms}`).catch(() => {}))
    await world.sleep(10)
    expect(warning.mock.calls.filter(([text]) => String(text).startsWith('http:'))).toHaveLength(
      warnings,
    )
  },
)

it(
  'a call under testApp waits for a response that takes 7 s of real time',
  { tags: 'long' },
  async () => {
    const { port } = await listen(
      http.createServer((_, response) => void realTimeout(() => response.end('late'), 7_000)),
    )
    const note = entity('note', {
      state: {},
      methods: { summarize: async () => (await fetch(`http://${host}:${port}`)).text() },
    })
    await using t = await testApp(defineApp({ name: 'notes', entities: { note } }))

    expect(await t.client.note('1').summarize()).toBe('late')
  },
)
