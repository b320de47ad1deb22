import { fnv1a32 } from '../../fnv-1a.ts'
import { type Candidate, type ServeView, serveView } from '../../shared/serve-view.ts'

/**
 * The ServeIndex: which creatives may be shown in which slot.
 *
 * A namespace is one slot of one site, split into 32 buckets by a hash of the creative id. Each bucket is a separate
 * replicated map, so changing ten creatives sends at most ten small maps instead of the whole slot.
 *
 * Every operation is a plan: a function that takes the buckets' contents and returns the edits to make. A plan runs
 * immediately before its write, because contents that were read earlier may be outdated.
 */
export const BUCKETS = 32

/** The lifetime of candidates that are not refreshed. `IndexWriter` adjusts it to the scenario clock's speed. */
export const CANDIDATE_TTL_MS = 7_200_000

/** The most entries that one sweep removes from a bucket, to keep sweeps short. */
export const SWEEP_MAX = 500

/** One bucket's entries by creative id: a replicated map or a plain `Map`. */
export interface BucketEntries {
  get(creativeId: string): ServeView | undefined
  values(): Iterable<ServeView>
}

/** Buckets by number. Empty buckets may be omitted. */
export type Buckets = ReadonlyMap<number, BucketEntries>

/** The changes to one bucket. An unchanged bucket gets no `BucketEdit`. */
export interface BucketEdit {
  readonly bucket: number
  readonly upserts: readonly ServeView[]
  readonly drops: readonly string[]
}

export interface PutOptions {
  readonly now: number
  readonly ttlMs: number
  /** The version of the new entries, from a `VersionClock`. */
  readonly version: number
  /** Restricts `planPut` to this bucket, which must be in its `current` argument. Default: all buckets. */
  readonly bucket?: number | undefined
  /** Each candidate's bucket number, precomputed so that candidates are not hashed again for each bucket. */
  readonly buckets?: readonly number[] | undefined
  /** Creatives to keep even if they are not among the candidates. */
  readonly keepCreativeIds?: ReadonlySet<string> | undefined
}

export function namespaceOf(site: string, slot: string): string {
  return `${site}|${slot}`
}

export function placeOf(namespace: string): [site: string, slot: string] {
  const bar = namespace.indexOf('|')
  return [namespace.slice(0, bar), namespace.slice(bar + 1)]
}

/** Returns a bucket's replicated key, such as `site-123|slot-banner-top|bucket-7`. */
export function mapKey(namespace: string, bucket: number): string {
  // `join` makes a flat string, which takes less memory than a concatenation.
  return [namespace, bucket].join(BUCKET_MARK)
}

/** Reverses `mapKey`. Returns undefined for a key outside the index. */
export function parseMapKey(key: string): { namespace: string; bucket: number } | undefined {
  const mark = key.lastIndexOf(BUCKET_MARK)
  const digits = mark < 0 ? '' : key.slice(mark + BUCKET_MARK.length)
  const bucket = Number(digits)
  if (!/^\d{1,2}$/.test(digits) || bucket >= BUCKETS) return undefined
  const namespace = key.slice(0, mark)
  return namespace.indexOf('|') > 0 ? { namespace, bucket } : undefined
}

export function bucketOf(creativeId: string): number {
  return fnv1a32(creativeId) & (BUCKETS - 1)
}

/**
 * Plans the replacement of a slot's entries with `candidates`. `current` holds all the slot's buckets, or just
 * `options.bucket`.
 *
 * An empty `candidates` list changes nothing. If the existing entry has a higher `campaignEpoch` than its candidate,
 * the candidate's bid predates a pause or removal of the campaign, so the entry stays. To reduce replication, an
 * unchanged entry is rewritten only after half its lifetime.
 */
export function planPut(
  current: Buckets,
  candidates: readonly Candidate[],
  options: PutOptions,
): BucketEdit[] {
  if (candidates.length === 0) return []
  const plan = new Plan()
  const put = new Set<string>()
  for (let i = 0; i < candidates.length; i++) {
    const candidate = candidates[i] as Candidate
    const bucket = options.buckets?.[i] ?? bucketOf(candidate.creativeId)
    if (bucket !== (options.bucket ?? bucket)) continue
    if (put.has(candidate.creativeId)) continue
    put.add(candidate.creativeId)
    const entry = current.get(bucket)?.get(candidate.creativeId)
    if (isOutdated(entry, candidate) || isConfirmed(entry, candidate, options)) continue
    plan.upsert(viewOf(candidate, options))
  }
  for (const [bucket, entries] of current) {
    if (bucket !== (options.bucket ?? bucket)) continue
    for (const { creativeId } of entries.values()) {
      const kept = put.has(creativeId) || options.keepCreativeIds?.has(creativeId) === true
      if (!kept) plan.drop(bucket, creativeId)
    }
  }
  return plan.edits()
}

