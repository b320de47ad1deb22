import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeState, formatDigest, type Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { HybridClock } from './hybrid-clock.ts'
import { LWWMap } from './lww-map.ts'
import { ByteReader, ByteWriter } from './wire/index.ts'

function fixture() {
  let now = 1_000_000
  const replica = (id: string, skewMs = 0) => new HybridClock(id, { wallMs: () => now + skewMs })
  const map = (clock: Replica) => LWWMap.create<string, unknown>(clock)
  return {
    replica,
    map,
    a: map(replica('a')),
    b: map(replica('b')),
    advance: (byMs: number) => void (now += byMs),
  }
}

type Numbers = LWWMap<string, unknown>
const merge = (into: Numbers, from: Numbers) => into.merge(new ByteReader(encodeState(from)))
const sync = (a: Numbers, b: Numbers) => [merge(a, b), merge(b, a)]

describe('LWWMap', () => {
  it('keeps the later of two puts on all replicas', () => {
    const { a, b, advance } = fixture()
    b.put('k', 'early')
    advance(1)
    a.put('k', 'late')
    sync(a, b)

    expect([a.get('k'), b.get('k')]).toEqual(['late', 'late'])
  })

  it('breaks a timestamp tie in favor of the greater replica id', () => {
    const { a, b } = fixture()
    a.put('k', 'from a')
    b.put('k', 'from b')
    sync(a, b)

    expect([a.get('k'), b.get('k')]).toEqual(['from b', 'from b'])
  })

  it("lets a put overwrite a value that the writing replica has already merged, even if that replica's clock is behind", () => {
    const { map, replica } = fixture()
    const fast = map(replica('fast', 5_000))
    const slow = map(replica('slow', -5_000))
    fast.put('k', 'seen')
    merge(slow, fast)
    slow.put('k', 'corrected')
    sync(slow, fast)

    expect(fast.get('k')).toBe('corrected')
  })

  it('lets a removal win over an older put that arrives later', () => {
    const { a, b, advance } = fixture()
    b.put('k', 1)
    advance(1)
    a.remove('k')
    merge(a, b)

    expect(a.has('k')).toBe(false)
    expect(a.get('k')).toBeUndefined()
    expect([a.size, a.tombstones]).toEqual([0, 1])
  })

  it('restores a removed key on a later put, and drops its tombstone', () => {
    const { a, b } = fixture()
    a.put('k', 1)
    a.remove('k')
    a.put('k', 2)
    sync(a, b)

    expect([...b.entries()]).toEqual([['k', 2]])
    expect(b.tombstones).toBe(0)
  })

  it('drops only the tombstones older than the cutoff in forgetTombstones', () => {
    const { a, advance } = fixture()
    a.remove('old')
    advance(100)
    a.remove('new')

    expect(a.forgetTombstones(1_000_050)).toBe(1)
    expect(a.tombstones).toBe(1)
    expect([...a.changedSince(0)]).toEqual(['new'])
  })

  it('rejects entries with a timestamp more than a minute ahead, and merges the other entries', () => {
    const { map, replica, a } = fixture()
    const astray = map(replica('astray', 60_001))
    const good = map(replica('good'))
    astray.put('future', 1)
    good.put('now', 2)
    merge(good, astray)
    merge(astray, good)

    expect(merge(a, astray)).toBe(true)
    expect(a.toJSON()).toEqual({ now: 2 })
  })

  it('includes a tombstone in its digest until the tombstone is older than the compareRemovalsSince cutoff or is forgotten', () => {
    const { a, b } = fixture()
    a.put('k', 1)
    merge(b, a)
    const stamp = 1_000_000
    const before = formatDigest(b.digest)
    a.remove('gone')
    expect(formatDigest(a.digest)).not.toBe(before)
    a.compareRemovalsSince(stamp + 1)
    expect(formatDigest(a.digest)).toBe(before)
    a.compareRemovalsSince(stamp)
    expect(formatDigest(a.digest)).not.toBe(before)
    a.forgetTombstones(stamp + 1)

    expect(formatDigest(a.digest)).toBe(before)
  })

  it("encodes one change to a map of 1,000 entries in less than 1% of the full state's size", () => {
    const { a } = fixture()
    for (let i = 0; i < 1_000; i++) a.put(`key-${i}`, i)
    const { changes } = a
    a.put('key-5', -1)
    const writer = new ByteWriter()
    const upTo = a.writeChanges(writer, changes, 1_000)

    expect(upTo).toBe(a.changes)
    expect([...a.changedSince(changes)]).toEqual(['key-5'])
    expect(writer.length).toBeLessThan(encodeState(a).length / 100)
  })

  it('splits its changes into deltas within bytesMax, except for a single entry that is larger', () => {
    const { a } = fixture()
    for (let i = 0; i < 100; i++) a.put(`key-${i}`, 'x'.repeat(50))
    a.put('large', 'x'.repeat(5_000))
    const sizes: number[] = []
    for (let since = 0; since < a.changes;) {
      const writer = new ByteWriter()
      since = a.writeChanges(writer, since, 1_000)
      sizes.push(writer.length)
    }

    expect(sizes.filter((size) => size > 1_001)).toEqual([sizes.at(-1)])
    expect(sizes).toHaveLength(8)
  })

  it.each<[string, unknown]>([
    ['an empty key', ''],
    ['a long key', 'x'.repeat(1_001)],
    ['a lone surrogate', '\udc00'],
    ['a number', 5],
  ])('throws CrdtError for an invalid key: %s', (_name, key) => {
    const { a } = fixture()

    expect(() => a.put(key as string, 1)).toThrow(CrdtError)
    expect(() => a.remove(key as string)).toThrow(CrdtError)
    expect(a.changes).toBe(0)
  })

  it('throws CrdtError for a function or an oversized value, and stays unchanged', () => {
    const { a } = fixture()
    a.put('k', 1)

    expect(() => a.put('k', () => 1)).toThrow(CrdtError)
    expect(() => a.put('k', 'x'.repeat(600_000))).toThrow(CrdtError)
    expect(a.get('k')).toBe(1)
    expect(a.changes).toBe(1)
  })

  it('accepts __proto__ and constructor as keys without polluting the prototype', () => {
    const { a, b } = fixture()
    a.put('__proto__', { polluted: true })
    a.put('constructor', 1)
    merge(b, a)

    expect(b.get('__proto__')).toEqual({ polluted: true })
    expect(Object.keys(b.toJSON()).sort()).toEqual(['__proto__', 'constructor'])
    expect(({} as { polluted?: unknown }).polluted).toBeUndefined()
  })
})

