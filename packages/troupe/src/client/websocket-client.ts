import { TroupeError } from '../errors.ts'
import { GatewayClient, gatewayUrl } from './http-client.ts'
import type { Transport } from './handles.ts'
import type { TokenSource } from './identities.ts'
import { hostPlatform } from '../sockets/websocket-platform.ts'
import { SocketClient, type SocketOptions } from './socket-client.ts'
import { SocketPool } from './socket-pool.ts'

type Lifetime = Pick<SocketOptions, 'signal' | 'onStatus'>

export function userTransport(
  url: string | URL,
  token: TokenSource,
  lifetime: Lifetime = {},
): Transport {
  const socket = socketAt(new URL('live', gatewayUrl(url)), { ...lifetime, isUser: true, token })
  const refuse = (): Promise<never> =>
    Promise.reject(
      new TroupeError(
        'FORBIDDEN',
        'users cannot list or find entities; offer that through a route of your own',
      ),
    )
  return {
    call: (call) => socket.call(call),
    ids: refuse,
    page: (request, limits) => (request.kind === 'Find' ? refuse() : socket.page(request, limits)),
    subscribe: (request) => socket.subscribe(request),
  }
}

/**
 * Creates a service's transport. Requests with the `as` option use the WebSocket, because the HTTP API lacks that
 * option.
 */
export function serviceTransport(
  url: string | URL,
  token: string | undefined,
  calls: 'http' | 'websocket',
  lifetime: Lifetime = {},
): Transport {
  const gateway = new GatewayClient(url, token, lifetime.signal)
  const create = (own: Lifetime): SocketClient =>
    socketAt(new URL('socket', gatewayUrl(url)), {
      ...own,
      isUser: false,
      token,
      ids: gateway.callIds,
    })
  const socket = create(lifetime)
  const { signal } = lifetime
  // Give each extra socket its own derived signal, because Node.js warns if a signal has more than ten listeners.
  const extra = (): SocketClient =>
    create({
      signal: signal instanceof AbortSignal ? (AbortSignal.any?.([signal]) ?? signal) : signal,
    })
  const pool = new SocketPool(socket, extra, () => performance.now())
  return {
    call: async (call) =>
      await (calls === 'http' && call.options?.as === undefined ? gateway : pool).call(call),
    ids: gateway.ids,
    page: async (request, limits) =>
      await (request.kind === 'Find' || request.as === undefined
        ? gateway.page(request, limits)
        : socket.page(request, limits)),
    subscribe: (request) => socket.subscribe(request),
  }
}

function socketAt(url: URL, options: SocketOptions): SocketClient {
  const platform = {
    ...hostPlatform(
      'check the URL, that the app is running, and that a proxy passes WebSockets on',
      true,
    ),
    now: () => Date.now(),
    hold(): () => void {
      const timer = setInterval(() => {}, 2 ** 30)
      return () => clearInterval(timer)
    },
  }
  return new SocketClient([url.origin.replace(/^http/, 'ws') + url.pathname], platform, options)
}
