import { TOKEN_TIMEOUT_MS, TokenPace } from '../../sockets/token-pace.ts'
import type { EdgePlatform } from './platform.ts'

export type TokenFunction = () => string | undefined | Promise<string | undefined>

/** The token of one connection. */
interface Greeting {
  token?: string | undefined
  /** Whether a call of the token function is pending. */
  isFetching: boolean
}

/**
 * Reports when the token function no longer returns the connection's token, because the user may have changed. A
 * function that fails or hangs counts too: some throw after a sign-out.
 */
export class TokenWatch {
  readonly #source: TokenFunction
  readonly #platform: EdgePlatform
  readonly #changed: () => void
  readonly #pace = new TokenPace(BACKOFF_SECONDS_MAX)
  #greeting: Greeting | undefined
  #cancelTimer: (() => void) | undefined

  constructor(source: TokenFunction, platform: EdgePlatform, changed: () => void) {
    this.#source = source
    this.#platform = platform
    this.#changed = changed
  }

  /** Fetches the token for a new connection, and watches it until `stop`. */
  async start(): Promise<string | undefined> {
    this.stop()
    const greeting: Greeting = (this.#greeting = { isFetching: true })
    greeting.token = await this.#source()
    if (this.#greeting === greeting) this.#checkLater(greeting)
    return greeting.token
  }

  stop(): void {
    this.#greeting = undefined
    this.#cancelTimer?.()
  }

  /** Checks the token ahead of time, unless the function is slow or returns a new one each time. */
  checkEarly(): void {
    if (this.#greeting?.isFetching === false && this.#pace.isCheap) void this.#check(this.#greeting)
  }

  #checkLater(greeting: Greeting): void {
    greeting.isFetching = false
    this.#after(1_000 * this.#pace.seconds, () => void this.#check(greeting))
  }

  async #check(greeting: Greeting): Promise<void> {
    const began = this.#platform.elapsed()
    greeting.isFetching = true
    this.#after(TOKEN_TIMEOUT_MS, this.#changed)
    let isChanged = true
    let isSynchronous = false
    try {
      const token = this.#source()
      isSynchronous = typeof token !== 'object'
      isChanged = (await token) !== greeting.token
    } catch {
      // The next connection calls the function again, and reports its error.
    }
    if (this.#greeting !== greeting) return
    this.#pace.record(isChanged, isSynchronous ? 0 : this.#platform.elapsed() - began)
    if (isChanged) this.#changed()
    else this.#checkLater(greeting)
  }

  #after(delayMs: number, callback: () => void): void {
    this.#cancelTimer?.()
    this.#cancelTimer = this.#platform.after(delayMs, callback)
  }
}

/** Higher than for `connect`, because each new token costs a connection and a majority read of each key. */
const BACKOFF_SECONDS_MAX = 120
