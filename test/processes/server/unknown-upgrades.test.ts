import { once } from 'node:events'
import { get, Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { defineApp, serveLive, start } from 'troupe'
import type { Logger } from 'troupe/actor'
import { memoryStore } from 'troupe/persistence'
import { expect, it, onTestFinished } from 'vitest'

const logger: Logger = {
  trace() {},
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => logger,
}

it("serveLive passes an unknown HTTP upgrade request to the app's upgrade listener, or to the routes if there is no listener", async () => {
  const app = defineApp({ name: 'shop', entities: {}, authenticate: () => ({ id: 'ann' }) })
  const cluster = { host: '127.0.0.1', port: 0 }
  const node = await start(app, { store: memoryStore(), cluster, logger })
  const server = new Server(({ headers }, reply) => reply.end(`route ${headers.upgrade}`))
  onTestFinished(async () => {
    await node.stop()
    server.close().closeAllConnections()
  })
  serveLive(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const offer = async (upgrade: string): Promise<string> => {
    const { port } = server.address() as AddressInfo
    const headers = { connection: 'upgrade', upgrade }
    const [reply] = await once(get({ host: '127.0.0.1', port, headers, agent: false }), 'response')
    return text(reply)
  }

  const seen = [await offer('tunnel')]
  server.once('upgrade', (_, socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\nlistener'))
  for (const upgrade of ['h2c', 'tunnel', 'tunnel']) seen.push(await offer(upgrade))

  expect(seen).toEqual(['route undefined', 'route undefined', 'listener', 'route undefined'])
})
