/**
 * Slows an auction down while it rewrites prices. On the full hour, hourly prices change every view of the index. At
 * full speed those writes would delay heartbeats and lease requests on all nodes.
 */
export class PagePacer {
  /** When the last page was written, if it needs a pause. */
  #writtenAt: number | undefined

  get needsPause(): boolean {
    return this.#writtenAt !== undefined
  }

  written(repricedViews: number, now: number): void {
    this.#writtenAt = repricedViews >= VIEWS_MIN ? now : undefined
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
