// A separate file keeps the public declarations from using names of `ws`, which ships no types.

/** Options of `serveLive`, `serveEdge` and `serveGateway`. */
export interface UpgradeOptions {
  /**
   * Hides Troupe's WebSockets from this server's `upgrade` listeners. Set it if a listener refuses unknown paths, as
   * `@fastify/websocket` does. Default false.
   */
  readonly exclusive?: boolean | undefined
}
