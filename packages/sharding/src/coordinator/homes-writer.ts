import type { ShardId } from '../shard-id.ts'
import type { HomesToStore } from './stored-homes.ts'

/**
 * Batches the writes of shard allocations: those added during one write wait for the next. The caller does the I/O, and
 * reports the result.
 */
export class HomesWriter {
  /** Each shard's latest allocation that is not being written yet. */
  #queuedHomes = new Map<ShardId, HomesToStore>()
  #isWriting = false

  /** Whether all allocations are stored. */
  get isIdle(): boolean {
    return !this.#isWriting && this.#queuedHomes.size === 0
  }

  add(home: HomesToStore): void {
    this.#queuedHomes.set(home.shard, home)
  }

  /** Takes the next batch to write. Returns undefined if none is queued, or a write is in flight. */
  takeBatch(): readonly HomesToStore[] | undefined {
    if (this.#isWriting || this.#queuedHomes.size === 0) return undefined
    const homes = [...this.#queuedHomes.values()]
    this.#queuedHomes = new Map()
    this.#isWriting = true
    return homes
  }

  /** Requeues a failed batch, which may or may not have reached a majority. */
  onWriteFailed(homes: readonly HomesToStore[]): void {
    this.#isWriting = false
    for (const each of homes)
      if (!this.#queuedHomes.has(each.shard)) this.#queuedHomes.set(each.shard, each)
  }

  onWriteSucceeded(): void {
    this.#isWriting = false
  }

  /** Drops the queued allocations. A write in flight continues. */
  discardQueued(): void {
    this.#queuedHomes.clear()
  }
}
