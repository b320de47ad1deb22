import { fnv1a32 } from '../../fnv-1a.ts'
import { type Candidate, type ServeView, serveView } from '../../shared/serve-view.ts'

/**
 * The ServeIndex: which creatives may be shown in which slot.
 *
 * A namespace is one slot of one site. It is cut into 32 buckets by a hash of the creative's id;
 * each bucket is a replicated map creativeId -> ServeView of its own, so that an auction that
 * changes ten creatives sends eight to ten small maps and not the whole slot.
 *
 * Every operation is a plan: from what the buckets hold now to the edits each of them needs. A plan
 * is made inside the update function of the replica, never from an earlier read, because what was
 * expired or removable a moment ago may have been put again since.
 */
export const BUCKETS = 32

/** How long an auction's candidates are good for, unless they are refreshed. */
export const CANDIDATE_TTL_MS = 7_200_000

/** Most entries a sweep takes from one bucket, so that one run never holds up serving. */
export const SWEEP_MAX = 500

/** What one bucket holds, by creative: a replicated map, or any other. */
export interface BucketEntries {
  get(creativeId: string): ServeView | undefined
  values(): Iterable<ServeView>
}

/** Buckets by number; those that hold nothing may be left out. */
export type Buckets = ReadonlyMap<number, BucketEntries>

/** What one bucket needs. Only buckets that change appear in a plan. */
export interface BucketEdit {
  readonly bucket: number
  readonly upserts: readonly ServeView[]
  readonly drops: readonly string[]
}

export interface PutOptions {
  readonly now: number
  readonly ttlMs: number
  /** From a `VersionClock`. */
  readonly version: number
  /** Plans for this bucket alone, which `current` then has to hold; without it for all. */
  readonly bucket?: number | undefined
  /** The bucket of each candidate, if the caller has them. It saves hashing them again for each `bucket`. */
  readonly buckets?: readonly number[] | undefined
  /** Creatives to keep although the auction did not name them. */
  readonly keepCreativeIds?: ReadonlySet<string> | undefined
}

export function namespaceOf(site: string, slot: string): string {
  return `${site}|${slot}`
}

export function placeOf(namespace: string): [site: string, slot: string] {
  const bar = namespace.indexOf('|')
  return [namespace.slice(0, bar), namespace.slice(bar + 1)]
}

/** Key of the replicated map of one bucket: `site-123|slot-banner-top|bucket-7`. */
export function mapKey(namespace: string, bucket: number): string {
  // `join` makes a flat string, which takes less memory than a concatenation.
  return [namespace, bucket].join(BUCKET_MARK)
}

/** The namespace and bucket of a key, or undefined when the key is not one of the index. */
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
 * Put: `candidates` replace what the slot showed so far. `current` holds all buckets of the slot.
 *
 * An empty auction changes nothing: a slot is cleared by removing, never by failing to find. A
 * candidate of an older epoch than the entry it would replace lost a race with a takedown and is left out.
 * An entry that stays as it is and has more than half of its life before it is not written again: most
 * auctions confirm what is there, and must not send it around the cluster every few minutes.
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

/** Append: one creative more. Needs only the creative's own bucket. */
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

/** UpdateCpm: new prices by campaign; entries whose price stays are not written. */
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
 * Any removal: entries in the versions that were there when it was decided, given by creative, or older
 * ones. So a retry seconds later spares what somebody has put again meanwhile, whatever his clock shows.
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

/** Sweep: what has expired, at most `max` entries per bucket; the rest waits for the next run. */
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
 * Versions that grow: the time in milliseconds, or one more than the highest version seen. One per
 * node. A node whose clock is behind still counts above every version it has seen.
 */
export class VersionClock {
  #last = 0

  next(now: number): number {
    this.#last = Math.max(now, this.#last + 1)
    return this.#last
  }

  /** To be called for every entry that arrives from elsewhere. */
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

  /** In the order of the buckets, so that equal plans look equal. */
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

/** True when the entry says the same already, and will for a while. */
function isConfirmed(
  entry: ServeView | undefined,
  candidate: Candidate,
  options: PutOptions,
): boolean {
  if (entry === undefined || entry.expiresAtMs - options.now <= options.ttlMs / 2) return false
  // The first counts are worth a write. Later ones are refreshed with the entry's lifetime.
  if (entry.ctrStats.impressions === 0 && candidate.ctrStats.impressions > 0) return false
  return entry.cpmMicros === candidate.cpmMicros && isSameButForPrice(entry, candidate)
}

export function isOnlyRepriced(entry: ServeView, candidate: Candidate): boolean {
  return entry.cpmMicros !== candidate.cpmMicros && isSameButForPrice(entry, candidate)
}

function isSameButForPrice(entry: ServeView, candidate: Candidate): boolean {
  // A loop over the names is several times slower.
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
