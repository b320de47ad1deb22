/** Where the messages of users wait once there is more than one. `undefined` cannot be an entry. */
export interface MailboxQueue {
  readonly size: number
  /** How many places there are: what the queue costs, however empty it is. */
  readonly places: number
  push(entry: unknown): void
  /** Puts `entry` in front of all others. */
  pushFront(entry: unknown): void
  /** The next entry; undefined when there is none. */
  take(): unknown
  /** Returns the next entry without removing it. */
  peek(): unknown
  /** Gives back the memory of a burst. Called while it is empty. */
  shrink(): void
}

/**
 * A queue in a circle of places that grows by doubling: nothing is allocated or moved per entry.
 * `undefined` cannot be an entry.
 *
 * Invariant: at least one place stays free, so that `#head === #tail` means empty.
 */
export class Ring implements MailboxQueue {
  #places: unknown[] = slots(PLACES_MIN)
  #mask = PLACES_MIN - 1
  #head = 0
  #tail = 0

  get size(): number {
    return (this.#tail - this.#head) & this.#mask
  }

  get isEmpty(): boolean {
    return this.#head === this.#tail
  }

  /** How many places there are: what the queue costs, however empty it is. */
  get places(): number {
    return this.#mask + 1
  }

  push(entry: unknown): void {
    const tail = this.#tail
    this.#places[tail] = entry
    this.#tail = (tail + 1) & this.#mask
    if (this.#tail === this.#head) this.#grow()
  }

  /** Puts `entry` in front of all others. */
  pushFront(entry: unknown): void {
    this.#head = (this.#head - 1) & this.#mask
    this.#places[this.#head] = entry
    if (this.#tail === this.#head) this.#grow()
  }

  /** The oldest entry; undefined when there is none. */
  take(): unknown {
    const head = this.#head
    if (head === this.#tail) return undefined
    const entry = this.#places[head]
    this.#places[head] = undefined
    this.#head = (head + 1) & this.#mask
    return entry
  }

  peek(): unknown {
    return this.#places[this.#head]
  }

  shrink(): void {
    this.#places = slots(PLACES_MIN)
    this.#mask = PLACES_MIN - 1
    this.#head = this.#tail = 0
  }

  /** Called with every place taken. */
  #grow(): void {
    const old = this.#places
    const size = old.length
    const places = slots(size * 2)
    for (let i = 0; i < size; i++) places[i] = old[(this.#head + i) & this.#mask]
    this.#places = places
    this.#mask = size * 2 - 1
    this.#head = 0
    this.#tail = size
  }
}

/**
 * Empty places, known to be of one size from the start and filled at once: many times faster than `Array.from`,
 * which calls a function for each place, and than setting `length`, which is a call into the engine.
 */
export function slots(count: number): unknown[] {
  // oxlint-disable-next-line unicorn/no-new-array -- no other way says the size beforehand
  return new Array<unknown>(count).fill(undefined)
}

const PLACES_MIN = 8
