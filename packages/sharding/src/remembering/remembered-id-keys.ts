import { type Key, ORSetKey } from '@troupe/replicator'
import type { ORSet, ReadonlyORSet } from '@troupe/crdt'
import type { ShardId } from '../shard-id.ts'

/** The key of the set that holds one shard's remembered entity ids. */
export type IdSetKey = Key<ORSet<string>, ReadonlyORSet<string>>

/**
 * Names the replicated sets of remembered entity ids, one per shard. The name includes the shard count, because that
 * determines each entity's shard.
 */
export class RememberedIdKeys {
  /** The common name prefix of this entity type's sets. */
  readonly prefix: string
  readonly #shardCount: number

  constructor(typeName: string, shards: number) {
    this.prefix = `shard-${typeName}|`
    this.#shardCount = shards
  }

  forShard(shard: ShardId): IdSetKey {
    return this.forName(`${this.prefix}${this.#shardCount}|${shard}`)
  }

  forName(name: string): IdSetKey {
    return ORSetKey.create<string>(name)
  }

  /** Parses the shard from a set's name. Returns undefined if the set belongs to a different shard count. */
  shardOf(name: string): ShardId | undefined {
    const [shards, shard] = name.slice(this.prefix.length).split('|').map(Number)
    return shards === this.#shardCount ? shard : undefined
  }
}
