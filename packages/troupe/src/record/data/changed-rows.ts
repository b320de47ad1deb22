import { isKeyBefore, SortedSet } from '@troupe/persistence/spi'
import type { KeyRange } from '../record.ts'

/** Encoded row values by path, in which a scan finds its range without visiting the rest. Undefined deletes the row. */
export class ChangedRows extends Map<string, string | undefined> {
  /** The paths in key order. Built by the first scan, so that changes without a scan do not pay for it. */
  #sorted: SortedSet<string> | undefined

  override set(path: string, text: string | undefined): this {
    this.#sorted?.add(path)
    return super.set(path, text)
  }

  override delete(path: string): boolean {
    this.#sorted?.delete(path)
    return super.delete(path)
  }

  override clear(): void {
    this.#sorted = undefined
    super.clear()
  }

  /** Returns the paths with `from <= path < to`, in key order. */
  pathsIn({ from, to }: KeyRange): string[] {
    const paths: string[] = []
    if (this.size === 0) return paths
    if (this.#sorted === undefined) {
      this.#sorted = new SortedSet(isKeyBefore)
      for (const path of this.keys()) this.#sorted.add(path)
    }
    for (const path of this.#sorted.from(from)) {
      if (!isKeyBefore(path, to)) break
      paths.push(path)
    }
    return paths
  }
}
