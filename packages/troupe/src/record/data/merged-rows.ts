import type { Row, RowRange } from '@troupe/persistence'
import { isKeyBefore } from '@troupe/persistence/spi'
import type { KeyRange } from '../record.ts'
import type { ChangedRows } from './changed-rows.ts'
import type { Changes } from './entity-data.ts'
import { textOf } from './layout.ts'

export interface Scan extends KeyRange {
  readonly reverse: boolean
  /** The most rows to return. May be Infinity. */
  readonly limit: number
}

export type ReadRange = (range: RowRange) => Promise<readonly Row[]>

/**
 * Iterates over the stored rows in `scan`, with unwritten changes applied on top. `layers` holds those changes, oldest
 * first. Later changes to `layers` are not seen.
 */
export function mergedRows(
  scan: Scan,
  layers: readonly ChangedRows[],
  read: ReadRange,
): AsyncGenerator<readonly [key: string, text: string]> {
  const changes = new Map<string, string | undefined>()
  for (const layer of layers)
    for (const key of layer.pathsIn(scan)) changes.set(key, layer.get(key))
  return merge(scan, changes, read)
}

async function* merge(
  scan: Scan,
  changes: Changes,
  read: ReadRange,
): AsyncGenerator<readonly [string, string]> {
  const { reverse } = scan
  const precedes = (a: string, b: string): boolean =>
    reverse ? isKeyBefore(b, a) : isKeyBefore(a, b)
  const puts = [...changes].filter((change): change is [string, string] => change[1] !== undefined)
  // Sort in reverse scan order, so that `pop` returns the next row.
  puts.sort(([a], [b]) => (precedes(a, b) ? 1 : -1))
  let { from, to, limit: left } = scan
  for (let size = FIRST_PAGE; left > 0 && isKeyBefore(from, to); size = PAGE_ROWS) {
    const range = {
      from,
      to,
      reverse,
      limit: Math.min(size, left + changes.size),
      bytesMax: PAGE_BYTES,
    }
    const page = await read(range)
    for (const { key, bytes } of page) {
      while (puts.length > 0 && precedes((puts.at(-1) as [string, string])[0], key)) {
        yield puts.pop() as [string, string]
        if (--left === 0) return
      }
      if (changes.has(key)) continue
      yield [key, textOf(bytes)]
      if (--left === 0) return
    }
    if (isLastPage(page, range)) break
    const { key } = page.at(-1) as Row
    if (reverse) to = key
    else from = `${key}\0`
  }
  while (puts.length > 0 && left-- > 0) yield puts.pop() as [string, string]
}

export function isLastPage(page: readonly Row[], { limit, bytesMax }: RowRange): boolean {
  return page.length < limit && page.reduce((sum, { bytes }) => sum + bytes.length, 0) < bytesMax
}

export const PAGE_ROWS = 1_000
export const PAGE_BYTES: number = 1024 * 1024
/** The row limit of the first page. It is low, because apps often stop iterating early. */
const FIRST_PAGE = 100