describe('an LWWMap of growing size', () => {
  it.each([2, 6, 7, 20])(
    'has the same entries in the same order as a plain Map after random operations on %i keys',
    (keys) => {
      for (let seed = 1; seed <= 20; seed++) {
        const { a, b, advance } = fixture()
        const model = new Map<string, number>()
        const removed = new Set<string>()
        let draw = seed
        const below = (limit: number) => (draw = (draw * 48_271) % 2_147_483_647) % limit
        for (let step = 0; step < 60; step++) {
          const [key, action] = [`k${below(keys)}`, below(10)]
          advance(1)
          if (action < 6) {
            a.put(key, step)
            model.set(key, step)
            removed.delete(key)
          } else if (action < 9) {
            a.remove(key)
            model.delete(key)
            removed.add(key)
          } else {
            merge(b, a)
            expect(b.toJSON()).toEqual(Object.fromEntries(model))
            expect(a.forgetTombstones(Infinity)).toBe(removed.size)
            removed.clear()
          }

          expect([...a.entries()]).toEqual([...model])
          expect([a.size, a.tombstones]).toEqual([model.size, removed.size])
          expect([a.get(key), a.has(key)]).toEqual([model.get(key), model.has(key)])
          merge(b, a)
        }
        expect([...a.keys()]).toEqual([...model.keys()])
      }
    },
  )

  it.each(['keys', 'values', 'entries'] as const)(
    'reflects puts and removals made while iterating over %s(), as a Map does',
    (method) => {
      const { a } = fixture()
      const seen = []
      for (const key of ['k0', 'k1', 'k2']) a.put(key, key)
      for (const item of a[method]()) {
        seen.push([item].flat()[0])
        a.remove('k1')
        a.put('new', 'new')
      }

      expect(seen).toEqual(['k0', 'k2', 'new'])
    },
  )

  it('iterates in the order of a Map, with random writes before and between the steps', async () => {
    const write = fc.tuple(fc.constantFrom('put', 'put', 'remove'), fc.nat({ max: 7 }))
    const turns = fc.array(fc.array(write, { maxLength: 4 }), { minLength: 2 })

    await fc.assert(
      fc.asyncProperty(turns, async (all) => {
        const { a } = fixture()
        const model = new Map<string, number>()
        const [entries, expected] = [a.entries(), model.entries()]
        for (const [turn, writes] of all.entries()) {
          for (const [type, key] of writes) {
            if (type === 'put') a.put(`k${key}`, turn)
            else a.remove(`k${key}`)
            if (type === 'put') model.set(`k${key}`, turn)
            else model.delete(`k${key}`)
          }
          expect(entries.next()).toEqual(expected.next())
          expect([...a.entries()]).toEqual([...model])
        }
      }),
      { seed: 1, numRuns: 300 },
    )
  })

  it('visits each entry once when entries are added during the iteration', () => {
    const { a } = fixture()
    const seen = []
    a.put('k0', 0)
    for (const value of a.values()) if (seen.push(value) < 10) a.put(`k${seen.length}`, seen.length)

    expect(seen).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
  })

  it('resumes a keys() iterator after destructuring has taken its first key', () => {
    const { a } = fixture()
    for (const key of ['k0', 'k1', 'k2']) a.put(key, 1)
    const keys = a.keys()
    const [first] = keys

    expect([first, ...keys]).toEqual(['k0', 'k1', 'k2'])
  })
})
