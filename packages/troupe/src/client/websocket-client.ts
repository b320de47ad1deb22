/** The transports of `connect`, on the platform of a browser or of Node.js. */
import type { SubscribeRequest, Subscription } from './live-client.ts'
import { TroupeError } from '../errors.ts'
import { GatewayClient, gatewayUrl } from './http-client.ts'
import type { Transport } from './handles.ts'
import { hostPlatform } from '../sockets/websocket-platform.ts'
import { type Credentials, SocketClient } from './socket-client.ts'

export function userTransport(
  url: string | URL,
  userToken: string | (() => string | Promise<string>),
): Transport {
  const token = async (): Promise<string> => {
    const given: unknown = typeof userToken === 'function' ? await userToken() : userToken
    // The node refuses an empty one with UNAUTHENTICATED.
    return typeof given === 'string' ? given : ''
  }
  const socket = lazySocket(new URL('live', gatewayUrl(url)), { isUser: true, token })
  const refuse = (): Promise<never> =>
    Promise.reject(
      new TroupeError(
        'FORBIDDEN',
        'users cannot list or find entities; offer that through a route of your own',
      ),
    )
  return {
    call: async (call) => (await socket()).call(call),
    ids: refuse,
    page: async (request) => (request.kind === 'Find' ? refuse() : (await socket()).page(request)),
    subscribe: (request) => subscribeLater(socket(), request),
  }
}

/** Only the socket carries `as`. */
export function serviceTransport(
  url: string | URL,
  token: string | undefined,
  calls: 'http' | 'websocket',
): Transport {
  const gateway = new GatewayClient(url, token)
  const socket = lazySocket(new URL('socket', gatewayUrl(url)), {
    isUser: false,
    token: () => token || undefined,
  })
  return {
    call: async (call) =>
      (calls === 'http' && call.options?.as === undefined ? gateway : await socket()).call(call),
    ids: gateway.ids,
    page: async (request) =>
      request.kind === 'Find' || request.as === undefined
        ? gateway.page(request)
        : (await socket()).page(request),
    subscribe: (request) => subscribeLater(socket(), request),
  }
}

/** A program that never uses the socket does not load `ws`. */
function lazySocket(url: URL, credentials: Credentials): () => Promise<SocketClient> {
  const create = async (): Promise<SocketClient> => {
    const platform = await hostPlatform(
      'check the URL, that the app is running, and that a proxy passes WebSockets on',
      true,
    )
    const hold = (): (() => void) => {
      const timer = setInterval(() => {}, 2 ** 30)
      return () => clearInterval(timer)
    }
    const href = url.origin.replace(/^http/, 'ws') + url.pathname
    return new SocketClient([href], { ...platform, now: () => Date.now(), hold }, credentials)
  }
  let client: Promise<SocketClient> | undefined
  return () => (client ??= create())
}

function subscribeLater(client: Promise<SocketClient>, request: SubscribeRequest): Subscription {
  const subscription = client.then((each) => each.subscribe(request))
  return {
    next: async () => (await subscription).next(),
    close: () =>
      void subscription.then(
        (each) => each.close(),
        () => {},
      ),
  }
}
