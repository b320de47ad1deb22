import { type HistogramSnapshot, LatencyHistogram } from '../../latency-histogram.ts'

/** The load generator's results. Each ad request ends as served, no content, failed, or unanswered. */
export interface LoadFigures {
  /** Ad requests sent, one per page view. */
  readonly requests: number
  readonly served: number
  readonly ads: number
  readonly noContent: Readonly<Record<string, number>>
  /** Failed requests and beacons, by reason. */
  readonly httpErrors: Readonly<Record<string, number>>
  /** Retries after connection errors, by reason. */
  readonly retries: Readonly<Record<string, number>>
  readonly impressions: number
  readonly clicks: number
  /** Page views never sent, because the load generator was late or had too many in flight. */
  readonly skipped: number
  /** Requests and beacons without a response when the run ended. */
  readonly unanswered: number
  /** The latencies of ad requests that got status 200 or 204, including retries. */
  readonly httpMs: HistogramSnapshot
}

export class LoadTally {
  readonly #httpMs = new LatencyHistogram()
  readonly #noContent = new Counts()
  readonly #httpErrors = new Counts()
  readonly #retries = new Counts()
  #requests = 0
  #served = 0
  #ads = 0
  #impressions = 0
  #clicks = 0
  #skipped = 0
  #unanswered = 0

  requested(): void {
    this.#requests++
  }

  served(ads: number, tookMs: number): void {
    this.#served++
    this.#ads += ads
    this.#httpMs.record(tookMs)
  }

  unserved(reason: string, tookMs: number): void {
    this.#noContent.add(reason)
    this.#httpMs.record(tookMs)
  }

  counted(beacon: 'impression' | 'click'): void {
    if (beacon === 'impression') this.#impressions++
    else this.#clicks++
  }

  failed(reason: string): void {
    this.#httpErrors.add(reason)
  }

  retried(reason: string): void {
    this.#retries.add(reason)
  }

  skipped(views: number): void {
    this.#skipped += views
  }

  unanswered(): void {
    this.#unanswered++
  }

  figures(): LoadFigures {
    return {
      requests: this.#requests,
      served: this.#served,
      ads: this.#ads,
      noContent: this.#noContent.byName(),
      httpErrors: this.#httpErrors.byName(),
      retries: this.#retries.byName(),
      impressions: this.#impressions,
      clicks: this.#clicks,
      skipped: this.#skipped,
      unanswered: this.#unanswered,
      httpMs: this.#httpMs.snapshot(),
    }
  }
}

/** Counters by name. Names can come from responses, so their number and length are limited. */
class Counts {
  readonly #counts = new Map<string, number>()

  add(name: string): void {
    const isKnown = this.#counts.has(name) || this.#counts.size < NAMES_MAX
    const kept = isKnown ? name.slice(0, 64) : 'other'
    this.#counts.set(kept, (this.#counts.get(kept) ?? 0) + 1)
  }

  byName(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].sort(([, a], [, b]) => b - a))
  }
}

const NAMES_MAX = 50
