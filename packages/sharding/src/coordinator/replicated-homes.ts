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
 * The memory of the coordinators of one type: a replicated map, read from and written to a majority of
 * the nodes. Without a majority nobody may decide where shards live, so whoever fails here tries again.
 *
 * Its type goes by what a writer has seen and not by the time: members refuse what is stamped far ahead of
 * their clocks, and a coordinator whose clock is wrong could give no shard a home.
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

  /** Undefined without a majority. */
  async load(): Promise<StoredHomes | undefined> {
    const consistency = readMajority({ timeoutMs: this.#timeoutMs() })
    const reply = await this.#data.get(this.#key, { consistency })
    if (reply.type === 'GetSuccess') {
      const entries = [...reply.value.entries()]
      return readHomes(entries.flatMap(([key, { values }]) => values.map((value) => [key, value])))
    }
    return reply.type === 'NotFound' ? readHomes([]) : undefined
  }

  /** Stores the claim, and returns what is stored then: who claims at the same time is in it, or sees us. */
  async claim(claim: Claim, outdated: readonly Claim[]): Promise<StoredHomes | undefined> {
    const isDone = await this.#update((map) => writeClaim(map, claim, outdated))
    return isDone ? this.load() : undefined
  }

  /** Takes the claim of `node` back. False when it may still be on a majority. */
  withdraw(node: UniqueAddress): Promise<boolean> {
    return this.#update((map) => removeClaim(map, node))
  }

  /** False when they may be on a majority or not: writing them again settles it. */
  write(term: number, homes: readonly HomesToStore[]): Promise<boolean> {
    return this.#update((map) => writeHomes(map, term, homes))
  }

  async #update(modify: (map: WritableMap) => void): Promise<boolean> {
    const consistency = writeMajority({ timeoutMs: this.#timeoutMs() })
    const reply = await this.#data.update(this.#key, (map) => modify(writable(map)), {
      consistency,
    })
    return reply.type === 'UpdateSuccess'
  }
}

/** Only one node writes under a key, so there is one value as a rule. */
type Entry = MVRegister<StoredValue>

function writable(map: ORMap<string, Entry>): WritableMap {
  return {
    keys: () => map.keys(),
    put: (key, value) => map.update(key, (entry) => entry.set(value)),
    remove: (key) => map.remove(key),
  }
}
