/**
 * The recently used values of all collections of a node, bounded in bytes. Pure.
 *
 * It has two generations. When the young one is full the old one is dropped, and a hit in the old one moves the value.
 */
export class RowCache {
  readonly #generationBytes: number
  #young = new Map<string, string | null>()
  #old = new Map<string, string | null>()
  #bytes = 0
  #scopes = 0

  constructor(bytesMax: number) {
    this.#generationBytes = bytesMax / 2
  }

  /** A prefix for keys that was never used before. An owner forgets its values by taking a new one. */
  newScope(): string {
    return `${++this.#scopes}/`
  }

  /** Null if the row is known to be absent. */
  get(key: string): string | null | undefined {
    const young = this.#young.get(key)
    if (young !== undefined) return young
    const old = this.#old.get(key)
    if (old !== undefined) this.set(key, old)
    return old
  }

  set(key: string, text: string | null): void {
    const before = this.#young.get(key)
    this.#bytes += sizeOf(key, text) - (before === undefined ? 0 : sizeOf(key, before))
    this.#young.set(key, text)
    if (this.#bytes < this.#generationBytes) return
    this.#old = this.#young
    this.#young = new Map()
    this.#bytes = 0
  }
}

/** A character can take two bytes, and an entry of a map about 100. */
function sizeOf(key: string, text: string | null): number {
  return 2 * (key.length + (text?.length ?? 0)) + 100
}
