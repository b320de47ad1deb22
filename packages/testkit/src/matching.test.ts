import { describe, expect, it } from 'vitest'
import { matches } from './matching.ts'

class Secret {
  readonly #value: number
  constructor(value: number) {
    this.#value = value
  }
  reveal(): number {
    return this.#value
  }
}

class Comparable {
  readonly #value: number
  constructor(value: number) {
    this.#value = value
  }
  equals(other: unknown): boolean {
    return other instanceof Comparable && other.#value === this.#value
  }
}

const secret = new Secret(1)

describe('the matches function that probes use to compare messages', () => {
  it.each([
    ['the same primitive', 3, 3],
    ['NaN', Number.NaN, Number.NaN],
    ['null', null, null],
    ['equal records', { a: [1, { b: 'x' }] }, { a: [1, { b: 'x' }] }],
    ['fields in another order', { a: 1, b: 2 }, { b: 2, a: 1 }],
    ['empty arrays', [], []],
    ['empty records', {}, {}],
    ['equal maps', new Map([['k', { v: 1 }]]), new Map([['k', { v: 1 }]])],
    ['equal sets', new Set([1, 2]), new Set([2, 1])],
    ['equal bytes', Uint8Array.of(1, 2), Uint8Array.of(1, 2)],
    ['equal dates', new Date(5), new Date(5)],
    ['instances whose equals() returns true', new Comparable(1), new Comparable(1)],
    ['the same instance of a class with private fields', { secret }, { secret }],
  ])('returns true for equal values: %s', (_, actual, expected) => {
    expect(matches(actual, expected)).toBe(true)
  })

  it.each([
    ['different primitives', 3, 4],
    ['0 and -0', 0, -0],
    ['null instead of a record', null, {}],
    ['a record instead of null', {}, null],
    ['a missing field', { a: 1 }, { a: 1, b: 2 }],
    ['an extra field', { a: 1, b: 2 }, { a: 1 }],
    ['an undefined field instead of a missing field', { a: undefined }, {}],
    ['a difference in a nested value', { a: [{ b: 1 }] }, { a: [{ b: 2 }] }],
    ['a longer array', [1, 2], [1]],
    ['an array instead of a record', [], {}],
    ['a Set instead of a Map', new Set([1]), new Map([[1, 1]])],
    ['maps with different values', new Map([['k', 1]]), new Map([['k', 2]])],
    ['a non-empty map instead of an empty map', new Map([['k', 1]]), new Map()],
    ['different dates', new Date(1), new Date(2)],
    ['different bytes', Uint8Array.of(1), Uint8Array.of(2)],
    ['instances whose equals() returns false', new Comparable(1), new Comparable(2)],
    ['two instances with only private fields', new Secret(1), new Secret(1)],
  ])('returns false for different values: %s', (_, actual, expected) => {
    expect(matches(actual, expected)).toBe(false)
  })
})
