import { heapBytesOf, isSameValue, type Version, VersionedMap } from '@troupe/crdt/spi'
import type { DistributedData, Key } from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import { type AnyMirror, isOverfull, nameOfMirror } from '../../api/mirror.ts'
import { TroupeError } from '../../errors.ts'
import { checkedEntryOf } from './checked-entry.ts'
import { RecentGrowth } from './recent-growth.ts'

/** The memory that all mirrors of a node share. */
export interface MirrorMemory {
  readonly bytesMax: number
  readonly replicas: readonly MirrorReplica[]
  /** The growth that this node's calls were granted, and that has not reached the maps. */
  reservedBytes: number
}

/** One mirror on this node: computes its entries, checks its limits, and writes its map. */
export class MirrorReplica {
  readonly mirror: AnyMirror
  /** The key through which the runtime writes the map. */
  readonly key: Key<VersionedMap<unknown>, VersionedMap<unknown>>
  /** The name that the app has given. */
  readonly name: string
  /** How often the entry of a stored state could not be computed or added. */
  failures = 0
  readonly #data: DistributedData
  readonly #memory: MirrorMemory
  readonly #valueBounds: { readonly bytesMax: number }
  /** See `heapBytesOf`. */
  readonly #fields = new Set<string>()
  readonly #growth = new RecentGrowth()

  constructor(mirror: AnyMirror, data: DistributedData, memory: MirrorMemory) {
    this.mirror = mirror
    this.key = { name: mirror.name, type: mirror.type }
    this.name = nameOfMirror(mirror)
    this.#data = data
    this.#memory = memory
    this.#valueBounds = { bytesMax: replicatorOf(data).parts.env.settings.valueBytesMax }
  }

  /** Undefined until the mirror has had an entry. */
  get map(): VersionedMap<unknown> | undefined {
    return this.#data.read(this.key)
  }

