import { Heap } from './heap.ts'
import type { MailboxQueue } from './ring.ts'

/**
 * A queue that hands out what matters most first, and of equal things the one that came first. Takes
 * the place of the ring in a mailbox with priorities.
 *
 * What is put back in front comes before everything else.
 */
export class PriorityQueue implements MailboxQueue {
  readonly #priorityOf: (entry: unknown) => number
  readonly #heap = new Heap<unknown>()
  /** What was put back, last one first out. */
  readonly #front: unknown[] = []

  /** `priorityOf`: lower numbers come out first. */
  constructor(priorityOf: (entry: unknown) => number) {
    this.#priorityOf = priorityOf
  }

  get size(): number {
    return this.#heap.size + this.#front.length
  }

  get places(): number {
    return this.size
  }

  push(entry: unknown): void {
    this.#heap.push(entry, this.#priorityOf(entry))
  }

  pushFront(entry: unknown): void {
    this.#front.push(entry)
  }

  /** What comes next; undefined when there is nothing. */
  take(): unknown {
    if (this.#front.length > 0) return this.#front.pop()
    return this.#heap.removeAt(0)
  }

  peek(): unknown {
    return this.#front.length > 0 ? this.#front.at(-1) : this.#heap.first
  }

  /** An array gives back by itself what it does not need. */
  shrink(): void {}
}
