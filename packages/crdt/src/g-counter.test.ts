import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { GCounter } from './g-counter.ts'
import { HybridClock } from './hybrid-clock.ts'
import { ByteReader, ByteWriter, WireError } from './wire/index.ts'

const counter = (id: string) => GCounter.create(new HybridClock(id, { wallMs: () => 1 }))
const merge = (into: GCounter, from: GCounter) => into.merge(new ByteReader(encodeState(from)))

describe('GCounter', () => {
  it("is the sum of all replicas' increments, and a repeated merge changes nothing", () => {
    const [a, b] = [counter('a'), counter('b')]
    a.increment()
    a.increment(4)
    b.increment(2)

    expect(merge(a, b)).toBe(true)
    expect(merge(a, b)).toBe(false)
    merge(b, a)

    expect([a.value, b.value]).toEqual([7, 7])
    expect([...a.changedSince(2)]).toEqual(['b'])
  })

  it('changes nothing when incremented by 0', () => {
    const a = counter('a')
    a.increment(0)

    expect(a.changes).toBe(0)
  })

  it.each([-1, 0.5, Number.NaN, Infinity, 2 ** 53])(
    'throws CrdtError for an increment by %d',
    (by) => {
      const a = counter('a')

      expect(() => a.increment(by)).toThrow(CrdtError)
      expect(a.value).toBe(0)
    },
  )

  it('encodes 1,000 increments of one replica as a delta of less than 8 bytes', () => {
    const a = counter('a')
    for (let i = 0; i < 1_000; i++) a.increment()
    const writer = new ByteWriter()
    a.writeChanges(writer, 0, 1_000)

    expect(writer.length).toBeLessThan(8)
  })

  it("includes another counter's increments only after merging that counter", () => {
    const [a, b] = [counter('a'), counter('b')]
    b.increment(5)

    expect(b.includes(a)).toBe(true)
    expect(a.includes(b)).toBe(false)
    merge(a, b)
    expect(a.includes(b)).toBe(true)
  })

  it('throws WireError for a state that lists a replica twice, and merges none of it', () => {
    const a = counter('a')
    const twice = Uint8Array.of(1, 1, 98, 5, 1, 1, 98, 6, 0)

    expect(() => a.merge(new ByteReader(twice))).toThrow(WireError)
    expect(a.value).toBe(0)
  })
})

it('GCounter.forget accepts a pruned replica whose final count arrived only in a delta from the replica that took it over', () => {
  const create = (id: string) => GCounter.create(new HybridClock(id, { wallMs: () => 1 }))
  const [gone, heir, stale] = [create('gone'), create('heir'), create('stale')]
  gone.increment()
  mergeState(stale, encodeState(gone))
  gone.increment()
  mergeState(heir, encodeState(gone))
  heir.prune('gone', 'heir')
  const delta = new ByteWriter()
  heir.writeChanges(delta, heir.changes - 1, Infinity)
  mergeState(stale, delta.finish())

  expect([stale.countsOf('gone').up, stale.forget('gone'), stale.value]).toEqual([1, true, 2])
})
