import { describe, expect, it } from 'vitest'
import { encodeState, formatDigest } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { HybridClock } from './hybrid-clock.ts'
import { GSet } from './g-set.ts'
import { MVRegister } from './mv-register.ts'
import { ORSet } from './or-set.ts'
import { ByteReader, ByteWriter } from './wire/index.ts'

const set = (id: string) => ORSet.create<unknown>(new HybridClock(id, { wallMs: () => 1 }))
type Elements = ORSet<unknown>
const merge = (into: Elements, from: Elements) => into.merge(new ByteReader(encodeState(from)))

function deltaOf(from: Elements, since: number, bytesMax = 1_000_000): [Uint8Array, number] {
  const writer = new ByteWriter()
  const upTo = from.writeChanges(writer, since, bytesMax)
  return [writer.finish(), upTo]
}

describe('ORSet', () => {
  it('keeps an element that is added concurrently with its removal on another replica', () => {
    const [a, b] = [set('a'), set('b')]
    a.add('x')
    merge(b, a)
    a.remove('x')
    b.add('x')
    merge(a, b)
    merge(b, a)

    expect([a.has('x'), b.has('x')]).toEqual([true, true])
  })

  it('removes an element on another replica when the remover has seen all its additions', () => {
    const [a, b] = [set('a'), set('b')]
    a.add('x')
    b.add('x')
    merge(b, a)

    expect(b.remove('x')).toBe(true)
    merge(a, b)
    expect(a.size).toBe(0)
    merge(a, set('c'))
    expect(a.size).toBe(0)
  })

  it('does not restore a removed element when an old delta arrives again', () => {
    const [a, b] = [set('a'), set('b')]
    a.add('x')
    const [added] = deltaOf(a, 0)
    a.remove('x')
    merge(b, a)

    expect(b.merge(new ByteReader(added))).toBe(false)
    expect(b.has('x')).toBe(false)
  })

  it('converges when deltas arrive out of order', () => {
    const [a, b] = [set('a'), set('b')]
    a.add('x')
    const [first, upTo] = deltaOf(a, 0)
    a.add('y')
    const [second] = deltaOf(a, upTo)
    b.merge(new ByteReader(second))
    expect(b.toJSON()).toEqual(['y'])
    b.merge(new ByteReader(first))

    expect(new Set(b.values())).toEqual(new Set(['x', 'y']))
    expect(formatDigest(b.digest)).toBe(formatDigest(a.digest))
  })

  it('compares elements by content, and distinguishes values of different types', () => {
    const a = set('a')
    for (const each of [1, '1', { k: 1, l: 2 }, { l: 2, k: 1 }, [1], [1], '\u0000x', null])
      a.add(each)

    expect(a.size).toBe(6)
    expect(a.has({ l: 2, k: 1 })).toBe(true)
    expect(a.has('\u0000y')).toBe(false)
  })

  it('encodes to less than 20 bytes after 10,000 elements were added and removed', () => {
    const a = set('a')
    for (let i = 0; i < 10_000; i++) a.add(i)
    for (let i = 0; i < 10_000; i++) a.remove((i * 7_919) % 10_000)

    expect(a.size).toBe(0)
    expect(encodeState(a).length).toBeLessThan(20)
  })

  it(
    'converges with a lagging replica through small deltas after 3,000 removals',
    { tags: 'long' },
    () => {
      const [a, behind] = [set('a'), set('behind')]
      for (let i = 0; i < 6_000; i++) a.add(i)
      merge(behind, a)
      const { changes } = a
      for (let i = 0; i < 6_000; i += 2) a.remove(i)
      a.add('new')
      for (let since = changes; since < a.changes;) {
        const [delta, upTo] = deltaOf(a, since, 500)
        expect(upTo).toBeGreaterThan(since)
        behind.merge(new ByteReader(delta))
        since = upTo
      }

      expect(behind.size).toBe(3_001)
      expect(formatDigest(behind.digest)).toBe(formatDigest(a.digest))
      expect(encodeState(behind)).toEqual(encodeState(a))
    },
  )

  it('keeps an element on a receiving replica throughout, when a repeated add of that element arrives as minimal deltas', () => {
    const [a, b] = [set('a'), set('b')]
    a.add('x')
    merge(b, a)
    let since = a.changes
    a.add('x')
    while (since < a.changes) {
      const [delta, upTo] = deltaOf(a, since, 1)
      b.merge(new ByteReader(delta))
      since = upTo
      expect(b.has('x')).toBe(true)
    }
  })

  it('lists both added and removed elements in changedSince', () => {
    const a = set('a')
    a.add('old')
    a.add('gone')
    const { changes } = a
    a.add('new')
    a.remove('gone')

    expect(new Set(a.changedSince(changes))).toEqual(new Set(['gone', 'new']))
  })

  it('changedSince lists only 1,024 of 5,000 removed elements, unless nameRemovalsSince was called to retain them all', () => {
    const a = set('a')
    const removedOf5000 = (since: number): number => {
      a.nameRemovalsSince(since)
      for (let i = 0; i < 5_000; i++) a.add(i)
      const { changes } = a
      a.clear()
      return [...a.changedSince(changes)].length
    }

    expect(removedOf5000(0)).toBe(5_000)
    expect(removedOf5000(a.changes)).toBe(5_000)
    expect(removedOf5000(Infinity)).toBe(1_024)
    expect([...a.changedSince(0)]).toHaveLength(1_024)
  })

  it(
    'encodes 30,000 scattered removals in about two bytes each when renewRemovals marks them for resending',
    { tags: 'long' },
    () => {
      const [a, b] = [set('a'), set('b')]
      for (let i = 0; i < 2 * GAPS; i++) a.add(i)
      merge(b, a)
      for (let i = 0; i < 2 * GAPS; i += 2) a.remove(i)
      const since = a.changes
      a.renewRemovals()
      const writer = new ByteWriter()

      expect(a.writeChanges(writer, since, 60_000)).toBe(a.changes)
      expect(writer.length).toBeLessThan(2 * GAPS + 100)
      b.merge(new ByteReader(writer.finish()))
      expect(b.digest).toEqual(a.digest)
      const newcomer = set('c')
      merge(newcomer, a)
      expect(newcomer.digest).toEqual(a.digest)
    },
  )

  it('is empty after clear, and removing an absent element changes nothing', () => {
    const a = set('a')
    a.add('x')
    a.add('y')
    a.clear()
    const { changes } = a

    expect(a.toJSON()).toEqual([])
    expect(a.remove('x')).toBe(false)
    expect(a.changes).toBe(changes)
  })

  it('throws CrdtError when add or has is called with a function', () => {
    const a = set('a')

    expect(() => a.add(() => 1)).toThrow(CrdtError)
    expect(() => a.has(() => 1)).toThrow(CrdtError)
    expect(a.changes).toBe(0)
  })
})

