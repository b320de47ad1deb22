import { decode, encode } from '@troupe/crdt/wire'
import { Connection, type Problem } from '../../sockets/connection.ts'
import { Close } from '../../sockets/platform.ts'
import { asEdgeError, EdgeError, type EdgeErrorCode } from '../errors.ts'
import { PROTOCOL_VERSION, type ToClient, toClient, type ToNode, toNode } from '../protocol.ts'
import type { EdgePlatform } from './platform.ts'
import { type TokenFunction, TokenWatch } from './token-watch.ts'

export interface LinkOptions {
  readonly urls: readonly string[]
  readonly token: string | TokenFunction | undefined
}

export interface LinkEvents {
  receive(message: ToClient): void
  /** Reports a lost connection. `error` is undefined after a stop, or a change of network or token. */
  lost(error: EdgeError | undefined): void
}

export class Link extends Connection<EdgeError> {
  readonly #watch: TokenWatch | undefined

  constructor({ urls, token }: LinkOptions, platform: EdgePlatform, events: LinkEvents) {
    super(urls, platform, {
      ping: encode(toNode, { type: 'Ping' }),
      backoffMsMax: 15_000,
      hello: async () =>
        encode(toNode, {
          type: 'Hello',
          version: PROTOCOL_VERSION,
          token: typeof token === 'function' ? await this.#watch?.start() : token,
        }),
      receive: (frame) =>
        events.receive(decode(toClient, typeof frame === 'string' ? new Uint8Array() : frame)),
      failure,
      lost: (error) => {
        // Keep watching a refused token, so that a sign-in need not wait for the backoff.
        if (error?.code !== 'UNAUTHORIZED') this.#watch?.stop()
        events.lost(error)
      },
    })
    if (typeof token === 'function')
      this.#watch = new TokenWatch(token, platform, () => this.restart())
  }

  /** Connects again if the token has changed, so that a new user's first request is not made as the previous user. */
  checkToken(): void {
    this.#watch?.checkEarly()
  }

  send(message: ToNode): void {
    this.sendFrame(encode(toNode, message))
  }
}

function failure(problem: Problem, cause: unknown, url: string): EdgeError {
  if (problem === 'Dial') return asEdgeError(cause, 'INVALID_SETTING', `cannot connect to ${url}`)
  if (problem === 'Token') return asEdgeError(cause, 'UNAUTHORIZED', 'cannot get a token')
  if (problem === 'Frame') return asEdgeError(cause, 'PROTOCOL_ERROR', `invalid frame from ${url}`)
  if (problem === 'Silence') return new EdgeError('UNREACHABLE', `${url} ${String(cause)}`)
  return asEdgeError(cause, CODES[problem] ?? 'UNREACHABLE', url)
}

const CODES: Readonly<Record<number, EdgeErrorCode>> = {
  [Close.unauthorized]: 'UNAUTHORIZED',
  [Close.malformed]: 'PROTOCOL_ERROR',
  [Close.overLimit]: 'PROTOCOL_ERROR',
  [Close.tooLarge]: 'PROTOCOL_ERROR',
}
