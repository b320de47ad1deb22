import { LinkedList, type ListNode } from '../linked-list.ts'

/**
 * Limits clients' concurrent store reads. Users take turns, and all reads without a user count as one user's reads.
 * Does no I/O.
 */
export class ReadQueue {
  waiting = 0
  #free: number
  readonly #users = new Map<string, Waiting>()
  /** The users with waiting reads, in the order of their turns. */
  readonly #turns = new LinkedList<string>()

  constructor(limit: number) {
    this.#free = limit
  }

  /**
   * Queues a read, and calls `start` when it may run. Call `finished` after the read. Returns a function that cancels
   * the wait.
   */
  add(user: string, start: () => void): () => void {
    const { reads } = this.#users.get(user) ?? this.#enqueue(user, new LinkedList())
    const node = reads.push(start)
    this.waiting++
    if (this.#free > 0) this.#startNext()
    return () => {
      if (!reads.remove(node)) return
      this.waiting--
      if (reads.size === 0) this.#dequeue(user)
    }
  }

  finished(): void {
    this.#free++
    this.#startNext()
  }

  #startNext(): void {
    const user = this.#turns.first
    if (user === undefined) return
    const { reads } = this.#dequeue(user)
    const start = reads.shift() as () => void
    if (reads.size > 0) this.#enqueue(user, reads)
    this.waiting--
    this.#free--
    start()
  }

  #enqueue(user: string, reads: Waiting['reads']): Waiting {
    const waiting = { reads, turn: this.#turns.push(user) }
    this.#users.set(user, waiting)
    return waiting
  }

  #dequeue(user: string): Waiting {
    const waiting = this.#users.get(user) as Waiting
    this.#users.delete(user)
    this.#turns.remove(waiting.turn)
    return waiting
  }
}

interface Waiting {
  readonly reads: LinkedList<() => void>
  readonly turn: ListNode<string>
}
