import { expect, it } from 'vitest'
import { RowWatch } from './row-watch.ts'

const reader = { decode: JSON.parse, mayChange: () => false }

it.each([
  [10, 128],
  [10_000, 6],
])('RowWatch keeps few of 1,000 unchanged rows of %i characters', (length, most) => {
  const watch = new RowWatch()
  const text = JSON.stringify({ note: 'x'.repeat(length) })
  const rows = Array.from({ length: 1_000 }, (_, i) => watch.lend(`${i}`, text, reader))

  // A change shows whether the row is still kept.
  const kept = (rows as { note: string }[]).filter((row) => {
    const { note } = row
    row.note = ''
    const isKept = watch.findLostChange(undefined, undefined) !== undefined
    row.note = note
    return isKept
  })

  expect(kept).toEqual([...rows.slice(0, most), rows.at(-1)])
})
