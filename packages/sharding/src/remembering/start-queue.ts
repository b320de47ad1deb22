import type { ShardId } from '../shard-id.ts'

/** An entity that has to start without a message. */
export interface DueStart {
  readonly id: string
  readonly shard: ShardId
}

/**
 * Queues remembered entities for starting: those of a newly hosted shard, and failed ones after a delay. They start in
 * small batches, so that taking over 100,000 entities overloads neither the node nor its databases.
 */
export class StartQueue {
  readonly #restartDelayMs: number
  readonly #readyToStart = new Map<string, ShardId>()
  /** The entities awaiting a delayed restart. All have the same delay, so insertion order is due order. */
  readonly #delayedStarts = new Map<string, DueStart & { readonly until: number }>()

  constructor(restMs: number) {
    this.#restartDelayMs = restMs
  }

  get size(): number {
    return this.#readyToStart.size + this.#delayedStarts.size
  }

  has(id: string): boolean {
    return this.#readyToStart.has(id) || this.#delayedStarts.has(id)
  }

  add(id: string, shard: ShardId): void {
    this.#readyToStart.set(id, shard)
  }

  addDelayed(id: string, shard: ShardId, now: number): void {
    this.#delayedStarts.set(id, { id, shard, until: now + this.#restartDelayMs })
  }

  /** Dequeues an entity that is starting for another reason. Returns false if it was not queued. */
  remove(id: string): boolean {
    return this.#readyToStart.delete(id) || this.#delayedStarts.delete(id)
  }

  removeShard(shard: ShardId): void {
    for (const [id, each] of this.#readyToStart) if (each === shard) this.#readyToStart.delete(id)
    for (const [id, each] of this.#delayedStarts)
      if (each.shard === shard) this.#delayedStarts.delete(id)
  }

  /** Removes and returns up to `max` entities that are due. */
  takeDue(max: number, now: number): readonly DueStart[] {
    for (const { id, shard, until } of this.#delayedStarts.values()) {
      if (until > now) break
      this.#delayedStarts.delete(id)
      this.#readyToStart.set(id, shard)
    }
    const next: DueStart[] = []
    for (const [id, shard] of this.#readyToStart) {
      if (next.length === max) break
      this.#readyToStart.delete(id)
      next.push({ id, shard })
    }
    return next
  }
}
