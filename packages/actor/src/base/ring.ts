/** Holds an actor's user messages once more than one is waiting. `undefined` cannot be an entry. */
export interface MailboxQueue {
  readonly size: number
  /** The number of allocated slots, including empty ones. */
  readonly slotCount: number
  push(entry: unknown): void
  pushFront(entry: unknown): void
  /** Removes and returns the next entry, or undefined. */
  take(): unknown
  /** Returns the next entry without removing it. */
  peek(): unknown
  /** Returns the entry that has `age` entries behind it. A queue with priorities lacks this method. */
  peekFromBack?(age: number): unknown
  /** Releases memory after a burst. The queue must be empty. */
  shrink(): void
}

/**
 * A ring buffer that grows by doubling, with no allocation or copying per entry. `undefined` cannot be an entry.
 *
 * Invariant: at least one slot stays free, so `#head === #tail` means empty.
 */
export class Ring implements MailboxQueue {
  #slots: unknown[] = allocateSlots(SLOTS_MIN)
  #mask = SLOTS_MIN - 1
  #head = 0
  #tail = 0

  get size(): number {
    return (this.#tail - this.#head) & this.#mask
  }

  get isEmpty(): boolean {
    return this.#head === this.#tail
  }

  get slotCount(): number {
    return this.#mask + 1
  }

  push(entry: unknown): void {
    const tail = this.#tail
    this.#slots[tail] = entry
    this.#tail = (tail + 1) & this.#mask
    if (this.#tail === this.#head) this.#grow()
  }

  pushFront(entry: unknown): void {
    this.#head = (this.#head - 1) & this.#mask
    this.#slots[this.#head] = entry
    if (this.#tail === this.#head) this.#grow()
  }

  take(): unknown {
    const head = this.#head
    if (head === this.#tail) return undefined
    const entry = this.#slots[head]
    this.#slots[head] = undefined
    this.#head = (head + 1) & this.#mask
    return entry
  }

  peek(): unknown {
    return this.#slots[this.#head]
  }

  peekFromBack(age: number): unknown {
    return this.#slots[(this.#tail - 1 - age) & this.#mask]
  }

  shrink(): void {
    this.#slots = allocateSlots(SLOTS_MIN)
    this.#mask = SLOTS_MIN - 1
    this.#head = this.#tail = 0
  }

  /** Doubles the buffer, which must be full. */
  #grow(): void {
    const old = this.#slots
    const size = old.length
    const slots = allocateSlots(size * 2)
    for (let i = 0; i < size; i++) slots[i] = old[(this.#head + i) & this.#mask]
    this.#slots = slots
    this.#mask = size * 2 - 1
    this.#head = 0
    this.#tail = size
  }
}

/**
 * Allocates `count` empty slots. This is many times faster than `Array.from`, which calls a function per slot, or
 * setting `length`, which calls into the engine.
 */
export function allocateSlots(count: number): unknown[] {
  // oxlint-disable-next-line unicorn/no-new-array -- only the constructor preallocates
  return new Array<unknown>(count).fill(undefined)
}

const SLOTS_MIN = 8
