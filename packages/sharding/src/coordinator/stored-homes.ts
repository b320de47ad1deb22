import type { UniqueAddress } from '@troupe/cluster'
import type { ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

/**
 * A shard allocation or coordinator claim, as encoded in the coordinators' replicated map.
 *
 * A failed write by a partitioned coordinator must not override its successor's, but the map cannot order the two. So
 * each coordinator has a higher *term* than its predecessors, and writes under its own keys (`shard|term`). The highest
 * term wins, and its epochs start above those of all earlier terms.
 */
export type StoredValue = readonly (string | number)[]

/** A shard's stored allocation. Without a `home`, `epoch` is that of its last owner. */
export interface StoredHome {
  readonly home: ShardHome | undefined
  readonly epoch: number
}

export interface HomesToStore {
  readonly shard: ShardId
  readonly home: ShardHome | undefined
  readonly epoch: number
}

/** The operations that coordinators use to write the replicated map. */
export interface WritableMap {
  keys(): Iterable<string>
  put(key: string, value: StoredValue): unknown
  remove(key: string): unknown
}

/**
 * Returns the next coordinator term, at least the member's `upNumber` (`age`). Databases keep epochs across a full
 * cluster restart, and must not fence the new cluster. Up numbers start at the cluster's founding time in seconds, so
 * its terms exceed an earlier cluster's.
 */
export function nextTerm(term: number, age: number): number {
  return Math.max(term + 1, age)
}

export function firstEpochOf(term: number): number {
  return term * EPOCHS_PER_TERM + 1
}

/** Returns the term containing `epoch`, or 0 if the epoch is too large to be valid. */
export function termOf(epoch: number): number {
  const term = Math.floor(epoch / EPOCHS_PER_TERM)
  return Number.isSafeInteger(firstEpochOf(term + 2)) ? term : 0
}

/** A node's claim to be the coordinator in `term`. */
export interface Claim {
  readonly node: UniqueAddress
  readonly term: number
}

/** The stored state that a new coordinator loads. */
export interface StoredHomes {
  /** The highest term in any entry, or 0. */
  readonly term: number
  /** Each node's claim to the coordinator role, until it is withdrawn or superseded. */
  readonly claims: readonly Claim[]
  /** The newest entry of each shard. */
  readonly homes: ReadonlyMap<ShardId, StoredHome>
}

export function readHomes(entries: Iterable<readonly [string, unknown]>): StoredHomes {
  let term = 0
  const claims: Claim[] = []
  const terms = new Map<ShardId, number>()
  const homes = new Map<ShardId, StoredHome>()
  for (const [key, value] of entries) {
    if (!Array.isArray(value)) continue
    const claim = key.startsWith(CLAIM) ? readClaim(key, value) : undefined
    if (claim !== undefined) {
      term = Math.max(term, claim.term)
      claims.push(claim)
    }
    const place = parseHomeKey(key)
    const home = readHome(value)
    if (place === undefined || home === undefined) continue
    term = Math.max(term, place.term)
    if (place.term < (terms.get(place.shard) ?? 0)) continue
    terms.set(place.shard, place.term)
    homes.set(place.shard, home)
  }
  return { term, claims, homes }
}

/**
 * Writes a claim, and removes the `outdated` ones. Each node has its own key, so concurrent claims cannot overwrite
 * each other, and at least one claimant sees both.
 */
export function writeClaim(
  map: WritableMap,
  { node, term }: Claim,
  outdated: readonly Claim[],
): void {
  for (const each of outdated) removeClaim(map, each.node)
  map.put(`${CLAIM}${node.uid}`, [term, node.address])
}

export function removeClaim(map: WritableMap, { uid }: UniqueAddress): void {
  map.remove(`${CLAIM}${uid}`)
}

/** Writes allocations, and removes these shards' entries from earlier terms. */
export function writeHomes(map: WritableMap, term: number, homes: Iterable<HomesToStore>): void {
  const changed = new Map([...homes].map((each) => [each.shard, each]))
  const outdated = [...map.keys()].filter((key) => {
    const place = parseHomeKey(key)
    return place !== undefined && place.term < term && changed.has(place.shard)
  })
  for (const key of outdated) map.remove(key)
  for (const { shard, home, epoch } of changed.values()) {
    const value = home === undefined ? [epoch] : [epoch, home.node.address, home.node.uid]
    map.put(`${shard}|${term}`, value)
  }
}

function parseHomeKey(key: string): { readonly shard: ShardId; readonly term: number } | undefined {
  const match = /^(\d{1,5})\|(\d{1,10})$/.exec(key)
  return match === null ? undefined : { shard: Number(match[1]), term: Number(match[2]) }
}

function readClaim(key: string, [term, address]: readonly unknown[]): Claim | undefined {
  if (!isWholeNumber(term) || typeof address !== 'string') return undefined
  return { node: { address, uid: key.slice(CLAIM.length) }, term }
}

function readHome([epoch, address, uid]: readonly unknown[]): StoredHome | undefined {
  if (!isWholeNumber(epoch)) return undefined
  if (typeof address !== 'string' || typeof uid !== 'string') return { home: undefined, epoch }
  const node: UniqueAddress = { address, uid }
  return { home: { node, epoch }, epoch }
}

function isWholeNumber(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

const CLAIM = 'claim|'
/**
 * The size of each term's epoch range, which exceeds the moves that a coordinator can make per second. At one term per
 * second, epochs are safe integers until the year 2242.
 */
const EPOCHS_PER_TERM = 2 ** 20
