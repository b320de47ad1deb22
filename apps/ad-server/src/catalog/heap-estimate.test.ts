import { describe, expect, it } from 'vitest'
import { importBytes, mayFitAsJson, mayFitAsYaml, mayFitImported } from './heap-estimate.ts'

const HEAP_BYTES = 21_000_000
const WORDS = 'a: [b, c] '.repeat(10_000)

describe('mayFitAsYaml', () => {
  it.each([
    ['a comment', `# ${WORDS}`],
    ['a block of text', `name: >\n  ${WORDS}`],
    ['a single-quoted string', `name: '${WORDS}'`],
    ['an unquoted string', `name: ${'x'.repeat(100_000)}`],
    ['escapes', `name: "${'\\u00e9'.repeat(16_000)}"`],
  ])('accepts 100 kB of %s', (_, text) => {
    expect(mayFitAsYaml(text, HEAP_BYTES)).toBe(true)
  })

  it.each([
    ['values', `- ${WORDS}`],
    ['a double-quoted string', `name: "${'x'.repeat(100_000)}"`],
  ])('accepts 100 kB of %s only in a larger heap', (_, text) => {
    expect(mayFitAsYaml(text, HEAP_BYTES)).toBe(false)
    expect(mayFitAsYaml(text, 10 * HEAP_BYTES)).toBe(true)
  })
})

describe('mayFitAsJson', () => {
  it('accepts 20,000 objects only in a larger heap', () => {
    const text = JSON.stringify(Array.from({ length: 20_000 }, () => ({ url: '/' })))
    expect(mayFitAsJson(text, HEAP_BYTES)).toBe(false)
    expect(mayFitAsJson(text, 10 * HEAP_BYTES)).toBe(true)
  })

  it('does not count the macros in a URL as objects', () => {
    expect(mayFitAsJson(JSON.stringify({ url: '{id}'.repeat(20_000) }), HEAP_BYTES)).toBe(true)
  })
})

describe('mayFitImported', () => {
  const heapBytes = 28_000_000

  it('counts a shared list each time that it is used', () => {
    const pages = Array.from({ length: 100 }, () => ({ url: '/' }))
    const sites = (length: number): object[] => Array.from({ length }, () => ({ pages }))
    expect(mayFitImported(sites(5), 0, heapBytes)).toBe(true)
    expect(mayFitImported(sites(100), 0, heapBytes)).toBe(false)
  })

  it('counts the length of texts', () => {
    expect(mayFitImported({ url: 'x'.repeat(100_000) }, 0, heapBytes)).toBe(true)
    expect(mayFitImported({ url: 'x'.repeat(300_000) }, 0, heapBytes)).toBe(false)
  })

  it('counts a slot once if both its page and its site list it', () => {
    const slots = Array.from({ length: 100 }, (_, i) => ({ slotId: `s${i}` }))
    expect(importBytes({ pages: [{ slots }], slots })).toBe(importBytes({ pages: [{ slots }] }))
    expect(importBytes({ pages: [null], slots })).toBeGreaterThan(importBytes({ slots }))
  })

  it('refuses a list that contains itself', () => {
    const list: unknown[] = []
    list.push(list)
    expect(mayFitImported(list, 0, heapBytes)).toBe(false)
  })
})
