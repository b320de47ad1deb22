import { isKeyBefore } from './rows.ts'
import { SortedSet } from './sorted-set.ts'
import type { Row, RowChange, RowRange } from './store.ts'

type Bounds = Pick<RowRange, 'from' | 'to'>

/** Rows in memory, in key order. */
export class RowMap {
  readonly #values = new Map<string, Uint8Array>()
  readonly #keys = new SortedSet<string>(isKeyBefore)

  get(key: string): Uint8Array | undefined {
    return this.#values.get(key)
  }

  /** Yields the rows with `from <= key < to`. The map must not change meanwhile. */
  *between({ from, to, reverse }: Bounds & Pick<RowRange, 'reverse'>): Generator<Row> {
    for (const key of reverse === true ? this.#keys.before(to) : this.#keys.from(from)) {
      if (isKeyBefore(key, from) || !isKeyBefore(key, to)) return
      yield { key, bytes: this.#values.get(key) as Uint8Array }
    }
  }

  all(): Row[] {
    return Array.from(this.#keys.from(''), (key) => ({ key, bytes: this.get(key) as Uint8Array }))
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

/** Reduces `changes` to equivalent disjoint ranges and distinct keys. Apply the puts last. */
export function netChanges(changes: readonly RowChange[]): {
  readonly ranges: readonly Bounds[]
  readonly deletes: readonly string[]
  readonly puts: readonly Row[]
} {
  const puts = new RowMap()
  const deletes = new Set<string>()
  const ranges: Bounds[] = []
  for (const change of changes) {
    puts.apply(change)
    if (change.type === 'Put') deletes.delete(change.key)
    else if (change.type === 'Delete') deletes.add(change.key)
    else if (isKeyBefore(change.from, change.to)) ranges.push(change)
  }
  return { ranges: merged(ranges), deletes: [...deletes], puts: puts.all() }
}

function merged(ranges: readonly Bounds[]): Bounds[] {
  const disjoint: { from: string; to: string }[] = []
  const sorted = ranges.toSorted((a, b) =>
    a.from === b.from ? 0 : isKeyBefore(a.from, b.from) ? -1 : 1,
  )
  for (const { from, to } of sorted) {
    const last = disjoint.at(-1)
    if (last === undefined || isKeyBefore(last.to, from)) disjoint.push({ from, to })
    else if (isKeyBefore(last.to, to)) last.to = to
  }
  return disjoint
}
