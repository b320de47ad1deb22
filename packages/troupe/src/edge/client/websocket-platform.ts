import { bytesToHex } from '@noble/hashes/utils.js'
import type { WebSocket as NodeWebSocket } from 'ws'
import type { EdgePlatform } from './platform.ts'

/** The platform of a browser or of Node.js. Bundlers replace `ws` with its browser stub. */
export async function hostPlatform(): Promise<EdgePlatform> {
  const host = globalThis as unknown as Partial<EventTarget> & { WebSocket?: typeof NodeWebSocket }
  const Socket = host.WebSocket ?? (await import('ws')).default
  return {
    after(delayMs, callback) {
      const timer = setTimeout(callback, delayMs)
      return () => clearTimeout(timer)
    },
    random: () => Math.random(),
    secret: () => bytesToHex(crypto.getRandomValues(new Uint8Array(16))),
    connect(url, events) {
      // Nodes never accept compression, so `ws` need not offer it.
      const socket = host.WebSocket
        ? new Socket(url)
        : new Socket(url, { perMessageDeflate: false })
      socket.binaryType = 'arraybuffer'
      socket.addEventListener('open', () => events.open())
      socket.addEventListener('message', ({ data }) =>
        events.frame(
          typeof data === 'string' ? new Uint8Array() : new Uint8Array(data as ArrayBuffer),
        ),
      )
      socket.addEventListener('close', ({ code, reason }) => events.close(code, reason))
      socket.addEventListener('error', ({ message }) =>
        events.close(
          1006,
          `${message || 'connection failed'}; check that a node runs there and that its app has the edge option`,
        ),
      )
      return {
        send: (frame) => socket.send(frame),
        // A closing handshake with an unreachable node would keep a Node.js process alive.
        close: () => (socket.terminate ? socket.terminate() : socket.close()),
      }
    },
    watchNetwork(listener) {
      const events = ['online', 'offline']
      for (const event of events) host.addEventListener?.(event, listener)
      return () => events.forEach((event) => host.removeEventListener?.(event, listener))
    },
  }
}
