import type { MailboxQueue } from './ring.ts'

/**
 * A queue that hands out what matters most first, and of equal things the one that came first. Takes
 * the place of the ring in a mailbox with priorities.
 *
 * A binary heap: O(log n) in and out. What is put back in front comes before everything else.
 */
export class PriorityQueue implements MailboxQueue {
  readonly #priorityOf: (entry: unknown) => number
  readonly #heap: Entry[] = []
  /** What was put back, last one first out. */
  readonly #front: unknown[] = []
  #count = 0

  /** `priorityOf`: lower numbers come out first. */
  constructor(priorityOf: (entry: unknown) => number) {
    this.#priorityOf = priorityOf
  }

  get size(): number {
    return this.#heap.length + this.#front.length
  }

  get places(): number {
    return this.size
  }

  push(entry: unknown): void {
    const added: Entry = { priority: this.#priorityOf(entry), number: this.#count++, entry }
    const heap = this.#heap
    let at = heap.push(added) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!comesBefore(added, heap[parent] as Entry)) break
      heap[at] = heap[parent] as Entry
      at = parent
    }
    heap[at] = added
  }

  pushFront(entry: unknown): void {
    this.#front.push(entry)
  }

  /** What comes next; undefined when there is nothing. */
  take(): unknown {
    if (this.#front.length > 0) return this.#front.pop()
    const heap = this.#heap
    const [first] = heap
    const last = heap.pop()
    if (first === undefined || last === undefined) return undefined
    if (heap.length > 0) this.#sink(last)
    return first.entry
  }

  /** An array gives back by itself what it does not need. */
  shrink(): void {}

  /** Puts `moved` into the hole at the top. */
  #sink(moved: Entry): void {
    const heap = this.#heap
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      const right = child + 1
      if (right < heap.length && comesBefore(heap[right] as Entry, heap[child] as Entry)) {
        child = right
      }
      if (!comesBefore(heap[child] as Entry, moved)) break
      heap[at] = heap[child] as Entry
      at = child
    }
    heap[at] = moved
  }
}

interface Entry {
  readonly priority: number
  /** When it came: decides among equals. */
  readonly number: number
  readonly entry: unknown
}

function comesBefore(one: Entry, other: Entry): boolean {
  return (
    one.priority < other.priority || (one.priority === other.priority && one.number < other.number)
  )
}
