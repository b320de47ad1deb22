/**
 * Slows an auction down while it rewrites prices. On the full hour, hourly prices change every view of the index. At
 * full speed those writes would delay heartbeats and lease requests on all nodes.
 *
 * New creatives and floors must not wait for that. So an auction's first pass over the pages runs at full speed, and
 * defers a page's prices if they are many. A second pass writes those, with a pause after each page.
 */
export class PagePacer {
  #pass: 'First' | 'FirstWithDeferred' | 'Second' = 'First'
  /** The pages that first passes have deferred since one with many prices was written. */
  #deferredPages = 0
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
    if (this.#pass === 'Second') this.#writtenAt = now
    // Under steady edits, no auction reaches its second pass. So first passes write prices at the same slow rate.
    if (this.#pass === 'Second' || this.#deferredPages === PAUSE_FACTOR) {
      this.#deferredPages = 0
      return 'Write'
    }
    this.#deferredPages++
    this.#pass = 'FirstWithDeferred'
    return 'Defer'
  }

  passEnded(): 'Repeat' | 'Done' {
    if (this.#pass !== 'FirstWithDeferred') return 'Done'
    this.#pass = 'Second'
    return 'Repeat'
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
