/** Who may use the gateway, over HTTP or a WebSocket. */
import { timingSafeEqual } from 'node:crypto'

/** `'local'`: no token, loopback requests only, errors in full. Without a token only probes and metrics exist. */
export type Access = 'local' | { readonly token: string | undefined }

export function isLoopbackHost(host: string): boolean {
  return /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i.test(host)
}

/** Keeps the pages of other sites out, including those that use DNS rebinding. */
export function isLocalRequest(host: string | undefined, origin: string | undefined): boolean {
  return isLoopbackHost(host ?? '') && (origin === undefined || origin === `http://${host}`)
}

/** Compares as many bytes as the token has, whatever is given, so the time does not depend on a match. */
export function isSameToken(given: string | undefined, token: string): boolean {
  if (given === undefined) return false
  const [actual, expected] = [Buffer.from(given), Buffer.from(token)]
  const hasLength = actual.length === expected.length
  return timingSafeEqual(hasLength ? actual : expected, expected) && hasLength
}

export const FOREIGN_REQUEST =
  'a local cluster refuses a foreign Host or Origin; use localhost or 127.0.0.1'

/** `header` is that of `Authorization`. False if the node has no token. */
export function hasToken(header: string | undefined, token: string | undefined): boolean {
  return token !== undefined && isSameToken(/^Bearer +(.+)$/i.exec(header ?? '')?.[1], token)
}
