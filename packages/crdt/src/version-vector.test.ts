import { describe, expect, it } from 'vitest'
import { VersionVector } from './version-vector.ts'
import { decode, encode } from './wire/codec.ts'

const of = (steps: Record<string, number>) => VersionVector.of(new Map(Object.entries(steps)))

describe('VersionVector', () => {
  it.each([
    [{}, {}, 'Same'],
    [{ a: 1 }, { a: 1 }, 'Same'],
    [{ a: 1 }, {}, 'After'],
    [{}, { a: 1 }, 'Before'],
    [{ a: 2, b: 1 }, { a: 1, b: 1 }, 'After'],
    [{ a: 1, b: 1 }, { a: 1, b: 2 }, 'Before'],
    [{ a: 1 }, { b: 1 }, 'Concurrent'],
    [{ a: 2, b: 1 }, { a: 1, b: 2 }, 'Concurrent'],
  ] as const)('compares %j to %j as %s', (a, b, ordering) => {
    expect(of(a).compareTo(of(b))).toBe(ordering)
  })

  it('returns a new vector from increment, and leaves the original unchanged', () => {
    const one = VersionVector.empty.increment('a')

    expect([...one.increment('a').increment('b').entries()]).toEqual([
      ['a', 2],
      ['b', 1],
    ])
    expect([...one.entries()]).toEqual([['a', 1]])
    expect(VersionVector.empty.size).toBe(0)
  })

  it('merges to the maximum version of each writer', () => {
    const merged = of({ a: 1, b: 3 }).merge(of({ a: 2, c: 1 }))

    expect(merged.compareTo(of({ a: 2, b: 3, c: 1 }))).toBe('Same')
  })

  it('without() removes a writer, and of() omits writers whose version is 0', () => {
    expect(
      of({ a: 1, b: 2 })
        .without('a')
        .compareTo(of({ b: 2 })),
    ).toBe('Same')
    expect(of({ a: 0 }).size).toBe(0)
  })

  it('encodes equal vectors to the same bytes and sorted JSON, and decodes them again', () => {
    const [one, other] = [of({ a: 300, b: 1 }), of({ b: 1, a: 300 })]
    const bytes = encode(VersionVector.codec, one)

    expect(encode(VersionVector.codec, other)).toEqual(bytes)
    expect(decode(VersionVector.codec, bytes).compareTo(one)).toBe('Same')
    expect(JSON.stringify(other)).toBe('{"a":300,"b":1}')
  })

  it.each([
    ['writers out of order', [2, 1, 98, 1, 1, 97, 1]],
    ['a writer with version 0', [1, 1, 97, 0]],
  ])('throws when decoding malformed bytes: %s', (_, bytes) => {
    expect(() => decode(VersionVector.codec, Uint8Array.from(bytes))).toThrow('out of order')
  })
})
