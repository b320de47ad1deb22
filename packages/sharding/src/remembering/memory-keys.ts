import { type Key, ORSetKey } from '@troupe/replicator'
import type { ORSet, ReadonlyORSet } from '@troupe/crdt'
import type { ShardId } from '../shard-id.ts'

/** The key of the set that holds one shard's remembered entity ids. */
export type MemoryKey = Key<ORSet<string>, ReadonlyORSet<string>>

/**
 * Names the replicated sets of remembered entity ids, one per shard. The name includes the shard count, because that
 * determines each entity's shard.
 */
export class MemoryKeys {
  /** The common name prefix of this entity type's sets. */
  readonly prefix: string
  readonly #shards: number

  constructor(typeName: string, shards: number) {
    this.prefix = `shard-${typeName}|`
    this.#shards = shards
  }

  of(shard: ShardId): MemoryKey {
    return this.named(`${this.prefix}${this.#shards}|${shard}`)
  }

  named(name: string): MemoryKey {
    return ORSetKey.create<string>(name)
  }

  /** Parses the shard from a set's name. Returns undefined if the set belongs to a different shard count. */
  shardOf(name: string): ShardId | undefined {
    const [shards, shard] = name.slice(this.prefix.length).split('|').map(Number)
    return shards === this.#shards ? shard : undefined
  }
}
