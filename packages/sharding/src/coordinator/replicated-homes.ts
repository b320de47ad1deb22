import type { UniqueAddress } from '@troupe/cluster'
import { MVRegister, type ORMap } from '@troupe/crdt'
import { type DistributedData, ORMapKey, readMajority, writeMajority } from '@troupe/replicator'
import {
  type Claim,
  type HomesToStore,
  readHomes,
  removeClaim,
  type StoredHomes,
  type StoredValue,
  type WritableMap,
  writeClaim,
  writeHomes,
} from './stored-homes.ts'

/**
 * Stores one entity type's coordinator state in a replicated map, with majority reads and writes. No shard may be
 * allocated without a majority, so callers retry if a call rejects or is not confirmed.
 *
 * The map uses causal ordering instead of timestamps. Members reject timestamps far in the future, which would block a
 * coordinator with a wrong clock.
 */
export class ReplicatedHomes {
  readonly #data: DistributedData
  readonly #key: ReturnType<typeof ORMapKey.create<string, Entry>>
  readonly #timeoutMs: () => number

  constructor(data: DistributedData, typeName: string, timeoutMs: () => number) {
    this.#data = data
    this.#key = ORMapKey.create<string, Entry>(`sharding|${typeName}`, MVRegister)
    this.#timeoutMs = timeoutMs
  }

  /** Reads the state from a majority. Rejects if that fails, and returns undefined if the key was deleted. */
  async load(): Promise<StoredHomes | undefined> {
    const consistency = readMajority({ timeoutMs: this.#timeoutMs() })
    const reply = await this.#data.get(this.#key, { consistency })
    if (reply.type === 'GetSuccess') {
      const entries = [...reply.value.entries()]
      return readHomes(entries.flatMap(([key, { values }]) => values.map((value) => [key, value])))
    }
    return reply.type === 'NotFound' ? readHomes([]) : undefined
  }

  /**
   * Stores a claim to the coordinator role, and rereads the state. Of two concurrent claimants, at least one sees the
   * other.
   */
  async storeClaim(claim: Claim, outdated: readonly Claim[]): Promise<StoredHomes | undefined> {
    const isDone = await this.#update((map) => writeClaim(map, claim, outdated))
    return isDone ? this.load() : undefined
  }

  /** Removes the claim of `node`. Returns false unless a majority confirms. */
  withdrawClaim(node: UniqueAddress): Promise<boolean> {
    return this.#update((map) => removeClaim(map, node))
  }

  /** Stores allocations. Returns false if the outcome is unknown, so the caller must retry. */
  write(term: number, homes: readonly HomesToStore[]): Promise<boolean> {
    return this.#update((map) => writeHomes(map, term, homes))
  }

  async #update(modify: (map: WritableMap) => void): Promise<boolean> {
    const consistency = writeMajority({ timeoutMs: this.#timeoutMs() })
    const reply = await this.#data.update(this.#key, (map) => modify(asWritableMap(map)), {
      consistency,
    })
    return reply.type === 'UpdateSuccess'
  }
}

/** A map entry. It normally has one value, since only one node writes each key. */
type Entry = MVRegister<StoredValue>

function asWritableMap(map: ORMap<string, Entry>): WritableMap {
  return {
    keys: () => map.keys(),
    put: (key, value) => map.update(key, (entry) => entry.set(value)),
    remove: (key) => map.remove(key),
  }
}
