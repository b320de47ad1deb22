/** The entity ids to add and remove in one write. */
export interface IdBatch {
  readonly remember: readonly string[]
  readonly forget: readonly string[]
}

/**
 * Batches the pending changes to one shard's remembered entity ids. One write runs at a time, and later changes go into
 * the next. Each entity's latest change wins.
 *
 * Nothing is written before the stored ids are loaded, because a removal only undoes the additions that it has seen.
 */
export class RememberedIdChanges {
  /** The queued changes by entity id: true to remember, false to forget. */
  #nextBatch = new Map<string, boolean>()
  #batchInFlight: ReadonlyMap<string, boolean> | undefined
  #isLoaded = false

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Whether all changes are stored. */
  get isIdle(): boolean {
    return this.#batchInFlight === undefined && this.#nextBatch.size === 0
  }

  /** Whether a change of this entity has yet to be stored. */
  hasPendingChange(id: string): boolean {
    return this.#nextBatch.has(id) || this.#batchInFlight?.has(id) === true
  }

  remember(id: string): void {
    if (this.#batchInFlight?.get(id) !== true || this.#nextBatch.has(id))
      this.#nextBatch.set(id, true)
  }

  forget(id: string): void {
    this.#nextBatch.set(id, false)
  }

  /** Marks the set as loaded. Dequeues and returns the ids to remember that it already contains. */
  onIdsLoaded(isStored: (id: string) => boolean): readonly string[] {
    this.#isLoaded = true
    const known = [...this.#nextBatch].filter(([id, isWanted]) => isWanted && isStored(id))
    for (const [id] of known) this.#nextBatch.delete(id)
    return known.map(([id]) => id)
  }

  /** Takes the next batch, if any. Call `onBatchWritten` with the result. */
  takeBatch(): IdBatch | undefined {
    if (!this.#isLoaded || this.#batchInFlight !== undefined || this.#nextBatch.size === 0)
      return undefined
    const changes = [...this.#nextBatch]
    this.#batchInFlight = this.#nextBatch
    this.#nextBatch = new Map()
    return {
      remember: changes.filter(([, isWanted]) => isWanted).map(([id]) => id),
      forget: changes.filter(([, isWanted]) => !isWanted).map(([id]) => id),
    }
  }

  /** Completes a write, and returns the ids that it added. A failed write's changes are requeued. */
  onBatchWritten(isDone: boolean): readonly string[] {
    const written = this.#batchInFlight ?? new Map<string, boolean>()
    this.#batchInFlight = undefined
    if (isDone) return [...written].filter(([, isWanted]) => isWanted).map(([id]) => id)
    this.#nextBatch = new Map([...written, ...this.#nextBatch])
    return []
  }
}
