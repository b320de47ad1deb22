import { isKeyBefore } from './rows.ts'
import { SortedSet } from './sorted-set.ts'
import type { Row, RowChange, RowRange } from './store.ts'

/** Rows in memory, in key order. */
export class RowMap {
  readonly #values = new Map<string, Uint8Array>()
  readonly #keys = new SortedSet<string>(isKeyBefore)

  get(key: string): Uint8Array | undefined {
    return this.#values.get(key)
  }

  /** The rows with `from <= key < to`. The map must not change during the iteration. */
  *between({ from, to, reverse }: Pick<RowRange, 'from' | 'to' | 'reverse'>): Generator<Row> {
    for (const key of reverse === true ? this.#keys.before(to) : this.#keys.from(from)) {
      if (isKeyBefore(key, from) || !isKeyBefore(key, to)) return
      yield { key, bytes: this.#values.get(key) as Uint8Array }
    }
  }

  apply(change: RowChange): void {
    if (change.type === 'Put') {
      this.#keys.add(change.key)
      this.#values.set(change.key, change.bytes)
      return
    }
    for (const { key } of change.type === 'Delete' ? [change] : [...this.between(change)]) {
      this.#keys.delete(key)
      this.#values.delete(key)
    }
  }
}