/** Plans adding one creative. `current` needs to hold only that creative's bucket. */
export function planAppend(
  current: Buckets,
  candidate: Candidate,
  options: PutOptions,
): BucketEdit[] {
  const plan = new Plan()
  const entry = current.get(bucketOf(candidate.creativeId))?.get(candidate.creativeId)
  if (!isOutdated(entry, candidate)) plan.upsert(viewOf(candidate, options))
  return plan.edits()
}

export function planUpdateCpm(
  current: Buckets,
  cpmMicrosByCampaign: ReadonlyMap<string, number>,
): BucketEdit[] {
  const plan = new Plan()
  if (cpmMicrosByCampaign.size === 0) return []
  for (const entries of current.values()) {
    for (const view of entries.values()) {
      const cpmMicros = cpmMicrosByCampaign.get(view.campaignId)
      if (cpmMicros !== undefined && cpmMicros !== view.cpmMicros)
        plan.upsert(serveView({ ...view, cpmMicros }, view.expiresAtMs, view.version))
    }
  }
  return plan.edits()
}

/**
 * Plans the removal of the entries in `versionsSeen`, which maps creative ids to entry versions. An entry that now has
 * a higher version is kept. So a retried removal cannot undo a later auction's write, even under clock skew.
 */
export function planRemove(
  current: Buckets,
  versionsSeen: ReadonlyMap<string, number>,
): BucketEdit[] {
  const plan = new Plan()
  for (const [bucket, entries] of current) {
    for (const [creativeId, version] of versionsSeen) {
      const view = entries.get(creativeId)
      if (view !== undefined && view.version <= version) plan.drop(bucket, creativeId)
    }
  }
  return plan.edits()
}

export function planSweep(current: Buckets, now: number, max: number = SWEEP_MAX): BucketEdit[] {
  const plan = new Plan()
  for (const [bucket, entries] of current) {
    let left = max
    for (const view of entries.values()) {
      if (left === 0) break
      if (view.expiresAtMs > now) continue
      plan.drop(bucket, view.creativeId)
      left--
    }
  }
  return plan.edits()
}

/**
 * Issues increasing entry versions: the time in milliseconds, or the highest version seen plus one if the clock is
 * behind.
 */
export class VersionClock {
  #last = 0

  next(now: number): number {
    this.#last = Math.max(now, this.#last + 1)
    return this.#last
  }

  /** Records a version. Call it for every entry from another node. */
  observe(version: number): void {
    if (version > this.#last) this.#last = version
  }
}

class Plan {
  readonly #edits = new Map<number, { bucket: number; upserts: ServeView[]; drops: string[] }>()

  upsert(view: ServeView): void {
    this.#editOf(bucketOf(view.creativeId)).upserts.push(view)
  }

  drop(bucket: number, creativeId: string): void {
    this.#editOf(bucket).drops.push(creativeId)
  }

  /** Returns the edits in bucket order, so that equal plans compare equal. */
  edits(): BucketEdit[] {
    return [...this.#edits.values()].toSorted((a, b) => a.bucket - b.bucket)
  }

  #editOf(bucket: number): { upserts: ServeView[]; drops: string[] } {
    let edit = this.#edits.get(bucket)
    if (edit === undefined) this.#edits.set(bucket, (edit = { bucket, upserts: [], drops: [] }))
    return edit
  }
}

function viewOf(candidate: Candidate, options: PutOptions): ServeView {
  return serveView(candidate, options.now + options.ttlMs, options.version)
}

function isConfirmed(
  entry: ServeView | undefined,
  candidate: Candidate,
  options: PutOptions,
): boolean {
  if (entry === undefined || entry.expiresAtMs - options.now <= options.ttlMs / 2) return false
  // Rewrite the entry when the creative gets its first impressions. Later changes to its counts do not justify a
  // rewrite.
  if (entry.ctrStats.impressions === 0 && candidate.ctrStats.impressions > 0) return false
  return entry.cpmMicros === candidate.cpmMicros && isSameButForPrice(entry, candidate)
}

export function isOnlyRepriced(entry: ServeView, candidate: Candidate): boolean {
  return entry.cpmMicros !== candidate.cpmMicros && isSameButForPrice(entry, candidate)
}

function isSameButForPrice(entry: ServeView, candidate: Candidate): boolean {
  // Compare each field explicitly, since a loop over names is several times slower.
  return (
    entry.campaignId === candidate.campaignId &&
    entry.advertiserId === candidate.advertiserId &&
    entry.campaignEpoch === candidate.campaignEpoch &&
    entry.assetUrl === candidate.assetUrl &&
    entry.mime === candidate.mime &&
    entry.width === candidate.width &&
    entry.height === candidate.height &&
    entry.category === candidate.category &&
    entry.floorMicros === candidate.floorMicros &&
    entry.categoryScore === candidate.categoryScore &&
    entry.landingUrl === candidate.landingUrl
  )
}

function isOutdated(entry: ServeView | undefined, candidate: Candidate): boolean {
  return entry !== undefined && entry.campaignEpoch > candidate.campaignEpoch
}

const BUCKET_MARK = '|bucket-'
