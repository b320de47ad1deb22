import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { HybridClock } from './hybrid-clock.ts'
import { DotWriter } from './internal/dot-wire.ts'
import { PNCounterMap } from './pn-counter-map.ts'
import { ByteWriter } from './wire/byte-writer.ts'

type Likes = PNCounterMap<string>
const counters = (id: string): Likes =>
  PNCounterMap.create(new HybridClock(id, { wallMs: () => 1 }))
const merge = (into: Likes, from: Likes) => mergeState(into, encodeState(from))
const text = (likes: Likes) => new TextDecoder().decode(encodeState(likes))

/** `a` and `b` know what `gone` has counted. */
function threeWithOneGone(): [Likes, Likes] {
  const [a, b, gone] = [counters('a'), counters('b'), counters('gone')]
  a.increment('ada', 1)
  gone.increment('ada', 10)
  gone.decrement('bob', 3)
  for (const each of [a, b]) merge(each, gone)
  merge(b, a)
  return [a, b]
}

describe('pruning a departed replica from a PNCounterMap', () => {
  it("keeps the counts, and lets the remaining replicas forget the departed replica's id one after another", () => {
    const [a, b] = threeWithOneGone()
    const content = { ada: 11, bob: -3 }
    expect([a.forget('gone'), b.prune('gone', 'a'), a.prune('gone', 'a')]).toEqual([
      false,
      false,
      true,
    ])
    merge(b, a)
    expect([a.toJSON(), b.toJSON()]).toEqual([content, content])

    expect(a.forget('gone')).toBe(true)
    a.increment('bob', 3)
    merge(b, a)
    expect(b.forget('gone')).toBe(true)
    expect([a.toJSON(), b.toJSON()]).toEqual([
      { ada: 11, bob: 0 },
      { ada: 11, bob: 0 },
    ])
    expect(text(a)).not.toContain('gone')
    expect(text(b)).toBe(text(a))
  })

  it("counts the departed replica's totals once if two replicas prune it concurrently, even after both forget its id", () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    b.prune('gone', 'b')
    merge(a, b)
    merge(b, a)
    for (const each of [a, b]) each.forget('gone')
    merge(a, b)

    expect([a.toJSON(), b.toJSON()]).toEqual([
      { ada: 11, bob: -3 },
      { ada: 11, bob: -3 },
    ])
  })

  it('keeps the counts when the pruned replica had itself taken over the counts of an earlier departed replica', () => {
    const [a, b] = threeWithOneGone()
    a.prune('gone', 'a')
    merge(b, a)
    b.prune('a', 'b')
    expect(b.toJSON()).toEqual({ ada: 11, bob: -3 })
    for (const gone of ['a', 'gone']) expect(b.forget(gone)).toBe(true)

    expect(b.toJSON()).toEqual({ ada: 11, bob: -3 })
    expect(text(b)).not.toMatch(/gone|a$/)
    expect(encodeState(b).length).toBeLessThan(40)
  })

  it('gives the same count in either merge order when the departed replica and its heir report different totals for it', () => {
    const said = (replica: string, value: unknown): Uint8Array => {
      const writer = new ByteWriter()
      const dots = new DotWriter(writer)
      dots.addition(replica, 1, ['ada'], value)
      dots.end()
      return writer.finish()
    }
    const both = [said('gone', 1), said('b', [0, 'gone', 1, 128])]
    const values = [both, both.toReversed()].map((parts) => {
      const likes = counters('a')
      for (const part of parts) mergeState(likes, part)
      return likes.toJSON()
    })

    expect(values).toEqual([{ ada: 128 }, { ada: 128 }])
  })
})
