import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { Link, Listener } from '@troupe/actor'
import { afterEach, describe, expect, it } from 'vitest'
import { webSocketNetwork } from './websocket-network.ts'

const network = webSocketNetwork()
const closing: (() => unknown)[] = []
afterEach(async () => {
  for (const close of closing.splice(0)) await close()
})

/** Says back whatever it hears. */
async function echo(): Promise<Listener> {
  const listener = await network.listen('127.0.0.1', 0, (link) =>
    link.attach({ ...deaf, onFrame: (frame) => link.send(frame) }),
  )
  closing.push(() => listener.close())
  return listener
}
const deaf = { onOpen: () => {}, onFrame: () => {}, onDrain: () => {}, onClose: () => {} }

/** Somebody at a port of his own. */
async function somebody(onConnection: (socket: Socket) => void): Promise<number> {
  const sockets = new Set<Socket>()
  const server: Server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => {})
    onConnection(socket)
  })
  closing.push(() => {
    for (const each of sockets) each.destroy()
    server.close()
  })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)))
  return (server.address() as AddressInfo).port
}

/** Passes on what is said, and keeps what the dialler has said. */
async function between(port: number, refuses: RegExp) {
  let said = ''
  const own = await somebody((near) => {
    const far = connect(port, '127.0.0.1')
    far.on('error', () => {})
    near.on('data', (bytes: Buffer) => {
      said += bytes.toString('latin1')
      if (refuses.test(bytes.toString('latin1'))) near.end('HTTP/1.1 403 Forbidden\r\n\r\n')
      else far.write(bytes)
    })
    far.pipe(near)
    near.on('close', () => far.destroy())
  })
  return { port: own, said: () => said }
}

/** The answer to a frame over a new link, or why there is none. */
function ask(port: number, text: string): Promise<string> {
  return new Promise((resolve) => {
    const link: Link = network.connect('127.0.0.1', port, {
      ...deaf,
      onOpen: () => link.send(Buffer.from(text)),
      onFrame: (frame) => {
        resolve(Buffer.from(frame).toString())
        link.close(1000, 'over')
      },
      onClose: resolve,
    })
  })
}

describe('a link over WebSockets', () => {
  it('works through a proxy that rejects nonstandard Upgrade headers, and masks its frames', async () => {
    const { port } = await echo()
    const way = await between(port, /Upgrade: PTTH/i)

    expect(await ask(way.port, 'what is said')).toBe('what is said')
    expect(way.said()).not.toMatch(/what is said|PTTH/)
  })

  it.each(['', 'hello\r\n\r\n', 'HTTP/1.1 502 Bad Gateway\r\n\r\n'])(
    'closes with a reason when the server replies %j',
    async (reply) => {
      const port = await somebody((socket) => socket.once('data', () => socket.end(reply)))

      expect(await ask(port, 'never heard')).toMatch(/hang up|Parse Error|502/)
    },
  )

  it('closes with a reason when the address is not a valid URL', async () => {
    expect(
      await new Promise((onClose) => network.connect(':::', 1, { ...deaf, onClose })),
    ).toContain('Invalid URL')
  })

  it('closes when its handler throws', async () => {
    const onFrame = () => {
      throw new Error('bug')
    }
    const listener = await network.listen('127.0.0.1', 0, (link) =>
      link.attach({ ...deaf, onFrame }),
    )
    closing.push(() => listener.close())

    expect(await ask(listener.port, 'hello')).toBe('internal error: bug')
  })

  it('reports the close reason once and closes its socket if it is closed while waiting for the upgrade', async () => {
    const reasons: string[] = []
    let isHeard = (): void => {}
    const heard = new Promise<void>((resolve) => (isHeard = resolve))
    let isClosed = (): void => {}
    const closed = new Promise<void>((resolve) => (isClosed = resolve))
    const port = await somebody((socket) => {
      socket.on('close', isClosed)
      socket.once('data', () => isHeard())
    })
    const link = network.connect('127.0.0.1', port, {
      ...deaf,
      onClose: (reason) => reasons.push(reason),
    })
    await heard
    // The dialler reads in the next turn of the event loop.
    for (let turn = 0; turn < 3; turn++) await new Promise((go) => setImmediate(go))
    link.close(1000, 'no longer wanted')
    await closed

    expect(reasons).toEqual(['no longer wanted'])
  })
})
