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
  readonly #restMs: number
  readonly #due = new Map<string, ShardId>()
  /** The entities awaiting a delayed restart. All have the same delay, so insertion order is due order. */
  readonly #resting = new Map<string, DueStart & { readonly until: number }>()

  constructor(restMs: number) {
    this.#restMs = restMs
  }

  get size(): number {
    return this.#due.size + this.#resting.size
  }

  has(id: string): boolean {
    return this.#due.has(id) || this.#resting.has(id)
  }

  add(id: string, shard: ShardId): void {
    this.#due.set(id, shard)
  }

  addAfterRest(id: string, shard: ShardId, now: number): void {
    this.#resting.set(id, { id, shard, until: now + this.#restMs })
  }

  /** Dequeues an entity that is starting for another reason. Returns false if it was not queued. */
  remove(id: string): boolean {
    return this.#due.delete(id) || this.#resting.delete(id)
  }

  removeShard(shard: ShardId): void {
    for (const [id, each] of this.#due) if (each === shard) this.#due.delete(id)
    for (const [id, each] of this.#resting) if (each.shard === shard) this.#resting.delete(id)
  }

  /** Removes and returns up to `max` entities that are due. */
  take(max: number, now: number): readonly DueStart[] {
    for (const { id, shard, until } of this.#resting.values()) {
      if (until > now) break
      this.#resting.delete(id)
      this.#due.set(id, shard)
    }
    const next: DueStart[] = []
    for (const [id, shard] of this.#due) {
      if (next.length === max) break
      this.#due.delete(id)
      next.push({ id, shard })
    }
    return next
  }
}
