/** An app with WebSocket routes of its own beside `edge`, on the library that LIBRARY names. */
import assert from 'node:assert'
import websocket from '@fastify/websocket'
import fastify from 'fastify'
import { defineApp, entity } from 'troupe'
import { type WebSocket, WebSocketServer } from 'ws'

const counter = entity('counter', { state: { n: 0 }, methods: { add: (self) => ++self.state.n } })

export default defineApp({
  name: 'sockets',
  entities: { counter },
  edge: { read: [], authorize: () => true },
  async http(node, server) {
    const library = process.env['LIBRARY']
    const serve = (socket: WebSocket) => {
      const received: string[] = []
      socket.on('close', () => console.log(`closed after ${received.join()}.`))
      socket.on('ping', () => assert.fail('thrown by a ping handler'))
      socket.on('message', (data: Buffer) => {
        received.push(String(data))
        if (String(data) === 'strict')
          socket.on('error', () => assert.fail('thrown by an error handler'))
        if (String(data) === 'replay') {
          // As an app does with the messages that it has held back during a login.
          setImmediate(() => {
            assert.throws(() => socket.emit('message', Buffer.from('throw')))
            socket.send('caught')
          })
          return
        }
        if (String(data) === 'throw') throw new Error('thrown by a message handler')
        void node.client
          .counter(String(data))
          .add()
          .then((n) => socket.send(`${library} ${n}`))
      })
    }
    if (library === 'fastify') {
      const app = fastify()
      await app.register(websocket, { options: { server } })
      await app.get('/count', { websocket: true }, serve).ready()
      return (request, response) => app.routing(request, response)
    }
    const sockets = new WebSocketServer({ noServer: true, perMessageDeflate: true })
    server?.on('upgrade', (request, socket, head) => {
      if (request.url === '/throw') throw new Error('thrown by an upgrade handler')
      if (request.url === '/count') sockets.handleUpgrade(request, socket, head, serve)
    })
    return (_request, response) => response.writeHead(404).end()
  },
})
