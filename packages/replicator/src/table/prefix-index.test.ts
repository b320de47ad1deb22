import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PrefixIndex } from './prefix-index.ts'

function indexed(blockSize?: number) {
  const entries = new Map<string, { readonly name: string }>()
  const index = new PrefixIndex(entries, blockSize)
  const counts = { reads: 0 }
  function add(name: string): void {
    if (entries.has(name)) return
    const entry = {
      get name() {
        counts.reads++
        return name
      },
    }
    entries.set(name, entry)
    index.onAdded(entry)
  }
  function remove(name: string): void {
    if (entries.delete(name)) index.onRemoved()
  }
  function readsOf(act: () => unknown): number {
    counts.reads = 0
    act()
    return counts.reads
  }
  return { entries, index, add, remove, readsOf }
}

describe('PrefixIndex', () => {
  it('finds the same entries in the same order as a scan, while entries come and go', async () => {
    const name = fc.string({ unit: fc.constantFrom('a', 'b', '\ud83d', '\uffff'), maxLength: 3 })
    const step = fc.tuple(fc.constantFrom('add', 'add', 'add', 'remove', 'find', 'find'), name)
    const steps = fc.array(step, { minLength: 50, maxLength: 300, size: 'max' })

    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 1, max: 8 }), steps, async (blockSize, all) => {
        const { entries, index, add, remove } = indexed(blockSize)
        for (const [type, text] of all) {
          if (type === 'add') add(text)
          else if (type === 'remove') remove(text)
          else {
            const scanned = [...entries.values()].filter((each) => each.name.startsWith(text))
            const places = index.find(text).map((each) => scanned.indexOf(each))
            expect(places).toEqual([...scanned.keys()])
          }
        }
      }),
      { seed: 1 },
    )
  })

  it('reads fewer than 2 % of the names once earlier searches have sorted the blocks, and sorts one block per search', () => {
    const { index, add, readsOf } = indexed()
    const size = 20 * 1_024
    expect(readsOf(() => Array.from({ length: size }, (_, i) => add(`room-${i}/`)))).toBe(0)

    const reads = Array.from({ length: 21 }, () => readsOf(() => index.find('room-7/')))

    expect(Math.max(...reads)).toBeLessThan(2 * size)
    expect(reads.at(-1)).toBeLessThan(size / 50)
    expect(index.find('room-7/')).toEqual([{ name: 'room-7/' }])
  })
})
