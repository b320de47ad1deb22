import { inspect } from 'node:util'
import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { VersionedMap } from './versioned-map.ts'

const at = (revision: number, generation = 0, era = 0) => ({ era, generation, revision })

function mapAt(wallMs: number) {
  const stamp = () => ({ wallMs, counter: 0, replica: 'a' })
  return VersionedMap.create<unknown>({ id: `node-${wallMs}`, stamp, observe: () => false })
}

describe('VersionedMap', () => {
  it.each([
    ['revision', at(9), at(10)],
    ['generation', at(9), at(1, 1)],
    ['era', at(9, 9), at(1, 0, 1)],
  ])('keeps the entry with the higher %s, whatever the clocks say', (_, lower, higher) => {
    const [fast, slow] = [mapAt(9e12), mapAt(1)]
    fast.setVersion('removed', lower, undefined)
    fast.setVersion('put', lower, 'old')
    slow.setVersion('removed', higher, 'new')
    slow.setVersion('put', higher, undefined)

    mergeState(fast, encodeState(slow))
    fast.setVersion('removed', lower, 'late')

    expect(fast.toJSON()).toEqual({ removed: 'new' })
  })

  it('gives equal digests to nodes that copy the same state, and no change to a repeated copy', () => {
    const [one, other] = [mapAt(1), mapAt(2)]
    for (const map of [one, other]) map.setVersion('vase', at(3), { cents: 5, tags: ['a'] })
    const { changes } = one

    one.setVersion('vase', at(3), { cents: 5, tags: ['a'] })

    expect([one.digest, one.changes]).toEqual([other.digest, changes])
  })

  it.each([
    ['an object', { a: 1, b: 2 }, { b: 2, a: 1 }],
    ['a Set', new Set(['a', 'b']), new Set(['b', 'a'])],
    ['a Map', new Map(Object.entries({ a: 1, b: 2 })), new Map(Object.entries({ b: 2, a: 1 }))],
  ])('takes another order of %s for another value', (_, first, second) => {
    const map = mapAt(1)
    map.setVersion('vase', at(3), first)

    map.setVersion('vase', at(3), second)

    expect(inspect(map.get('vase'))).toBe(inspect(second))
  })

  it('lets each later value of one version replace the earlier one on all replicas', () => {
    const [writer, reader] = [mapAt(1_000), mapAt(1_000)]

    for (const value of [3, 1, undefined, 2, 3]) {
      writer.setVersion('vase', at(1), value)
      mergeState(reader, encodeState(writer))
      expect(reader.get('vase')).toBe(value)
    }
  })

  it('keeps its encoding and digest, which nodes of different releases compare', () => {
    const map = mapAt(1_000)
    map.setVersion('a', at(3, 2, 1), 5)
    map.setVersion('b', at(4), undefined)

    expect(Buffer.from(encodeState(map)).toString('hex')).toBe(
      '010161010203000305020162000004e80700',
    )
    expect(map.digest).toEqual({ high: 1821613284, low: 1045606644 })
  })

  it('releases the memory of a removed entry with its tombstone', () => {
    const map = mapAt(1_000)
    map.setVersion('vase', at(1), 'x'.repeat(5_000))
    expect(map.heapBytes).toBeGreaterThan(5_000)
    map.setVersion('vase', at(2), undefined)

    expect([map.forgetTombstones(1_000), map.tombstones]).toEqual([0, 1])
    map.compareRemovalsSince(1_001)
    expect(map.digest).toEqual(mapAt(1).digest)
    expect([map.forgetTombstones(1_001), map.tombstones, map.heapBytes]).toEqual([1, 0, 0])
  })

  /** The estimate for the last of 100 entries. */
  function bytesOf(valueOf: (i: number) => unknown): number {
    const map = mapAt(1)
    for (let i = 1; i < 100; i++) map.setVersion(`id-${i}`, at(1), valueOf(i))
    const before = map.heapBytes
    map.setVersion('last', at(1), valueOf(100))
    return map.heapBytes - before
  }

  it('counts the names of an object that is keyed by ids, but not those of a record', () => {
    const objectOf = (nameOf: (k: number) => string) =>
      Object.fromEntries(Array.from({ length: 20 }, (_, k) => [nameOf(k), true]))
    const wordOf = (n: number) => String(n).replaceAll(/\d/g, (digit) => 'abcdefghij'[+digit]!)

    expect(bytesOf(() => objectOf((k) => `address-line-${k}`))).toBeLessThan(700)
    for (const nameOf of [String, wordOf])
      expect(bytesOf((i) => objectOf((k) => nameOf(20 * i + k)))).toBeGreaterThan(2_500)
    expect(bytesOf(() => ({ 900: true }))).toBeGreaterThan(7_200)
  })

  it('counts two bytes for each character of a string that is not Latin-1', () => {
    expect(bytesOf(() => 'я'.repeat(100)) - bytesOf(() => 'é'.repeat(100))).toBe(100)
  })
})
