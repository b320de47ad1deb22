import { heapBytesOf, isSameValue, type Version, type VersionedMap } from '@troupe/crdt/spi'
import type { DistributedData, Key } from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import { type AnyMirror, nameOfMirror } from '../../api/mirror.ts'
import { TroupeError } from '../../errors.ts'
import { checkedEntryOf } from './checked-entry.ts'

/** The memory that all mirrors of a node share. */
export interface MirrorMemory {
  readonly bytesMax: number
  readonly replicas: readonly MirrorReplica[]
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

  /** Throws VALUE_TOO_LARGE if `value` adds to a mirror that has reached `share` of a limit. */
  checkRoom(id: string, value: unknown, share: number): void {
    if (value === undefined) return
    const { map } = this
    const { bytesMax, replicas } = this.#memory
    if ((map?.size ?? 0) >= share * ENTRIES_MAX && !map?.has(id))
      throw this.#full(id, `it has its limit of ${ENTRIES_MAX} entries. ${FEWER}`)
    let bytes = 0
    for (const each of replicas) bytes += each.map?.heapBytes ?? 0
    if (bytes < share * bytesMax) return
    if (map?.has(id) && heapBytesOf(value) <= heapBytesOf(map.get(id))) return
    throw this.#full(
      id,
      `the mirrors take their limit of ${Math.round(bytesMax / 2 ** 20)} MiB, a quarter of the heap. It has ${map?.size ?? 0} entries, and ${map?.tombstones ?? 0} removed ones that stay for tombstoneMs. ${FEWER}, return less, or raise --max-old-space-size`,
    )
  }

  set(id: string, version: Version, value: unknown): void {
    void this.#data.update(this.key, (map) => map.setVersion(id, version, value))
  }

  #full(id: string, reason: string): TroupeError {
    const message = `mirror ${this.name} has no room for ${JSON.stringify(id)}, because ${reason}`
    return new TroupeError('VALUE_TOO_LARGE', message)
  }
}

const ENTRIES_MAX = 1_000_000
const FEWER = 'Return undefined for the entities that readers do not need'
