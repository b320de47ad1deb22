import type { WebSocket as NodeWebSocket } from 'ws'
import type { SocketPlatform } from './platform.ts'

const host = globalThis as unknown as Partial<EventTarget> & {
  WebSocket?: typeof NodeWebSocket
  process?: { versions?: { node?: string } }
}

/**
 * The platform of a browser or of Node.js. Bundlers replace `ws` with its browser stub.
 *
 * With `isWeak`, neither its timers nor its open sockets keep a process alive. `hint` follows a failed connection.
 */
export async function hostPlatform(hint: string, isWeak: boolean): Promise<SocketPlatform> {
  // The WebSocket of Node.js has no `unref`.
  const usesWs =
    host.WebSocket === undefined || (isWeak && host.process?.versions?.node !== undefined)
  const Socket = usesWs ? (await import('ws')).default : (host.WebSocket as typeof NodeWebSocket)
  return {
    after(delayMs, callback) {
      const timer = setTimeout(callback, delayMs)
      if (isWeak) timer.unref?.()
      return () => clearTimeout(timer)
    },
    random: () => Math.random(),
    secret: () =>
      Array.from(crypto.getRandomValues(new Uint32Array(4)), (n) =>
        n.toString(16).padStart(8, '0'),
      ).join(''),
    connect(url, events) {
      // Nodes never accept compression, so `ws` need not offer it.
      const socket = usesWs ? new Socket(url, { perMessageDeflate: false }) : new Socket(url)
      if (usesWs && isWeak) socket.once('upgrade', (response) => response.socket.unref())
      socket.binaryType = 'arraybuffer'
      socket.addEventListener('open', () => events.open())
      socket.addEventListener('message', ({ data }) =>
        events.frame(typeof data === 'string' ? data : new Uint8Array(data as ArrayBuffer)),
      )
      socket.addEventListener('close', ({ code, reason }) => events.close(code, reason))
      socket.addEventListener('error', ({ message }) =>
        events.close(1006, `${message || 'connection failed'}; ${hint}`),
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
