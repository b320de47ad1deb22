import { decode, encode } from '@troupe/crdt/wire'
import { asEdgeError, EdgeError, type EdgeErrorCode } from '../errors.ts'
import {
  Close,
  PROTOCOL_VERSION,
  type ToClient,
  toClient,
  type ToNode,
  toNode,
} from '../protocol.ts'
import type { EdgePlatform, EdgeSocket } from './platform.ts'

export interface LinkOptions {
  readonly urls: readonly string[]
  token(): string | undefined | Promise<string | undefined>
}

export interface LinkEvents {
  receive(message: ToClient): void
  /** Without an error: the link was stopped, or the device's network changed. */
  lost(error: EdgeError | undefined): void
}

/** Keeps one connection to any node: handshake, heartbeat, and reconnection with jittered backoff. */
export class Link {
  readonly #options: LinkOptions
  readonly #platform: EdgePlatform
  readonly #events: LinkEvents
  #socket: EdgeSocket | undefined
  #turn: number
  #failures = 0
  #isAlive = false
  #cancelTimer: (() => void) | undefined
  #unwatch: (() => void) | undefined

  constructor(options: LinkOptions, platform: EdgePlatform, events: LinkEvents) {
    this.#options = options
    this.#platform = platform
    this.#events = events
    this.#turn = Math.floor(platform.random() * options.urls.length)
  }

  get #url(): string {
    return this.#options.urls[this.#turn % this.#options.urls.length] as string
  }

  start(): void {
    this.#unwatch ??= this.#platform.watchNetwork?.(() => {
      this.#hangUp()
      this.start()
      this.#events.lost(undefined)
    })
    if (this.#socket !== undefined) return
    this.resetBackoff()
    this.#dial()
  }

  stop(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
    this.#hangUp()
    this.#events.lost(undefined)
  }

  send(message: ToNode): void {
    this.#socket?.send(encode(toNode, message))
  }

  /** A handshake alone does not reset it: a node may accept connections and fail every request. */
  resetBackoff(): void {
    this.#failures = 0
  }

  /** Drops the connection and tries the next address after a pause. */
  fail(error: EdgeError): void {
    this.#hangUp()
    this.#turn++
    const limitMs = Math.min(BACKOFF_MAX_MS, BACKOFF_MIN_MS * 2 ** this.#failures++)
    this.#after((limitMs * (1 + this.#platform.random())) / 2, () => this.#dial())
    this.#events.lost(error)
  }

  #dial(): void {
    const url = this.#url
    let socket: EdgeSocket | undefined
    const fail = (cause: unknown, code: EdgeErrorCode, context: string): void => {
      if (this.#socket === socket) this.fail(asEdgeError(cause, code, context))
    }
    const greet = async (): Promise<void> => {
      const token = await this.#options.token()
      if (this.#socket === socket) this.send({ type: 'Hello', version: PROTOCOL_VERSION, token })
    }
    this.#isAlive = false
    this.#after(HEARTBEAT_MS, () => this.#beat())
    try {
      socket = this.#socket = this.#platform.connect(url, {
        open: () =>
          void greet().catch((cause) => fail(cause, 'UNAUTHORIZED', 'cannot get a token')),
        frame: (bytes) => {
          if (this.#socket !== socket) return
          this.#isAlive = true
          try {
            this.#events.receive(decode(toClient, bytes))
          } catch (cause) {
            fail(cause, 'PROTOCOL_ERROR', `invalid frame from ${url}`)
          }
        },
        close: (code, reason) =>
          fail(reason || `closed with code ${code}`, CODES[code] ?? 'UNREACHABLE', url),
      })
    } catch (cause) {
      fail(cause, 'INVALID_SETTING', `cannot connect to ${url}`)
    }
  }

  #beat(): void {
    if (!this.#isAlive)
      return this.fail(
        new EdgeError('UNREACHABLE', `${this.#url} did not reply within ${HEARTBEAT_MS} ms`),
      )
    this.#isAlive = false
    this.resetBackoff()
    this.send({ type: 'Ping' })
    this.#after(HEARTBEAT_MS, () => this.#beat())
  }

  #after(delayMs: number, callback: () => void): void {
    this.#cancelTimer?.()
    this.#cancelTimer = this.#platform.after(delayMs, callback)
  }

  #hangUp(): void {
    const socket = this.#socket
    this.#socket = undefined
    this.#cancelTimer?.()
    socket?.close()
  }
}

const CODES: Readonly<Record<number, EdgeErrorCode>> = {
  [Close.unauthorized]: 'UNAUTHORIZED',
  [Close.malformed]: 'PROTOCOL_ERROR',
  [Close.overLimit]: 'PROTOCOL_ERROR',
  [Close.tooLarge]: 'PROTOCOL_ERROR',
}
const HEARTBEAT_MS = 15_000
const BACKOFF_MIN_MS = 200
const BACKOFF_MAX_MS = 15_000
