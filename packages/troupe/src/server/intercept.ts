/** Takes requests from a server of the app. A listener could not keep them from the other listeners. */
import type { Server } from 'node:http'

interface Emitter {
  readonly emit: (event: string, ...args: unknown[]) => boolean
}

/** The server's listeners get only the events for which `handle` returns false. */
export function intercept<Args extends unknown[]>(
  server: Server,
  name: 'request' | 'upgrade',
  handle: (...args: Args) => boolean,
): void {
  const own = Object.hasOwn(server, 'emit') ? (server as Emitter).emit : undefined
  server.emit = (event: string, ...args: unknown[]): boolean =>
    (event === name && handle(...(args as Args))) ||
    (own ?? inheritedEmit(server)).call(server, event, ...args)
}

/** Tracing agents replace this method, and continue the caller's trace in it. */
export function inheritedEmit(server: Server): Emitter['emit'] {
  return (Object.getPrototypeOf(server) as Emitter).emit
}