it.each([ORSet, GSet, MVRegister])(
  '%o throws INVALID_VALUE for a string that contains a lone surrogate or is too long',
  (type) => {
    const value = type.create<string>(new HybridClock('a', { wallMs: () => 1 }))
    const put = (text: string) => (value instanceof MVRegister ? value.set(text) : value.add(text))
    for (const bad of ['\udc00', 'x'.repeat(600_000)]) {
      expect(() => put(bad)).toThrow(expect.objectContaining({ code: 'INVALID_VALUE' }) as Error)
      expect(value.changes).toBe(0)
    }
    put('good')
    put('good')

    expect(value.toJSON()).toEqual(['good'])
  },
)

const GAPS = 30_000

describe('ORSet.compactRemovals', () => {
  function afterRemoval() {
    const [a, b] = [set('a'), set('b')]
    for (const element of ['x', 'y', 'z']) a.add(element)
    merge(b, a)
    const since = a.changes
    a.remove('x')
    return { a, b, since }
  }

  it('drops a removed element from changedSince on the second call after the removal, and a lagging replica still converges', () => {
    const { a, b, since } = afterRemoval()
    a.compactRemovals()
    a.remove('y')

    expect([a.compactRemovals(), ...a.changedSince(since)]).toEqual([true, 'y'])
    expect([a.compactRemovals(), ...a.changedSince(since)]).toEqual([false])
    b.merge(new ByteReader(deltaOf(a, since)[0]))
    expect([...b.values()]).toEqual(['z'])
    expect(b.digest).toEqual(a.digest)
  })

  it('keeps a removed element in changedSince if it was removed after the change number passed to nameRemovalsSince', () => {
    const { a, since } = afterRemoval()
    a.nameRemovalsSince(since)
    a.compactRemovals()
    a.compactRemovals()

    expect([...a.changedSince(since)]).toEqual(['x'])
  })
})
