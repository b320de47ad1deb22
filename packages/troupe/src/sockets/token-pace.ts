/**
 * Decides how often a client calls its token function to notice a change of user: each second, unless that would load a
 * server.
 */
export class TokenPace {
  readonly #backoffSecondsMax: number
  /** Doubles while the token keeps changing, because a node has to check each new one. */
  #backoffSeconds = 1
  /** The number of slow calls in a row. One alone may be the refresh of a cached token, or a busy page. */
  #slowCalls = 0
  #lastMs = 0

  constructor(backoffSecondsMax: number) {
    this.#backoffSecondsMax = backoffSecondsMax
  }

  /** The time from one call to the next. */
  get seconds(): number {
    return Math.max(this.#backoffSeconds, this.#slowCalls > 1 ? SLOW_SECONDS : 1)
  }

  /** Whether the last call returned the known token at once, so that extra calls are harmless. */
  get isCheap(): boolean {
    return this.#backoffSeconds === 1 && this.#lastMs < INSTANT_MS
  }

  record(isChanged: boolean, durationMs: number): void {
    this.#backoffSeconds = isChanged
      ? Math.min(2 * this.#backoffSeconds, this.#backoffSecondsMax)
      : 1
    this.#lastMs = durationMs
    this.#slowCalls = durationMs > PROMPT_MS ? this.#slowCalls + 1 : 0
  }
}

/** How long a client waits for its token function. */
export const TOKEN_TIMEOUT_MS = 15_000
/** A token function that takes longer has probably asked a server. */
const PROMPT_MS = 5
/** Even a server on the same machine takes longer. */
const INSTANT_MS = 0.2
const SLOW_SECONDS = 30
