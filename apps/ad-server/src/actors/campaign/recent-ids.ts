/** Remembers up to `idsMax` ids for `windowMs` each, in amortized constant time. */
export class RecentIds {
  readonly #windowMs: number
  readonly #idsMax: number
  readonly #addedAt = new Map<string, number>()
  /**
   * The ids in insertion order, starting at index `#head`. Finding the oldest id in `#addedAt` would be slow after many
   * deletions.
   */
  #queue: string[] = []
  #head = 0

  constructor(windowMs: number, idsMax: number) {
    this.#windowMs = windowMs
    this.#idsMax = idsMax
  }

  get size(): number {
    return this.#addedAt.size
  }

  has(id: string, now: number): boolean {
    const at = this.#addedAt.get(id)
    return at !== undefined && now - at < this.#windowMs
  }

  /** Returns whether adding a new id would evict an unexpired id. */
  isFull(now: number): boolean {
    this.expire(now)
    return this.size >= this.#idsMax
  }

  /** Adds an id, evicting the oldest if full. Returns false if the id is already present. */
  add(id: string, now: number): boolean {
    if (this.has(id, now)) return false
    if (this.isFull(now)) this.#evict()
    this.#addedAt.set(id, now)
    this.#queue.push(id)
    return true
  }

  expire(now: number): void {
    while (this.size > 0 && !this.has(this.#queue[this.#head] as string, now)) this.#evict()
  }

  list(): string[] {
    return this.#queue.slice(this.#head)
  }

  #evict(): void {
    this.#addedAt.delete(this.#queue[this.#head++] as string)
    if (this.#head * 2 < this.#queue.length) return
    this.#queue = this.list()
    this.#head = 0
  }
}
