// An app with every kind of endpoint. Run as a program, it embeds a node in servers of its own, and prints their ports.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { defineApp, entity, serveEdge, serveGateway, serveLive, start } from 'troupe'
import { startManagement } from 'troupe/cluster'
import { memoryStore } from 'troupe/persistence'
import { PNCounterKey } from 'troupe/replicator'
import { WebSocketServer } from 'ws'

const room = entity('room', {
  state: { posts: 0 },
  access: { post: () => true },
  methods: { post: (self) => ++self.state.posts },
})

function echo(request, response) {
  // The proxy of `troupe dev` keeps idle connections until the node closes them, and no flag shortens that.
  request.socket.server.keepAliveTimeout = 2_000
  if (request.url === '/trailers' && request.httpVersion === '1.1' && request.method !== 'HEAD')
    response.setHeader('trailer', 'digest').addTrailers({ digest: 'x' })
  request.on('error', () => response.destroy()).pipe(response)
}

/** Ends the connection after a second, because only the app can decide how long its own WebSockets live. */
function chat(socket) {
  socket.on('message', (data) => socket.send(data))
  setTimeout(() => socket.terminate(), 1_000)
}

const app = defineApp({
  name: 'odd',
  entities: { room },
  authenticate: ({ token }) => ({ id: token }),
  edge: { read: [PNCounterKey.create('vues/é')], authorize: () => true },
  http(_node, server) {
    const sockets = new WebSocketServer({ noServer: true })
    server.on('upgrade', (request, socket, head) => {
      if (request.url === '/chat') sockets.handleUpgrade(request, socket, head, chat)
    })
    return echo
  },
})
export default app

if (process.argv[2] === 'embedded') {
  const cluster = { host: '127.0.0.1', port: 0, acceptablePauseMs: 30_000 }
  const node = await start(app, { store: memoryStore(), cluster })
  const ports = {}
  for (const kind of ['plain', 'shared', 'exclusive']) {
    const server = createServer({ requestTimeout: 60_000 }, echo)
    if (kind !== 'plain')
      new WebSocketServer({ server, path: '/chat' }).on('connection', (socket) =>
        chat(socket.on('error', () => {})),
      )
    serveGateway(node, server, { token: process.env.TROUPE_TOKEN, exclusive: kind === 'exclusive' })
    serveLive(node, server)
    serveEdge(node, server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    ports[kind] = server.address().port
  }
  const { address } = await startManagement(node.cluster, { port: 0 })
  console.log(JSON.stringify({ ports: { ...ports, management: Number(address.split(':')[1]) } }))
}
