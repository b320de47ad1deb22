/**
 * Intercepts requests to an app's server by replacing `emit`, because an event listener cannot hide a request from
 * other listeners.
 */
import type { Server } from 'node:http'

interface Emitter {
  readonly emit: (event: string, ...args: unknown[]) => boolean
}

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

/** Looks up the prototype's `emit` on each call, because tracing agents may replace it at any time. */
export function inheritedEmit(server: Server): Emitter['emit'] {
  return (Object.getPrototypeOf(server) as Emitter).emit
}