  /** Throws like `checkedEntryOf`. */
  entryOf(state: unknown, id: string): unknown {
    return checkedEntryOf(this.mirror, state, id, this.#valueBounds)
  }

  holds(id: string, value: unknown): boolean {
    return isSameValue(this.map?.get(id), value)
  }

  /** Estimates the memory of an entry, without its id. */
  bytesOf(value: unknown): number {
    return value === undefined ? 0 : VersionedMap.entryBytes + heapBytesOf(value, this.#fields)
  }

  /** Throws VALUE_TOO_LARGE if a call may not add `bytes` for this entity. */
  checkRoom(id: string, bytes: number): void {
    const { bytesMax, reservedBytes, replicas } = this.#memory
    const error = this.#countError(id, 1)
    if (error !== undefined) throw error
    // This node cannot see what its peers have granted and not yet sent. It assumes that each has as much as itself.
    let hiddenBytes = reservedBytes
    for (const each of replicas) hiddenBytes += each.#unacknowledgedBytes
    const peers = Math.min(replicatorOf(this.#data).members.peers.length, PEERS_MAX)
    if (this.#bytesOfAll + reservedBytes + peers * hiddenBytes + bytes > bytesMax)
      throw this.#memoryError(id)
  }

  get #unacknowledgedBytes(): number {
    const { dissemination, env } = replicatorOf(this.#data).parts
    const isAcknowledged = (change: number): boolean =>
      Iterator.from(dissemination.peerKeys).every((node) => {
        const peer = dissemination.peer(node)
        return (
          !peer?.isNeighbour || !peer.hasFinishedSync || peer.hasAcknowledged(this.key.name, change)
        )
      })
    return this.#growth.unacknowledgedBytes(isAcknowledged, env.now())
  }

  /** Whether the map may grow by the entry of a stored state. A small mirror may, however large the others are. */
  get hasStoredRoom(): boolean {
    const { bytesMax, replicas } = this.#memory
    const ownBytes = this.map?.heapBytes ?? 0
    // Entries that a repair has removed must not block it until they are forgotten.
    let removedBytes = 0
    for (const { map } of replicas) removedBytes += (map?.tombstones ?? 0) * VersionedMap.entryBytes
    return (
      this.#bytesOfAll - Math.min(removedBytes, REMOVED_SHARE * bytesMax) <
        STORED_SHARE * bytesMax || ownBytes < (SMALL_SHARE * bytesMax) / replicas.length
    )
  }

  /**
   * Writes the entry of a stored state. If that has no room, marks the mirror as overfull on all nodes, and throws
   * VALUE_TOO_LARGE. `hasChanged` is false for a scan.
   */
  set(id: string, version: Version, value: unknown, hasChanged: boolean): void {
    const { map } = this
    if (value === undefined) {
      // The removals of entries that were left out must not fill the heap either. A scan repeats the one that matters.
      const isFull = this.#bytesOfAll >= STORED_SHARE * this.#memory.bytesMax
      if (isFull && map?.versionOf(id) === undefined) return
    } else {
      const isTooLarge = !this.hasStoredRoom && this.bytesOf(value) > this.bytesOf(map?.get(id))
      const error = isTooLarge ? this.#memoryError(id) : this.#countError(id, STORED_SHARE)
      if (error !== undefined) {
        this.#setMark(this.mark + (this.isOverfull ? 2 : 1))
        throw error
      }
    }
    void this.#data.update(this.key, (each) => {
      const before = each.heapBytes
      each.setVersion(id, version, value)
      if (!hasChanged || each.heapBytes <= before) return
      const now = replicatorOf(this.#data).parts.env.now()
      this.#growth.add(each.changes, each.heapBytes - before, now)
    })
  }

  get isOverfull(): boolean {
    return isOverfull(this.mirror, this.#data)
  }

  /** The value of the mirror's `overfullKey`. */
  get mark(): number {
    return this.#data.read(this.mirror.overfullKey)?.value ?? 0
  }

  /** Makes the mirror readable after a scan that began at the odd `mark`. An entry that was left out since then wins. */
  markWhole(mark: number): void {
    this.#setMark(mark + 1)
  }

  #setMark(mark: number): void {
    void this.#data.update(this.mirror.overfullKey, (register) => register.set(mark))
  }

  get #bytesOfAll(): number {
    let bytes = 0
    for (const { map } of this.#memory.replicas) bytes += map?.heapBytes ?? 0
    return bytes
  }

  #countError(id: string, share: number): TroupeError | undefined {
    const { map } = this
    if ((map?.size ?? 0) < share * ENTRIES_MAX || map?.has(id)) return undefined
    return this.#full(id, `it has its limit of ${ENTRIES_MAX} entries. ${FEWER}`)
  }

  #memoryError(id: string): TroupeError {
    const { bytesMax, replicas } = this.#memory
    const bytesOf = ({ map }: MirrorReplica): number => map?.heapBytes ?? 0
    const largest = replicas.reduce((a, b) => (bytesOf(b) > bytesOf(a) ? b : a), this)
    const { size = 0, tombstones = 0 } = largest.map ?? {}
    return this.#full(
      id,
      `the mirrors, with the entries on their way, take their limit of ${mibOf(bytesMax)} MiB, a quarter of the heap. The largest is ${largest.name}, with ${mibOf(bytesOf(largest))} MiB in ${size} entries and ${tombstones} recent removals. ${FEWER}, return less, or raise --max-old-space-size`,
    )
  }

  #full(id: string, reason: string): TroupeError {
    const message = `mirror ${this.name} has no room for ${JSON.stringify(id)}, because ${reason}`
    return new TroupeError('VALUE_TOO_LARGE', message)
  }
}

function mibOf(bytes: number): number {
  return Math.round(bytes / 2 ** 20)
}

const ENTRIES_MAX = 1_000_000
/** Stored states may exceed a mirror's limits by a quarter, because calls on several nodes can pass the check at once. */
const STORED_SHARE = 1.25
/** The share of the limit that removed entries may take, beyond `STORED_SHARE`. */
const REMOVED_SHARE = 0.5
/** The share of the limit that small mirrors may take together, beyond `STORED_SHARE`. */
const SMALL_SHARE = 0.1
/** In a larger cluster, a burst on one node would pass for a burst on all, and be refused by a mirror with much room. */
const PEERS_MAX = 4
const FEWER = 'Return undefined for the entities that readers do not need'
