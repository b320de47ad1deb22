import { objectsIn } from '@troupe/crdt/spi'
import { type Defaults, NO_DEFAULTS } from '../../api/defaults.ts'
import { TRANSACTION_BYTES_MAX, TRANSACTION_ROWS_MAX } from '../../record/data/entity-data.ts'
import { decode, encode } from '../../values.ts'

/**
 * Finds a row that one run has read or set, and then changed in place to no effect. A row is a copy, so the change has
 * an effect only if the run writes that key again, or uses the row or an object in it.
 *
 * A scan can read more rows than fit in memory. Beyond the size of a transaction, a row is watched only until the next.
 */
export class RowWatch {
  #rows: Watched[] = []
  #characters = 0
  /** Counts the events of the run, to tell which of two came later. */
  #eventCount = 0
  /** The last event at which each object was passed on. */
  #usedAt: WeakMap<object, number> | undefined
  /** The last event at which each path was written. */
  #writtenAt: Map<string, number> | undefined

  /** Decodes a row for the method, and watches it. */
  lend(path: string, text: string, defaults: Defaults): unknown {
    const value = defaults.fill(decode(text))
    this.#watch(path, value, text, defaults)
    return value
  }

  /** Records that the method has set the row to `value`, which is encoded as `text`, or has deleted it. */
  written(path: string, value?: unknown, text?: string): void {
    this.used(value)
    if (this.#rows.length > 0) (this.#writtenAt ??= new Map()).set(path, ++this.#eventCount)
    if (text !== undefined) this.#watch(path, value, text, NO_DEFAULTS)
  }

  /** Records that the method has stored or sent `value`. */
  used(value: unknown): void {
    if (this.#rows.length === 0) return
    const event = ++this.#eventCount
    for (const object of objectsIn(value)) (this.#usedAt ??= new WeakMap()).set(object, event)
  }

  clear(): void {
    this.#rows = []
    this.#characters = 0
  }

  /** Returns the path of a row whose change is lost, if any. `kept` holds the run's result and state. */
  findLostChange(kept: readonly unknown[]): string | undefined {
    const changed = this.#rows.filter((row) => this.#hasUnusedChange(row))
    if (changed.length > 0) this.used(kept)
    return changed.find((row) => !this.#isUsed(row))?.path
  }

  #watch(path: string, value: unknown, text: string, defaults: Defaults): void {
    if (typeof value !== 'object' || value === null) return
    const newest = this.#isOver(1) ? this.#rows.at(-1) : undefined
    if (newest !== undefined && !this.#hasUnusedChange(newest)) {
      this.#rows.pop()
      this.#characters -= newest.text.length
    }
    if (this.#isOver(2)) return
    this.#rows.push({ path, value, text, defaults, since: this.#eventCount })
    this.#characters += text.length
  }

  /** Whether the watched rows exceed the size of that many transactions. */
  #isOver(transactions: number): boolean {
    return (
      this.#rows.length > transactions * TRANSACTION_ROWS_MAX ||
      this.#characters > transactions * TRANSACTION_BYTES_MAX
    )
  }

  #hasUnusedChange(row: Watched): boolean {
    const isRewritten = (this.#writtenAt?.get(row.path) ?? 0) > row.since
    return !isRewritten && hasChanged(row) && !this.#isUsed(row)
  }

  #isUsed({ value, since }: Watched): boolean {
    return objectsIn(value)
      .values()
      .some((object) => (this.#usedAt?.get(object) ?? 0) > since)
  }
}

interface Watched {
  readonly path: string
  readonly value: object
  /** The row as it is stored, without its `defaults`. */
  readonly text: string
  readonly defaults: Defaults
  /** The last event before the method got or set the row. */
  readonly since: number
}

function hasChanged({ value, text, defaults }: Watched): boolean {
  try {
    // Most rows are plain JSON without missing fields, and need neither a second decoding nor the slower `encode`.
    if (!text.includes('$type') && JSON.stringify(value) === text) return false
    const now = encode(value, 'row', Infinity)
    return now !== text && now !== encode(defaults.fill(decode(text)), 'row', Infinity)
  } catch {
    // The row could be encoded before.
    return true
  }
}
