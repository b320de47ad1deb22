// A TCP proxy on loopback that holds each request for a millisecond, like the round trip to another zone.
import { connect, createServer } from 'node:net'

const [port, target] = process.argv.slice(2).map(Number)
const pause = new Int32Array(new SharedArrayBuffer(4))
createServer({ noDelay: true }, (client) => {
  const server = connect({ host: '127.0.0.1', port: target, noDelay: true })
  client.on('data', (chunk) => {
    // A timer is only accurate to a millisecond. Blocking is exact, and suits one request at a time.
    Atomics.wait(pause, 0, 0, 1)
    server.write(chunk)
  })
  server.pipe(client)
  client.on('error', () => {}).on('close', () => server.destroy())
  server.on('error', () => client.destroy())
}).listen(port, '127.0.0.1', () => console.log('the delay proxy listens'))
