import { heapBytesOf, type Holder, Holding, type Memory } from '../memory.ts'

/** Caches one entity's collection values until the node needs the memory. Pure. */
export class RowCache implements Holder {
  readonly #memory: Memory
  readonly #holding = new Holding(this)
  readonly #values = new Map<string, string | null>()
  #bytes = 0

  constructor(memory: Memory) {
    this.#memory = memory
  }

  /** Returns null for a row known to be absent, or undefined on a cache miss. */
  get(path: string): string | null | undefined {
    const text = this.#values.get(path)
    if (text !== undefined) this.#memory.use(this.#holding, 'Cache', this.#bytes)
    return text
  }

  set(path: string, text: string | null): void {
    const before = this.#values.get(path)
    this.#bytes += sizeOf(path, text) - (before === undefined ? 0 : sizeOf(path, before))
    this.#values.set(path, text)
    this.#memory.use(this.#holding, 'Cache', this.#bytes)
  }

  release(): true {
    this.#memory.free(this.#holding)
    this.#values.clear()
    this.#bytes = 0
    return true
  }
}

/** Estimates an entry's memory. A map entry takes about 100 bytes besides its strings. */
function sizeOf(path: string, text: string | null): number {
  return 2 * path.length + heapBytesOf(text ?? '') + 100
}
