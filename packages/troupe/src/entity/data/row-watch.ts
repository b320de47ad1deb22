import { objectsIn } from '@troupe/crdt/spi'
import type { RowReader } from '../../record/data/layout.ts'
import { encode } from '../../values.ts'

/**
 * Finds a row that one run has read or set, and then changed in place to no effect. A row is a copy, so the change has
 * an effect only if the run writes that key again, or uses the row, a spread of it or an object in it.
 *
 * Many scans can run at once, each over more rows than fit in memory. So after its first rows, a run watches each row
 * only until it takes the next.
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
  lend(path: string, text: string, reader: RowReader): unknown {
    const value = reader.decode(text)
    this.#watch(path, value, text, reader)
    return value
  }

  /** Records that the method has set the row to `value`, which is encoded as `text`, or has deleted it. */
  written(path: string, value?: unknown, text?: string): void {
    this.used(value)
    if (this.#rows.length > 0) (this.#writtenAt ??= new Map()).set(path, ++this.#eventCount)
    if (text !== undefined) this.#watch(path, value, text)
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

  /** Returns the path of a row whose change is lost, if any. */
  findLostChange(result: unknown, state: unknown): string | undefined {
    const changed = this.#rows.filter((row) => this.#hasUnusedChange(row))
    if (changed.length === 0) return undefined
    this.used([result, state])
    const others = this.#rows.filter(
      (row) => !changed.includes(row) && this.#usedAt?.has(row.value),
    )
    const copies = [...objectsIn(result), ...others.map(({ value }) => value)]
    return changed.find(
      (row) => !this.#isUsed(row) && !copies.some((each) => isSpread(each, row.value)),
    )?.path
  }

  #watch(path: string, value: unknown, text: string, reader?: RowReader): void {
    if (typeof value !== 'object' || value === null) return
    const newest = this.#isOver(1) ? this.#rows.at(-1) : undefined
    if (newest !== undefined && !this.#hasUnusedChange(newest)) {
      this.#rows.pop()
      this.#characters -= newest.text.length
    }
    if (this.#isOver(2)) return
    this.#rows.push({ path, value, text, reader, since: this.#eventCount })
    this.#characters += text.length
  }

  #isOver(factor: number): boolean {
    return this.#rows.length > factor * ROWS_MAX || this.#characters > factor * CHARACTERS_MAX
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
  /** The row as it is stored, or as it was set. */
  readonly text: string
  readonly reader: RowReader | undefined
  /** The last event before the method got or set the row. */
  readonly since: number
}

function hasChanged({ value, text, reader }: Watched): boolean {
  try {
    // Most rows are plain JSON without missing fields, and need neither a second decoding nor the slower `encode`.
    if (!text.includes('$type') && JSON.stringify(value) === text) return false
    const now = encode(value, 'row', Infinity)
    return now !== text && (!reader || now !== encode(reader.decode(text), 'row', Infinity))
  } catch {
    // The row could be encoded before.
    return true
  }
}

/** Whether `copy` is another object with all fields of `row`, as `{ id, ...row }` does. */
function isSpread(copy: object, row: object): boolean {
  const fields = Object.entries(row)
  if (copy === row) return false
  return fields.length > 0 && fields.every(([name, value]) => Reflect.get(copy, name) === value)
}

/** How much a run watches until its end. It keeps twice as much for rows that have changed. */
const ROWS_MAX = 128
const CHARACTERS_MAX = 64 * 1_024
