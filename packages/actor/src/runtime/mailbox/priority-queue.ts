import { Heap } from '../../base/heap.ts'
import type { MailboxQueue } from '../../base/ring.ts'

/** A mailbox queue ordered by priority, and then by arrival. Entries from `pushFront` precede all others. */
export class PriorityQueue implements MailboxQueue {
  readonly #priorityOf: (entry: unknown) => number
  readonly #heap = new Heap<unknown>()
  /** The stack of entries from `pushFront`. */
  readonly #pushedToFront: unknown[] = []

  /** `priorityOf`: lower numbers come out first. */
  constructor(priorityOf: (entry: unknown) => number) {
    this.#priorityOf = priorityOf
  }

  get size(): number {
    return this.#heap.size + this.#pushedToFront.length
  }

  get slotCount(): number {
    return this.size
  }

  push(entry: unknown): void {
    this.#heap.push(entry, this.#priorityOf(entry))
  }

  pushFront(entry: unknown): void {
    this.#pushedToFront.push(entry)
  }

  take(): unknown {
    if (this.#pushedToFront.length > 0) return this.#pushedToFront.pop()
    return this.#heap.removeAt(0)
  }

  peek(): unknown {
    return this.#pushedToFront.length > 0 ? this.#pushedToFront.at(-1) : this.#heap.first
  }

  /** Does nothing, because arrays release unused memory automatically. */
  shrink(): void {}
}
