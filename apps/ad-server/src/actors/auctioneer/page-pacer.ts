/**
 * Slows an auction down while it rewrites prices. On the full hour, hourly prices change every view of the index. At
 * full speed those writes would delay heartbeats and lease requests on all nodes.
 *
 * New creatives and floors must not wait for that. So an auction's first pass over the pages runs at full speed, and
 * defers a page's prices if they are many. A second pass writes those, with a pause after each page.
 */
export class PagePacer {
  #pass: 'First' | 'FirstWithDeferred' | 'Second' = 'First'
  /** Since when prices have been deferred, by this auction or those that it has replaced. */
  #deferredAt: number | undefined
  /** When the last page was written, if it needs a pause. */
  #writtenAt: number | undefined

  get needsPause(): boolean {
    return this.#writtenAt !== undefined
  }

  auctionStarted(): void {
    this.#pass = 'First'
  }

  /** Decides about a page in which this many views change only their price. */
  pageReached(repricedViews: number, now: number): 'Write' | 'Defer' {
    if (repricedViews < VIEWS_MIN) return 'Write'
    this.#deferredAt ??= now
    // If each auction is replaced before its second pass, the first passes have to write the prices in the end.
    if (this.#pass === 'Second' || now - this.#deferredAt >= DEFER_MS_MAX) {
      this.#writtenAt = now
      return 'Write'
    }
    this.#pass = 'FirstWithDeferred'
    return 'Defer'
  }

  passEnded(): 'Repeat' | 'Done' {
    if (this.#pass === 'FirstWithDeferred') {
      this.#pass = 'Second'
      return 'Repeat'
    }
    this.#deferredAt = undefined
    return 'Done'
  }

  /** Call it from the first timer after a page. The later that timer is, the busier is the node, and the longer the pause. */
  takePauseMs(now: number): number {
    const tookMs = now - (this.#writtenAt ?? now)
    this.#writtenAt = undefined
    return Math.min(PAUSE_FACTOR * tookMs, PAUSE_MS_MAX)
  }
}

const VIEWS_MIN = 20
const PAUSE_FACTOR = 10
const PAUSE_MS_MAX = 2_000
const DEFER_MS_MAX = 300_000
