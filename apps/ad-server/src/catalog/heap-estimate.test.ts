import { describe, expect, it } from 'vitest'
import { importBytes, mayFitAsJson, mayFitAsYaml, mayFitImported } from './heap-estimate.ts'

const HEAP_BYTES = 22_000_000
const WORDS = 'a: [b, c] '.repeat(10_000)

describe('mayFitAsYaml', () => {
  // The sizes are those that the parser keeps for one item, on Node.js 26.
  it.each([
    ['a block map with one key-value pair', '  - url: /1000\n', 2_110],
    ['a key-value pair of a long block map', '  key1000: 1\n', 1_130],
    ['an item of a flow list', 'c1000,', 880],
  ])(
    "estimates the parser's heap usage for %s at 90 to 102 %% of the measured value",
    (_, item, bytes) => {
      const text = `list:${item.endsWith(',') ? ' [' : '\n'}${item.repeat(10_000)}`
      const heapFor = (share: number): number => ((20_000_000 + share * 10_000 * bytes) * 25) / 24
      expect(mayFitAsYaml(text, heapFor(0.9))).toBe(false)
      expect(mayFitAsYaml(text, heapFor(1.02))).toBe(true)
    },
  )

  it.each([
    ['a comment', `# ${WORDS}`],
    ['a block scalar', `name: >\n  ${WORDS}`],
    ['a single-quoted string', `name: '${WORDS}'`],
    ['an unquoted string', `name: ${'x'.repeat(100_000)}`],
    ['a string of Unicode escapes', `name: "${'\\u00e9'.repeat(16_000)}"`],
  ])('returns true for a 22 MB heap and 100 kB of YAML that is cheap to parse: %s', (_, text) => {
    expect(mayFitAsYaml(text, HEAP_BYTES)).toBe(true)
  })

  it.each([
    ['many small values', `- ${WORDS}`],
    ['a double-quoted string', `name: "${'x'.repeat(100_000)}"`],
  ])(
    'returns false for a 22 MB heap and 100 kB of YAML that is expensive to parse: %s',
    (_, text) => {
      expect(mayFitAsYaml(text, HEAP_BYTES)).toBe(false)
      expect(mayFitAsYaml(text, 10 * HEAP_BYTES)).toBe(true)
    },
  )
})

describe('mayFitAsJson', () => {
  it('returns false for 20,000 objects and a 22 MB heap, and true for a heap ten times as large', () => {
    const text = JSON.stringify(Array.from({ length: 20_000 }, () => ({ url: '/' })))
    expect(mayFitAsJson(text, HEAP_BYTES)).toBe(false)
    expect(mayFitAsJson(text, 10 * HEAP_BYTES)).toBe(true)
  })

  it('does not count braces inside a string, such as URL macros, as objects', () => {
    expect(mayFitAsJson(JSON.stringify({ url: '{id}'.repeat(20_000) }), HEAP_BYTES)).toBe(true)
  })
})

describe('the heap estimate for an imported catalog', () => {
  const heapBytes = 43_000_000

  it('mayFitImported counts the memory of a list once for each reference to the list', () => {
    const pages = Array.from({ length: 100 }, () => ({ url: '/' }))
    const sites = (length: number): object[] => Array.from({ length }, () => ({ pages }))
    expect(mayFitImported(sites(5), 0, heapBytes)).toBe(true)
    expect(mayFitImported(sites(100), 0, heapBytes)).toBe(false)
  })

  it('mayFitImported returns false if a string is too long for the heap', () => {
    expect(mayFitImported({ url: 'x'.repeat(100_000) }, 0, heapBytes)).toBe(true)
    expect(mayFitImported({ url: 'x'.repeat(300_000) }, 0, heapBytes)).toBe(false)
  })

  it('importBytes counts an ad slot once, even if both the page and the site list that slot', () => {
    const slots = Array.from({ length: 100 }, (_, i) => ({ slotId: `s${i}` }))
    expect(importBytes({ pages: [{ slots }], slots })).toBe(importBytes({ pages: [{ slots }] }))
    expect(importBytes({ pages: [null], slots })).toBeGreaterThan(importBytes({ slots }))
  })

  it('mayFitImported returns false for a list that contains itself', () => {
    const list: unknown[] = []
    list.push(list)
    expect(mayFitImported(list, 0, heapBytes)).toBe(false)
  })
})
