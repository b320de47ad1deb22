/**
 * A histogram of durations, with bucket bounds that grow by 5 %.
 *
 * Quantiles are accurate to 2.5 %. All histograms share their bounds, from 0.1 µs to over 100 s, so they merge exactly.
 * Values outside that range count in the first or last bucket.
 */
export class LatencyHistogram {
  readonly #counts: Float64Array

  /** `counts` has `BUCKETS` elements, and may be in shared memory. */
  constructor(counts: Float64Array = new Float64Array(BUCKETS)) {
    this.#counts = counts
  }

  get total(): number {
    return this.#counts.reduce((sum, count) => sum + count)
  }

  record(durationMs: number): void {
    this.#add(bucketOf(durationMs), 1)
  }

  /** Adds a snapshot's counts. Returns false, adding nothing, if the snapshot is invalid. */
  merge(snapshot: HistogramSnapshot): boolean {
    const isGood = snapshot.every(
      ([bucket, count]) =>
        bucket >= 0 && bucket < BUCKETS && Number.isInteger(bucket) && count >= 0,
    )
    if (isGood) for (const [bucket, count] of snapshot) this.#add(bucket, count)
    return isGood
  }

  snapshot(): HistogramSnapshot {
    const filled: (readonly [number, number])[] = []
    this.#counts.forEach((count, bucket) => {
      if (count > 0) filled.push([bucket, count])
    })
    return filled
  }

  /** Returns what was counted after `earlier`, which must be a snapshot of this histogram. */
  since(earlier: HistogramSnapshot): LatencyHistogram {
    const later = new LatencyHistogram()
    later.merge(this.snapshot())
    for (const [bucket, count] of earlier) later.#add(bucket, -count)
    return later
  }

  /** Returns the `q` quantile (0 to 1) in milliseconds, or 0 if empty. */
  quantile(q: number): number {
    const { total } = this
    if (total === 0) return 0
    const rank = Math.max(1, Math.ceil(q * total))
    let seen = 0
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      seen += this.#counts[bucket] ?? 0
      if (seen >= rank) return middleOf(bucket)
    }
    return middleOf(BUCKETS - 1)
  }

  #add(bucket: number, count: number): void {
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + count
  }
}

/** A histogram as plain data for other processes: pairs of bucket and count, in bucket order. */
export type HistogramSnapshot = readonly (readonly [bucket: number, count: number])[]

function bucketOf(durationMs: number): number {
  if (!(durationMs > SMALLEST_MS)) return 0
  return Math.min(BUCKETS - 1, Math.floor(Math.log(durationMs / SMALLEST_MS) / STEP))
}

function middleOf(bucket: number): number {
  return SMALLEST_MS * Math.exp((bucket + 0.5) * STEP)
}

const SMALLEST_MS = 0.0001
const STEP = Math.log(1.05)
export const BUCKETS = 430
