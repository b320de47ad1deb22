import type { ClientSocket, Frame, SocketPlatform } from './platform.ts'

/**
 * Why a connection ended: a WebSocket close code; a failure to connect, get a token or handle a frame; or a heartbeat
 * timeout.
 */
export type Problem = 'Dial' | 'Token' | 'Frame' | 'Silence' | number

export interface Dialect<Failure> {
  readonly ping: Frame
  readonly backoffMsMax: number
  hello(): Promise<Frame>
  receive(frame: Frame): void
  failure(problem: Problem, cause: unknown, url: string): Failure
  /** Reports a lost connection. `failure` is undefined after `stop` or `restart`. */
  lost(failure: Failure | undefined): void
}

/** Keeps one connection to any node: handshake, heartbeat, and reconnection with jittered backoff. */
export class Connection<Failure> {
  readonly #urls: readonly string[]
  readonly #platform: SocketPlatform
  readonly #dialect: Dialect<Failure>
  #socket: ClientSocket | undefined
  #turn: number
  #failures = 0
  #isAlive = false
  #cancelTimer: (() => void) | undefined
  #unwatch: (() => void) | undefined

  constructor(urls: readonly string[], platform: SocketPlatform, dialect: Dialect<Failure>) {
    this.#urls = urls
    this.#platform = platform
    this.#dialect = dialect
    this.#turn = Math.floor(platform.random() * urls.length)
  }

  get #url(): string {
    return this.#urls[this.#turn % this.#urls.length] as string
  }

  start(): void {
    this.#unwatch ??= this.#platform.watchNetwork?.(() => this.restart())
    if (this.#socket !== undefined) return
    this.resetBackoff()
    this.#dial()
  }

  /** Replaces the connection at once. Reports the loss last, so that its handler can still call `stop`. */
  restart(): void {
    this.#hangUp()
    this.start()
    this.#dialect.lost(undefined)
  }

  stop(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
    this.#hangUp()
    this.#dialect.lost(undefined)
  }

  sendFrame(frame: Frame): void {
    this.#socket?.send(frame)
  }

  /** Sends the token. Called after connecting, and whenever the node requests a new token. */
  greet(): void {
    const socket = this.#socket
    this.#dialect.hello().then(
      (frame) => this.#socket === socket && this.sendFrame(frame),
      (cause: unknown) => this.#socket === socket && this.lackToken(cause),
    )
  }

  /** Ends the current attempt or connection, if there is one, because the token function failed. */
  lackToken(cause: unknown): void {
    if (this.#socket !== undefined) this.fail(this.#dialect.failure('Token', cause, this.#url))
  }

  /**
   * Resets the reconnect delay. A handshake alone does not justify a reset, because a node may accept connections yet
   * fail every request.
   */
  resetBackoff(): void {
    this.#failures = 0
  }

  fail(failure: Failure): void {
    this.#hangUp()
    this.#turn++
    const limitMs = Math.min(this.#dialect.backoffMsMax, BACKOFF_MIN_MS * 2 ** this.#failures++)
    this.#after((limitMs * (1 + this.#platform.random())) / 2, () => this.#dial())
    this.#dialect.lost(failure)
  }

  #dial(): void {
    const url = this.#url
    let socket: ClientSocket | undefined
    const fail = (problem: Problem, cause: unknown): void => {
      if (this.#socket === socket) this.fail(this.#dialect.failure(problem, cause, url))
    }
    this.#isAlive = false
    this.#after(HEARTBEAT_MS, () => this.#beat())
    try {
      socket = this.#socket = this.#platform.connect(url, {
        open: () => this.#socket === socket && this.greet(),
        frame: (frame) => {
          if (this.#socket !== socket) return
          this.#isAlive = true
          try {
            this.#dialect.receive(frame)
          } catch (cause) {
            fail('Frame', cause)
          }
        },
        close: (code, reason) => fail(code, reason || `closed with code ${code}`),
      })
    } catch (cause) {
      fail('Dial', cause)
    }
  }

  #beat(): void {
    if (!this.#isAlive)
      return this.fail(
        this.#dialect.failure('Silence', `did not reply within ${HEARTBEAT_MS} ms`, this.#url),
      )
    this.#isAlive = false
    this.resetBackoff()
    this.sendFrame(this.#dialect.ping)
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

const HEARTBEAT_MS = 15_000
const BACKOFF_MIN_MS = 200
