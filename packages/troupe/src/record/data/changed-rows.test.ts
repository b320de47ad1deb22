import { isKeyBefore, SortedSet } from '@troupe/persistence/spi'
import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { ChangedRows } from './changed-rows.ts'
import { mergedRows } from './merged-rows.ts'

describe('ChangedRows', () => {
  it('finds the same paths in a range as a filter of all paths, under random changes', async () => {
    const path = fc.string({ unit: fc.constantFrom('a', 'b', '\uE000', '\u{10000}'), maxLength: 2 })
    const action = fc.constantFrom('set', 'set', 'unset', 'delete', 'clear', 'scan', 'scan')
    const script = fc.array(fc.tuple(action, path, path), { size: 'large' })
    await fc.assert(
      fc.property(script, (steps) => {
        const rows = new ChangedRows()
        for (const [step, from, to] of steps) {
          if (step === 'set' || step === 'unset') rows.set(from, step === 'set' ? to : undefined)
          else if (step === 'delete') rows.delete(from)
          else if (step === 'clear') rows.clear()
          else {
            const plain = [...rows.keys()].filter(
              (key) => !isKeyBefore(key, from) && isKeyBefore(key, to),
            )
            expect(rows.pathsIn({ from, to })).toEqual(
              plain.sort((a, b) => (isKeyBefore(a, b) ? -1 : 1)),
            )
          }
        }
      }),
    )
  })

  it('sorts each path once, and is not iterated, when changes and scans take turns', async () => {
    const rows = new ChangedRows()
    using add = vi.spyOn(SortedSet.prototype, 'add')
    const iterate = (rows[Symbol.iterator] = vi.fn<() => MapIterator<[string, string]>>())
    for (let i = 0; i < 200; i++) {
      rows.set(`key-${i}`, `${i}`)
      const scan = { from: `key-${i}`, to: `key-${i}\0`, reverse: false, limit: Infinity }

      expect(await Array.fromAsync(mergedRows(scan, [rows], async () => []))).toEqual([
        [`key-${i}`, `${i}`],
      ])
    }
    expect([add.mock.calls.length, iterate.mock.calls.length]).toEqual([200, 0])
  })
})
