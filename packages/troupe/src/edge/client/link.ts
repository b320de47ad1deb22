import { decode, encode } from '@troupe/crdt/wire'
import { Connection, type Problem } from '../../sockets/connection.ts'
import { Close } from '../../sockets/platform.ts'
import { asEdgeError, EdgeError, type EdgeErrorCode } from '../errors.ts'
import { PROTOCOL_VERSION, type ToClient, toClient, type ToNode, toNode } from '../protocol.ts'
import type { EdgePlatform } from './platform.ts'

export interface LinkOptions {
  readonly urls: readonly string[]
  token(): string | undefined | Promise<string | undefined>
}

export interface LinkEvents {
  receive(message: ToClient): void
  /** Reports a lost connection. `error` is undefined after a stop or network change. */
  lost(error: EdgeError | undefined): void
}

export class Link extends Connection<EdgeError> {
  constructor(options: LinkOptions, platform: EdgePlatform, events: LinkEvents) {
    super(options.urls, platform, {
      ping: encode(toNode, { type: 'Ping' }),
      backoffMsMax: 15_000,
      hello: async () =>
        encode(toNode, { type: 'Hello', version: PROTOCOL_VERSION, token: await options.token() }),
      receive: (frame) =>
        events.receive(decode(toClient, typeof frame === 'string' ? new Uint8Array() : frame)),
      failure,
      lost: (error) => events.lost(error),
    })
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
