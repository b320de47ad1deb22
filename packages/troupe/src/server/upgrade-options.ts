// A separate file keeps the public declarations from using names of `ws`, which ships no types.

// In a project that has `@types/ws`, this import also loads the types of Node.js. Programs written for release 0.9.0 may
// rely on that. Unlike a named import, it compiles without `@types/ws`.
import 'ws'

/** Options of `serveLive`, `serveEdge` and `serveGateway`. */
export interface UpgradeOptions {
  /**
   * Hides Troupe's WebSockets from this server's `upgrade` listeners. Set it if a listener refuses unknown paths, as
   * `@fastify/websocket` does. Default false.
   */
  readonly exclusive?: boolean | undefined
}
