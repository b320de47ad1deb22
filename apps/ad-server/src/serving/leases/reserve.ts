/**
 * Decides when a node renews its reserve for one campaign. A reserve is a long lease that pays for ads while a store
 * outage prevents new leases.
 */
export class Reserve {
  /** The smallest reserve worth holding; 0 disables reserves. */
  leastMicros = 0
  /** The spend in each recent `WINDOW_MS` window, newest first. */
  #windows: number[] = [0]
  #windowStartedAt: number | undefined
  #askAgainAt = -Infinity

  spent(amountMicros: number, now: number): void {
    this.#advance(now)
    this.#windows[0] = (this.#windows[0] as number) + amountMicros
  }

  /**
   * Returns the reserve size to request, or undefined if no request is due. `isShort` means that the campaign refused
   * an ordinary lease.
   */
  wanted(
    held: { readonly leftMicros: number; readonly expiresAt: number } | undefined,
    isShort: boolean,
    now: number,
  ): number | undefined {
    if (this.leastMicros === 0 || now < this.#askAgainAt) return undefined
    const needMicros = this.#ratePerMs(now) * OUTAGE_MS
    const wantMicros = Math.ceil(Math.max(this.leastMicros, 1.5 * needMicros))
    if (held === undefined) return isShort ? undefined : wantMicros
    const isRightSize =
      held.leftMicros >= Math.max(1.1 * needMicros, this.leastMicros / 2) &&
      held.leftMicros <= 4 * wantMicros
    return isRightSize && !isShort && held.expiresAt - now > 1.1 * OUTAGE_MS
      ? undefined
      : wantMicros
  }

  /** Delays the next request, and for longer if the campaign could not grant the whole amount. */
  answered(isWhole: boolean, now: number): void {
    this.#askAgainAt = now + (isWhole ? 1_000 : 10_000)
  }

  /** Returns the spend rate over the last minute or the last few seconds, whichever is higher. */
  #ratePerMs(now: number): number {
    this.#advance(now)
    const current = this.#windows[0] ?? 0
    const previous = this.#windows[1] ?? 0
    const currentMs = now - (this.#windowStartedAt as number)
    const sum = this.#windows.reduce((all, each) => all + each)
    return Math.max(
      (current + previous) / (currentMs + WINDOW_MS),
      sum / (currentMs + WINDOWS * WINDOW_MS),
    )
  }

  #advance(now: number): void {
    const count = Math.floor((now - (this.#windowStartedAt ??= now)) / WINDOW_MS)
    if (count <= 0) return
    const empty = Array.from({ length: Math.min(count, WINDOWS + 1) }, () => 0)
    this.#windows = [...empty, ...this.#windows].slice(0, WINDOWS + 1)
    this.#windowStartedAt += count * WINDOW_MS
  }
}

/** The duration of the store outage that a reserve lease must cover. */
export const OUTAGE_MS = 300_000
const WINDOW_MS = 5_000
const WINDOWS = 12
