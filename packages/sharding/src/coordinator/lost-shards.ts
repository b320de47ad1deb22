import type { UniqueAddress } from '@troupe/cluster'
import type { ShardId } from '../shard-id.ts'

/**
 * Tracks the shards of removed nodes, which stay unallocated until their entities have certainly stopped: at
 * `stoppedAt`, or once a new process runs at the node's address.
 */
export class LostShards {
  readonly #shards = new Map<ShardId, { readonly address: string; readonly stoppedAt: number }>()

  get size(): number {
    return this.#shards.size
  }

  has(shard: ShardId): boolean {
    return this.#shards.has(shard)
  }

  add(shard: ShardId, { address }: UniqueAddress, stoppedAt: number): void {
    this.#shards.set(shard, { address, stoppedAt })
  }

  /** Stops tracking a shard that a region turns out to host. */
  delete(shard: ShardId): void {
    this.#shards.delete(shard)
  }

  onNodeReplaced(by: UniqueAddress, now: number): void {
    for (const [shard, { address, stoppedAt }] of this.#shards) {
      if (address === by.address && stoppedAt > now)
        this.#shards.set(shard, { address, stoppedAt: now })
    }
  }

  /** Removes and returns the shards whose entities have certainly stopped. */
  takeReallocatable(now: number): readonly ShardId[] {
    const ended: ShardId[] = []
    for (const [shard, { stoppedAt }] of this.#shards) if (now >= stoppedAt) ended.push(shard)
    for (const shard of ended) this.#shards.delete(shard)
    return ended
  }

  /** Returns each shard's remaining wait, in milliseconds. */
  reallocationDelays(now: number): ReadonlyMap<ShardId, number> {
    const waiting = new Map<ShardId, number>()
    for (const [shard, { stoppedAt }] of this.#shards) {
      waiting.set(shard, Math.max(0, Math.ceil(stoppedAt - now)))
    }
    return waiting
  }
}
