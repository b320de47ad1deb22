/** The entity ids to add and remove in one write. */
export interface MemoryChanges {
  readonly remember: readonly string[]
  readonly forget: readonly string[]
}

/**
 * Batches the pending changes to one shard's remembered entity ids. One write runs at a time, and later changes go into
 * the next. Each entity's latest change wins.
 *
 * Nothing is written before the stored ids are loaded, because a removal only undoes the additions that it has seen.
 */
export class ShardMemory {
  /** The queued changes by entity id: true to remember, false to forget. */
  #wanted = new Map<string, boolean>()
  #writing: ReadonlyMap<string, boolean> | undefined
  #isLoaded = false

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Whether all changes are stored. */
  get isIdle(): boolean {
    return this.#writing === undefined && this.#wanted.size === 0
  }

  /** Whether a change of this entity has yet to be stored. */
  isChanging(id: string): boolean {
    return this.#wanted.has(id) || this.#writing?.has(id) === true
  }

  remember(id: string): void {
    if (this.#writing?.get(id) !== true || this.#wanted.has(id)) this.#wanted.set(id, true)
  }

  forget(id: string): void {
    this.#wanted.set(id, false)
  }

  /** Marks the set as loaded. Dequeues and returns the ids to remember that it already contains. */
  loaded(isStored: (id: string) => boolean): readonly string[] {
    this.#isLoaded = true
    const known = [...this.#wanted].filter(([id, isWanted]) => isWanted && isStored(id))
    for (const [id] of known) this.#wanted.delete(id)
    return known.map(([id]) => id)
  }

  /** Takes the next batch, if any. Call `written` with the result. */
  next(): MemoryChanges | undefined {
    if (!this.#isLoaded || this.#writing !== undefined || this.#wanted.size === 0) return undefined
    const changes = [...this.#wanted]
    this.#writing = this.#wanted
    this.#wanted = new Map()
    return {
      remember: changes.filter(([, isWanted]) => isWanted).map(([id]) => id),
      forget: changes.filter(([, isWanted]) => !isWanted).map(([id]) => id),
    }
  }

  /** Completes a write, and returns the ids that it added. A failed write's changes are requeued. */
  written(isDone: boolean): readonly string[] {
    const written = this.#writing ?? new Map<string, boolean>()
    this.#writing = undefined
    if (isDone) return [...written].filter(([, isWanted]) => isWanted).map(([id]) => id)
    this.#wanted = new Map([...written, ...this.#wanted])
    return []
  }
}
