import { BoundedCounter, type Crdt, GCounter, HybridClock, PNCounter } from '@troupe/crdt'
import { describe, expect, it } from 'vitest'
import { defaultReplicatorSettings } from '../settings.ts'
import { type Changes, ReplicaTable } from './replica-table.ts'

type Type = typeof GCounter | typeof PNCounter | typeof BoundedCounter

/** Processes with one durable counter each. `skews`: how far their clocks are ahead. */
function processes(type: Type, skews: Record<string, number> = {}) {
  let now = 1_000_000
  return (id: string) => {
    const clock = new HybridClock(id, { wallMs: () => (now += 10) + (skews[id] ?? 0) })
    const table = new ReplicaTable(clock, defaultReplicatorSettings, () => {})
    table.isDurable = () => true
    const entry = () => table.find('k')!
    const merge = ({ state, layout }: Changes, isStored = false) =>
      table.merge('k', type.typeName, state, 0, layout, isStored)
    const write = (modify: (counter: BoundedCounter) => unknown) =>
      table.update({ name: 'k', type }, modify, 0)
    return {
      entry,
      merge,
      write,
      add: (amount: number) => write((counter) => counter.increment(amount)),
      restore: (changes: Changes) => merge(changes, true),
      state: (from = 0) => table.encodeDelta(entry(), from),
      expire: () => table.expire(entry()),
      value: () => (entry().value as Crdt).toJSON(),
    }
  }
}
type Process = ReturnType<ReturnType<typeof processes>>

/** Has each process merge the state of each other, twice. Returns the values, after checking the digests. */
function exchange(...all: Process[]): unknown[] {
  for (const from of [...all, ...all]) for (const to of all) to.merge(from.state())
  for (const each of all) expect(each.entry().digest).toEqual(all[0]?.entry().digest)
  return all.map((each) => each.value())
}

/** `a` has added 7 and `b` 5, `c` has restored that from a store, and the key has expired on `a` and `b`. */
function afterExpiry(type: Type, skews?: Record<string, number>) {
  const process = processes(type, skews)
  const [a, b, c] = [process('a'), process('b'), process('c')]
  a.add(7)
  b.merge(a.state())
  b.add(5)
  c.restore(b.state())
  for (const each of [a, b]) each.expire()
  return { process, a, b, c }
}

describe.each([GCounter, PNCounter, BoundedCounter])(
  'a durable $typeName after its key has expired',
  (type) => {
    it.each(['old', 'new'])(
      'keeps only the count written after the expiry when it syncs with a replica stored before the expiry (%s state sent first)',
      (first) => {
        const { b, c } = afterExpiry(type)
        b.add(3)

        expect(first === 'old' ? exchange(c, b) : exchange(b, c)).toEqual([3, 3])
      },
    )

    it('keeps an increment that a node made to its restored pre-expiry replica before another node recreated the key', () => {
      const { b, c } = afterExpiry(type)
      c.add(10)
      b.add(3)

      expect(exchange(b, c)).toEqual([13, 13])
    })

    it('keeps the first increments of two nodes that recreate the key concurrently, even if one has merged a pre-expiry replica', () => {
      const { process, b, c } = afterExpiry(type)
      const d = process('d')
      d.add(10)
      d.merge(c.state())
      b.add(3)

      expect(exchange(b, d, c)).toEqual([13, 13, 13])
    })

    it('keeps a new increment from a node whose clock is earlier than the timestamps of the pre-expiry writes', () => {
      const { process, b, c } = afterExpiry(type, { d: -50_000 })
      const d = process('d')
      d.add(10)
      b.merge(d.state())
      b.add(3)

      expect(exchange(c, b, d)).toEqual([20, 20, 20])
    })

    it('discards a restored pre-expiry replica even if the node that wrote it has only merged, not incremented, the recreated counter', () => {
      const { process, b, c } = afterExpiry(type)
      const d = process('d')
      d.add(3)
      b.merge(d.state())

      expect(exchange(c, b, d)).toEqual([3, 3, 3])
    })

    it('in the control case, where the key never expired, discards no counts of a replica restored from a store', () => {
      const process = processes(type)
      const [a, b, c] = [process('a'), process('b'), process('c')]
      a.add(5)
      b.merge(a.state())
      b.add(2)
      c.restore(b.state())
      a.add(1)

      expect(exchange(a, c)).toEqual([8, 8])
    })

    it('keeps the pre-expiry count of a member that refused to expire the key', () => {
      const { b, c } = afterExpiry(type)
      c.entry().counterLifetime?.markCountsValid()
      b.add(6)

      expect(exchange(b, c)).toEqual([13, 13])
    })

    it('loses no counts when a restored replica is incremented, unloaded and later merged back during startup recovery', () => {
      const { c } = afterExpiry(type)
      c.add(1)
      const aside = c.state()
      c.expire()
      c.add(2)
      c.restore(aside)

      expect(c.value()).toBe(14)
    })

    it('ignores a delta from a pre-expiry replica that arrives after the key was recreated', () => {
      const { a, b, c } = afterExpiry(type)
      b.add(3)
      b.merge(c.state())
      a.merge(b.state())
      a.merge(c.state(1))

      expect(a.value()).toBe(3)
    })

    it('rejects a received state whose `layout` metadata is corrupt, but merges a state without that metadata', () => {
      const { b, c } = afterExpiry(type)
      b.add(3)

      expect(b.merge({ ...c.state(), layout: Uint8Array.of(9) })).toBe('Undecodable')
      expect(b.value()).toBe(3)
      expect(b.merge({ ...c.state(), layout: undefined })).toBe('Changed')
      expect(b.value()).toBe(12)
    })

    it('also discards the pre-expiry counts that a stored replica had taken over from a pruned replica', () => {
      const process = processes(type)
      const [b, c, d] = [process('b'), process('c'), process('d')]
      d.add(5)
      if (type === BoundedCounter) d.write((stock) => stock.transfer('gone', 5))
      b.merge(d.state())
      b.write((counter) => counter.prune(type === BoundedCounter ? 'gone' : 'd', 'b'))
      c.restore(b.state())
      b.expire()
      b.add(3)

      expect(exchange(c, b)).toEqual([3, 3])
      expect(b.entry().value?.activeReplicas?.()).toEqual(['b'])
    })
  },
)

it.each([GCounter, PNCounter])(
  'an expired $typeName keeps an increment made to its restored pre-expiry replica while another node recreates the key',
  (type) => {
    const { a, b, c } = afterExpiry(type)
    a.merge(c.state())
    a.add(1)
    b.add(3)

    expect(exchange(b, a, c)).toEqual([11, 11, 11])
  },
)

it("the `layout` metadata sent with a durable counter's delta stays under 30 bytes even if the counter has 50 other writers", () => {
  const process = processes(GCounter)
  const a = process('a')
  for (let i = 0; i < 50; i++) {
    const other = process(`other-${i}`)
    other.add(1)
    a.merge(other.state())
  }
  for (let i = 0; i < 3; i++) a.add(1)

  expect(a.state().layout?.length).toBeGreaterThan(500)
  expect(a.state(a.entry().changes - 1).layout?.length).toBeLessThan(30)
})
