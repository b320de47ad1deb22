/** An ordered set in bounded chunks, so that an insertion or removal moves few elements. */
export class SortedSet<T> {
  readonly #isBefore: (one: T, other: T) => boolean
  /** No chunk is empty. */
  readonly #chunks: T[][] = []

  constructor(isBefore: (one: T, other: T) => boolean) {
    this.#isBefore = isBefore
  }

  get isEmpty(): boolean {
    return this.#chunks.length === 0
  }

  add(value: T): void {
    if (this.isEmpty) return void this.#chunks.push([value])
    const { chunk, at, index, isFound } = this.#find(value)
    if (isFound) return
    chunk.splice(index, 0, value)
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(at + 1, 0, chunk.splice(CHUNK_MAX / 2))
  }

  delete(value: T): void {
    const { chunk, at, index, isFound } = this.#find(value)
    if (!isFound) return
    chunk.splice(index - 1, 1)
    if (chunk.length === 0) this.#chunks.splice(at, 1)
  }

  /** Returns the first `limit` elements greater than `value`. */
  after(value: T, limit: number): T[] {
    const page: T[] = []
    let { at, index } = this.#find(value)
    for (; at < this.#chunks.length && page.length < limit; at++, index = 0) {
      page.push(...(this.#chunks[at] as T[]).slice(index, index + limit - page.length))
    }
    return page
  }

  /** Yields the elements >= `value`, ascending. The set must not change meanwhile. */
  *from(value: T): Generator<T> {
    let { at, index, isFound } = this.#find(value)
    if (isFound) index--
    for (; at < this.#chunks.length; at++, index = 0) {
      const chunk = this.#chunks[at] as T[]
      while (index < chunk.length) yield chunk[index++] as T
    }
  }

  /** Yields the elements < `value`, descending. The set must not change meanwhile. */
  *before(value: T): Generator<T> {
    let { at, index, isFound } = this.#find(value)
    if (isFound) index--
    for (; at >= 0; index = this.#chunks[--at]?.length ?? 0) {
      while (index > 0) yield (this.#chunks[at] as T[])[--index] as T
    }
  }

  /** Finds the chunk for `value`, and the index of its first greater element. */
  #find(value: T): { chunk: T[]; at: number; index: number; isFound: boolean } {
    const next = firstIndex(this.#chunks, (chunk) => this.#isBefore(value, chunk[0] as T))
    const at = Math.max(0, next - 1)
    const chunk = this.#chunks[at] ?? []
    const index = firstIndex(chunk, (each) => this.#isBefore(value, each))
    return { chunk, at, index, isFound: index > 0 && !this.#isBefore(chunk[index - 1] as T, value) }
  }
}

/** Binary search: the first index from which `holds` is true, or the length. */
export function firstIndex<T>(sorted: readonly T[], holds: (value: T) => boolean): number {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (holds(sorted[middle] as T)) high = middle
    else low = middle + 1
  }
  return low
}

const CHUNK_MAX = 512
