import { describe, expect, it } from 'vitest'
import { BoundedCounter } from './bounded-counter.ts'
import { encodeState, mergeState } from './crdt.ts'
import { HybridClock } from './hybrid-clock.ts'

function three(): [BoundedCounter, BoundedCounter, BoundedCounter] {
  const [a, b, c] = ['a', 'b', 'c'].map((id) =>
    BoundedCounter.create(new HybridClock(id, { wallMs: () => 1 })),
  )
  return [a, b, c] as [BoundedCounter, BoundedCounter, BoundedCounter]
}

function spread(...counters: readonly BoundedCounter[]): void {
  for (const from of counters) for (const to of counters) mergeState(to, encodeState(from))
}

describe('BoundedCounter', () => {
  it('does not pass on rights twice that an evicted leader and its successor have both taken over', () => {
    const [crashed, evicted, leader] = three()
    crashed.increment(10)
    spread(crashed, evicted, leader)
    evicted.prune('a', 'b')
    leader.prune('a', 'c')
    mergeState(leader, encodeState(evicted))
    leader.prune('b', 'c')

    expect([leader.value, leader.rights]).toEqual([10, 10])
  })

  it("lets a replica decrement only by its own share of the value (its rights), not by another replica's share", () => {
    const [a, b] = three()
    a.increment(10)
    spread(a, b)

    expect([b.value, b.rights, a.rights]).toEqual([10, 0, 10])
    expect(b.decrement()).toBe(false)
    expect(a.decrement(10)).toBe(true)
    expect(a.decrement()).toBe(false)
    spread(a, b)
    expect([a.value, b.value]).toEqual([0, 0])
  })

  it('serves a request for decrement rights first from the replica that holds the most rights', () => {
    const [a, b, c] = three()
    a.increment(10)
    b.increment(3)
    spread(a, b, c)

    expect(c.request(11)).toBe(11)
    expect(c.request(11)).toBe(11)
    spread(a, b, c)
    expect([a.grant(), b.grant(), a.grant()]).toEqual([10, 1, 0])
    spread(a, b, c)

    expect([a.rights, b.rights, c.rights]).toEqual([0, 2, 11])
    expect(c.decrement(11)).toBe(true)
    expect(c.request(5)).toBe(2)
  })

  it("prune transfers a departed replica's unused decrement rights to the named heir, and only once", () => {
    const [a, b] = three()
    a.increment(10)
    a.decrement(4)
    spread(a, b)

    expect(b.prune('a', 'b')).toBe(true)
    expect(b.prune('a', 'b')).toBe(false)
    expect([b.value, b.rights]).toEqual([6, 6])
  })

  it.each([-1, 0.5, Number.NaN, Infinity])(
    'throws INVALID_INCREMENT for an increment, decrement or transfer of %d',
    (by) => {
      const [a] = three()
      a.increment(1)
      const invalid = expect.objectContaining({ code: 'INVALID_INCREMENT' }) as Error

      expect(() => a.increment(by)).toThrow(invalid)
      expect(() => a.decrement(by)).toThrow(invalid)
      expect(() => a.transfer('b', by)).toThrow(invalid)
      expect(a.rights).toBe(1)
    },
  )
})

it.each([
  ['a', 'b'],
  ['b', 'a'],
])(
  'BoundedCounter does not double the decrement rights that two replicas took over from one departed replica (prune %s, then %s)',
  (...order) => {
    const [a, b, c] = three()
    a.increment(10)
    spread(a, b, c)
    b.prune('a', 'b')
    c.prune('a', 'c')
    spread(b, c)
    for (const gone of order) c.prune(gone, 'c')

    expect([c.value, c.rights, c.activeReplicas()]).toEqual([10, 10, ['c']])
  },
)

it('BoundedCounter.activeReplicas includes a replica that has a pending request for decrement rights', () => {
  const [a, b] = three()
  a.increment(10)
  spread(a, b)
  b.request(5)
  a.decrement(10)
  spread(a, b)

  expect(a.activeReplicas()).toEqual(['b'])
})
