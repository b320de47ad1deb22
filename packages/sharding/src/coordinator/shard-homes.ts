import type { UniqueAddress } from '@troupe/cluster'
import { sameNode } from '@troupe/cluster/spi'
import type { CoordinatorEffect, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import { firstEpochOf, type StoredHome } from './stored-homes.ts'

export interface PendingWrite {
  readonly home: ShardHome | undefined
  /** Whether the region has reported that it already hosts the shard. */
  readonly isRunning: boolean
}

/**
 * Tracks each shard's *home*: its owner and epoch. A home is not announced until it is stored. Epochs only increase,
 * and are unique per allocation.
 *
 * Invariant: a shard in `#pendingWrites` is not in `#homes`.
 */
export class ShardHomes {
  readonly #homes = new Map<ShardId, ShardHome>()
  readonly #pendingWrites = new Map<ShardId, PendingWrite>()
  /** Each shard's highest known epoch. */
  readonly #epochs = new Map<ShardId, number>()
  #latestEpoch: number

  /** `stored` holds the earlier coordinators' allocations, and `term` is the new coordinator's. */
  constructor(stored: ReadonlyMap<ShardId, StoredHome>, term: number) {
    this.#latestEpoch = firstEpochOf(term) - 1
    for (const [shard, { home, epoch }] of stored) {
      this.#recordEpoch(shard, epoch)
      if (home !== undefined) this.#homes.set(shard, home)
    }
  }

  /** Records an epoch. A long-lived predecessor's epochs may have overflowed into this term's range. */
  #recordEpoch(shard: ShardId, epoch: number): void {
    this.#epochs.set(shard, epoch)
    this.#latestEpoch = Math.max(this.#latestEpoch, epoch)
  }

  /** The allocations that are stored. */
  get storedHomes(): ReadonlyMap<ShardId, ShardHome> {
    return this.#homes
  }

  /** The stored and pending allocations. A pending deallocation has the value undefined. */
  get storedAndPending(): readonly (readonly [ShardId, ShardHome | undefined])[] {
    const pending = [...this.#pendingWrites].map(([shard, { home }]) => [shard, home] as const)
    return [...this.#homes, ...pending]
  }

  get hasPendingWrites(): boolean {
    return this.#pendingWrites.size > 0
  }

  /** The highest epoch of any shard so far. */
  get latestEpoch(): number {
    return this.#latestEpoch
  }

  epochOf(shard: ShardId): number {
    return this.#epochs.get(shard) ?? 0
  }

  /** Whether the shard has an owner or a pending write. */
  hasHomeOrPendingWrite(shard: ShardId): boolean {
    return this.#homes.has(shard) || this.#pendingWrites.has(shard)
  }

  /** Returns the shard's owner, even if the allocation is still being stored. */
  latestHomeOf(shard: ShardId): ShardHome | undefined {
    return this.#homes.get(shard) ?? this.#pendingWrites.get(shard)?.home
  }

  /** Creates an allocation on `node` with a new epoch, without assigning a shard. */
  newHomeOn(node: UniqueAddress): ShardHome {
    return { node, epoch: ++this.#latestEpoch }
  }

  deallocate(shard: ShardId): void {
    this.#homes.delete(shard)
  }

  beginWrite(shard: ShardId, storing: PendingWrite): readonly CoordinatorEffect[] {
    const { home } = storing
    const epoch = home?.epoch ?? this.epochOf(shard)
    this.#pendingWrites.set(shard, storing)
    this.#recordEpoch(shard, epoch)
    return [{ type: 'Persist', shard, home, epoch }]
  }

  /** Completes and returns the pending write, unless another has superseded it. */
  completeWrite(shard: ShardId, home: ShardHome | undefined): PendingWrite | undefined {
    const storing = this.#pendingWrites.get(shard)
    if (storing === undefined || storing.home !== home) return undefined
    this.#pendingWrites.delete(shard)
    return storing
  }

  /** Makes a stored allocation current. */
  setHome(shard: ShardId, home: ShardHome): void {
    this.#homes.set(shard, home)
  }

  /** Drops a removed node's allocations. Returns the shards that may have run there. */
  removeHomesOn(node: UniqueAddress): readonly ShardId[] {
    const lost: ShardId[] = []
    for (const [shard, home] of this.#homes) {
      if (!sameNode(home.node, node)) continue
      this.#homes.delete(shard)
      lost.push(shard)
    }
    for (const [shard, { home, isRunning }] of this.#pendingWrites) {
      if (home === undefined || !sameNode(home.node, node)) continue
      this.#pendingWrites.delete(shard)
      // A pending allocation was never announced, so the shard ran only if the region reported it.
      if (isRunning) lost.push(shard)
    }
    return lost
  }
}
