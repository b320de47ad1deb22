import { type Crdt, GSet, LWWMap, ORMap, ORMultiMap, ORSet, PNCounterMap } from '@troupe/crdt'
import { VersionedMap } from '@troupe/crdt/spi'
import { inspect } from 'node:util'
import { shortened } from '../terminal.ts'
import { encode } from '../values.ts'

/** Encodes any value for display, even refs and CRDTs. Large values become truncated strings. */
export function shownJson(value: unknown): string {
  const text =
    encoded(() => value) ??
    encoded(() => JSON.parse(JSON.stringify(value, plain))) ??
    JSON.stringify(inspect(value))
  return text.length > LENGTH_MAX ? JSON.stringify(shortened(text, LENGTH_MAX)) : text
}

/**
 * Like `shownJson(crdt.toJSON())`, but reads a large collection only until the text is certain to be truncated. Sorts
 * the sets inside a map, so that replicas with equal entries show them alike.
 */
export function shownCrdt(crdt: Crdt): string {
  // A lower bound of the length of the text so far.
  let length = 0
  const counted = <T>(value: T): T => {
    length += shownJson(value).length
    return value
  }
  const first = <T, R>(items: Iterable<T>, show: (item: T) => R): R[] => {
    const shown: R[] = []
    for (const item of items) {
      shown.push(show(item))
      if (length > LENGTH_MAX) break
    }
    return shown
  }
  const record = <V>(entries: Iterable<[string, V]>, show: (value: V) => unknown): object =>
    Object.fromEntries(first(entries, ([key, value]) => [counted(key), show(value)]))
  const startOf = (value: Pick<Crdt, 'toJSON'>): unknown => {
    if (value instanceof GSet || value instanceof ORSet) {
      const elements = first(value.values(), counted)
      return value === crdt ? elements : sorted(elements)
    }
    if (value instanceof LWWMap || value instanceof VersionedMap || value instanceof PNCounterMap)
      return record(value.entries(), counted)
    if (value instanceof ORMap || value instanceof ORMultiMap)
      return record(value.entries(), startOf)
    return value === crdt ? value.toJSON() : counted(value.toJSON())
  }
  return shownJson(startOf(crdt))
}

function sorted(elements: readonly unknown[]): unknown[] {
  return elements
    .map((element) => ({ element, text: shownJson(element) }))
    .sort((a, b) => (a.text < b.text ? -1 : 1))
    .map(({ element }) => element)
}

function encoded(value: () => unknown): string | undefined {
  try {
    return encode(value(), 'value', Infinity)
  } catch {
    return undefined
  }
}

function plain(_key: string, value: unknown): unknown {
  if (value instanceof Map || value instanceof Set) return [...value]
  return value instanceof Error || typeof value === 'bigint' ? String(value) : value
}

const LENGTH_MAX = 50_000
