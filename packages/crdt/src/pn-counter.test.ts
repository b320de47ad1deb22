import { describe, expect, it } from 'vitest'
import { encodeState, formatDigest, mergeState } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { HybridClock } from './hybrid-clock.ts'
import { PNCounter } from './pn-counter.ts'
import { ByteWriter } from './wire/byte-writer.ts'

const counter = (id: string) => PNCounter.create(new HybridClock(id, { wallMs: () => 1 }))
const merge = (into: PNCounter, from: PNCounter) => mergeState(into, encodeState(from))

describe('PNCounter', () => {
  it("is the sum of all replicas' increments minus their decrements", () => {
    const [a, b] = [counter('a'), counter('b')]
    a.increment(5)
    b.decrement(7)
    merge(a, b)
    merge(b, a)

    expect([a.value, b.value]).toEqual([-2, -2])
  })

  it.each([-1, 0.5, Number.NaN, Infinity, 2 ** 53])(
    'throws CrdtError for a decrement by %d',
    (by) => {
      const a = counter('a')

      expect(() => a.decrement(by)).toThrow(CrdtError)
      expect(a.changes).toBe(0)
    },
  )
})

describe('pruning a departed replica from a PNCounter', () => {
  function threeWithOneGone(): [PNCounter, PNCounter] {
    const [a, b, gone] = [counter('a'), counter('b'), counter('gone')]
    a.increment(1)
    gone.increment(10)
    gone.decrement(3)
    for (const each of [a, b]) merge(each, gone)
    merge(b, a)
    return [a, b]
  }

  it("takes effect only once, only on the replica named as heir, and leaves the counter's value unchanged", () => {
    const [a, b] = threeWithOneGone()

    expect(b.prune('gone', 'a')).toBe(false)
    expect(a.prune('gone', 'a')).toBe(true)
    expect(a.prune('gone', 'a')).toBe(false)
    expect([a.value, b.value]).toEqual([8, 8])
    merge(b, a)
    expect(b.value).toBe(8)
  })

  it("lets the remaining replicas forget the departed replica's id one after another, until it is absent from the encoded state", () => {
    const [a, b] = threeWithOneGone()
    expect(a.forget('gone')).toBe(false)
    a.prune('gone', 'a')
    merge(b, a)

    expect(a.forget('gone')).toBe(true)
    expect(formatDigest(a.digest)).toBe(formatDigest(b.digest))
    merge(a, b)
    expect(a.value).toBe(8)
    expect([a.forget('gone'), b.forget('gone')]).toEqual([true, true])

    expect([a.value, b.value]).toEqual([8, 8])
    expect(Buffer.from(encodeState(a)).includes('gone')).toBe(false)
    expect(encodeState(a)).toEqual(encodeState(b))
  })

  it("counts the departed replica's total once if two replicas prune it concurrently, but forget then refuses its id", () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    b.prune('gone', 'b')
    merge(a, b)

    expect([a.value, a.forget('gone'), a.value]).toEqual([8, false, 8])
  })

  it('keeps the value when the pruned replica had itself taken over the counts of an earlier departed replica', () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    merge(b, a)
    b.prune('a', 'b')
    const late = counter('late')
    merge(late, b)

    expect([b.forget('a'), late.forget('a')]).toEqual([true, true])
    expect([b.value, late.value]).toEqual([8, 8])
    expect(encodeState(late)).toEqual(encodeState(b))
    merge(late, b)
    expect(late.value).toBe(8)
  })

  it("lets a replica forget the departed replica's id a second time after a peer's delta has reintroduced that id", () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    merge(b, a)
    a.forget('gone')
    b.increment(1)
    const writer = new ByteWriter()
    b.writeChanges(writer, b.changes - 2, 1_000)
    mergeState(a, writer.finish())
    expect(a.forget('gone')).toBe(true)
    expect([a.value, Buffer.from(encodeState(a)).includes('gone')]).toEqual([9, false])
  })

  it("still counts the pruned replica's later increments if that replica turns out to be alive", () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    const back = counter('gone')
    merge(back, b)
    back.increment(100)
    merge(a, back)

    expect(a.value).toBe(108)
  })
})
