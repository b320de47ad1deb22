// The server of the `live` suite: a node with default settings, and a bare `ws` broadcast beside it.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { defineApp, entity, serveLive, start } from 'troupe'
import { Persistence } from 'troupe/persistence'
import { WebSocketServer } from 'ws'
import { z } from 'zod'
import { logger } from './accounts.ts'

const room = entity('room', {
  state: { banned: ['eve'], topic: '' },
  streams: { messages: {} as { from: string; text: string } },
  schemas: { post: [z.string()] },
  methods: {
    post: (self, text: string) => self.append('messages', { from: self.caller.id, text }),
  },
  queries: { topic: (self) => self.state.topic },
  access: {
    post: (self) => !self.state.banned.includes(self.caller.id),
    topic: (self) => !self.state.banned.includes(self.caller.id),
    messages: (self) => !self.state.banned.includes(self.caller.id),
  },
})
export const app = defineApp({
  name: 'rooms',
  entities: { room },
  authenticate: ({ token }) => ({ id: token }),
})

const node = await start(app, { store: process.argv[2]!, logger })
const server = createServer()
serveLive(node, server)
await once(server.listen(0, '127.0.0.1'), 'listening')
const bare = new WebSocketServer({ host: '127.0.0.1', port: 0 })
await once(bare, 'listening')
bare.on('connection', (socket) =>
  socket.on('message', (frame: Buffer) => {
    const text = frame.toString()
    for (const client of bare.clients) client.send(text)
  }),
)

/** Reads and writes of entities. The scheduler's polls go on with or without watchers. */
const persistence = Persistence.get(node.system) as unknown as Record<
  string,
  (...args: unknown[]) => unknown
>
let storeCalls = 0
for (const name of ['load', 'write', 'peek', 'getRows', 'rowRange', 'events']) {
  const method = persistence[name]!.bind(persistence)
  persistence[name] = (...args) => (storeCalls++, method(...args))
}

process.on('message', () => {
  globalThis.gc?.()
  process.send?.({ heapBytes: process.memoryUsage().heapUsed, storeCalls })
})
process.on('disconnect', () => void node.stop().then(() => process.exit()))
process.send?.([server, bare].map((each) => (each.address() as AddressInfo).port))
