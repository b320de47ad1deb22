/**
 * Limits clients' concurrent store reads. Users take turns, and all reads without a user count as one user's reads.
 * Does no I/O.
 */
export class ReadQueue {
  waiting = 0
  #free: number
  /** The waiting reads by user, in the order of their turns. */
  readonly #users = new Map<string, Set<() => void>>()

  constructor(limit: number) {
    this.#free = limit
  }

  /**
   * Queues a read, and calls `start` when it may run. Call `finished` after the read. Returns a function that cancels
   * the wait.
   */
  add(user: string, start: () => void): () => void {
    const reads = this.#users.get(user) ?? new Set()
    this.#users.set(user, reads.add(start))
    this.waiting++
    if (this.#free > 0) this.#startNext()
    return () => {
      if (!reads.delete(start)) return
      this.waiting--
      if (reads.size === 0) this.#users.delete(user)
    }
  }

  finished(): void {
    this.#free++
    this.#startNext()
  }

  #startNext(): void {
    const [next] = this.#users
    if (next === undefined) return
    const [user, reads] = next
    const [start] = reads as unknown as [() => void]
    reads.delete(start)
    this.#users.delete(user)
    if (reads.size > 0) this.#users.set(user, reads)
    this.waiting--
    this.#free--
    start()
  }
}
