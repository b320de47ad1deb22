import type { ShardId } from '../shard-id.ts'
import type { HomesToStore } from './stored-homes.ts'

/**
 * Batches the writes of shard allocations: those added during one write wait for the next. The caller does the I/O, and
 * reports the result.
 */
export class HomesWriter {
  /** Each shard's latest allocation that is not being written yet. */
  #waiting = new Map<ShardId, HomesToStore>()
  #isWriting = false

  /** Whether all allocations are stored. */
  get isIdle(): boolean {
    return !this.#isWriting && this.#waiting.size === 0
  }

  add(home: HomesToStore): void {
    this.#waiting.set(home.shard, home)
  }

  /** Takes the next batch to write. Returns undefined if none is queued, or a write is in flight. */
  next(): readonly HomesToStore[] | undefined {
    if (this.#isWriting || this.#waiting.size === 0) return undefined
    const homes = [...this.#waiting.values()]
    this.#waiting = new Map()
    this.#isWriting = true
    return homes
  }

  /** Requeues a failed batch, which may or may not have reached a majority. */
  failed(homes: readonly HomesToStore[]): void {
    this.#isWriting = false
    for (const each of homes)
      if (!this.#waiting.has(each.shard)) this.#waiting.set(each.shard, each)
  }

  succeeded(): void {
    this.#isWriting = false
  }

  /** Drops the queued allocations. A write in flight continues. */
  discard(): void {
    this.#waiting.clear()
  }
}
