import { BoundedCounter, type Crdt, GCounter, HybridClock, PNCounter } from '@troupe/crdt'
import { describe, expect, it } from 'vitest'
import { type Changes, ReplicaTable } from '../replica-table.ts'
import { defaultReplicatorSettings } from '../settings.ts'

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
      state: (from = 0) => table.changesOf(entry(), from),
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
      'keeps only the count written after the expiry when a stale copy returns, with the %s state sent first',
      (first) => {
        const { b, c } = afterExpiry(type)
        b.add(3)

        expect(first === 'old' ? exchange(c, b) : exchange(b, c)).toEqual([3, 3])
      },
    )

    it('keeps an increment that was made to a stale copy before the key was created again', () => {
      const { b, c } = afterExpiry(type)
      c.add(10)
      b.add(3)

      expect(exchange(b, c)).toEqual([13, 13])
    })

    it('keeps two concurrent first increments when one of the writers has already merged a stale copy', () => {
      const { process, b, c } = afterExpiry(type)
      const d = process('d')
      d.add(10)
      d.merge(c.state())
      b.add(3)

      expect(exchange(b, d, c)).toEqual([13, 13, 13])
    })

    it('keeps a new increment from a replica whose clock is behind the writes from before the expiry', () => {
      const { process, b, c } = afterExpiry(type, { d: -50_000 })
      const d = process('d')
      d.add(10)
      b.merge(d.state())
      b.add(3)

      expect(exchange(c, b, d)).toEqual([20, 20, 20])
    })

    it('discards a stale copy when an earlier writer has merged the new counter but has not written to it', () => {
      const { process, b, c } = afterExpiry(type)
      const d = process('d')
      d.add(3)
      b.merge(d.state())

      expect(exchange(c, b, d)).toEqual([3, 3, 3])
    })

    it('discards no counts of a stored copy if the key did not expire in between', () => {
      const process = processes(type)
      const [a, b, c] = [process('a'), process('b'), process('c')]
      a.add(5)
      b.merge(a.state())
      b.add(2)
      c.restore(b.state())
      a.add(1)

      expect(exchange(a, c)).toEqual([8, 8])
    })

    it('keeps the old counts of a member that refused the expiry', () => {
      const { b, c } = afterExpiry(type)
      c.entry().life?.keptAlive()
      b.add(6)

      expect(exchange(b, c)).toEqual([13, 13])
    })

    it('keeps all counts of a copy that was incremented during recovery, set aside and then restored', () => {
      const { c } = afterExpiry(type)
      c.add(1)
      const aside = c.state()
      c.expire()
      c.add(2)
      c.restore(aside)

      expect(c.value()).toBe(14)
    })

    it('ignores a delta from a stale copy that arrives after the key was created again', () => {
      const { a, b, c } = afterExpiry(type)
      b.add(3)
      b.merge(c.state())
      a.merge(b.state())
      a.merge(c.state(1))

      expect(a.value()).toBe(3)
    })

    it('rejects a state with damaged layout metadata, and merges a state that has none', () => {
      const { b, c } = afterExpiry(type)
      b.add(3)

      expect(b.merge({ ...c.state(), layout: Uint8Array.of(9) })).toBe('Undecodable')
      expect(b.value()).toBe(3)
      expect(b.merge({ ...c.state(), layout: undefined })).toBe('Changed')
      expect(b.value()).toBe(12)
    })

    it('discards the counts that a stale copy took over by pruning a departed replica', () => {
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
  'a $typeName keeps an increment to a restored copy of an expired key while another node creates the key again',
  (type) => {
    const { a, b, c } = afterExpiry(type)
    a.merge(c.state())
    a.add(1)
    b.add(3)

    expect(exchange(b, a, c)).toEqual([11, 11, 11])
  },
)

it("the layout metadata of a durable counter's delta stays small even if the counter has 50 other writers", () => {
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
