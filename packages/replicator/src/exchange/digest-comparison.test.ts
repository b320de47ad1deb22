import { type GCounter, HybridClock, type LWWMap } from '@troupe/crdt'
import { encode } from '@troupe/crdt/wire'
import { expect, it } from 'vitest'
import { GCounterKey, LWWMapKey } from '../key.ts'
import { ReplicaTable } from '../table/replica-table.ts'
import { type ReplicatorMessage, replicatorProtocol } from '../wire/protocol.ts'
import { buildDigestReply, DigestComparison, type Difference } from './digest-comparison.ts'

const MESSAGE_BYTES = 60 * 1_024
const Stock = LWWMapKey.create<string, number>('stock')

function table(id: string): ReplicaTable {
  const settings = {
    messageBytesMax: MESSAGE_BYTES,
    valueBytesMax: 1_000,
    keysMax: 1_000,
    types: [],
  }
  return new ReplicaTable(new HybridClock(id, { wallMs: () => 1_000_000 }), settings, () => {})
}

function change(replica: ReplicaTable, modify: (map: LWWMap<string, number>) => void): void {
  replica.update(Stock, modify, 0)
}

/** Both have `count` entries in one map, with the same content. */
function twins(count: number): readonly [ReplicaTable, ReplicaTable] {
  const [a, b] = [table('A'), table('B')]
  change(a, (map) => {
    for (let i = 0; i < count; i++) map.put(`entry-${i}`, i)
  })
  copyAll(a, b)
  return [a, b]
}

function copyAll(from: ReplicaTable, to: ReplicaTable): void {
  for (const entry of from.entries) {
    for (let upTo = 0; upTo < entry.changes;) {
      const changes = from.encodeDelta(entry, upTo)
      to.merge(entry.name, entry.type?.typeName ?? '', changes.state, 0)
      upTo = changes.upTo
    }
  }
}

/** Has `a` look for what `b` has differently; `late` happens before it looks for the second time. */
function compare(a: ReplicaTable, b: ReplicaTable, late: () => void = () => {}) {
  const comparison = new DigestComparison(a, MESSAGE_BYTES)
  const differences: Difference[] = []
  const sizes: number[] = []
  const codec = replicatorProtocol.codec(undefined as never)
  const weigh = (message: ReplicatorMessage) => sizes.push(encode(codec, message).length)
  for (let look = comparison.nextRequest(); look !== undefined; look = comparison.nextRequest()) {
    if (look.bits === 32) late()
    const answer = buildDigestReply(look, b, MESSAGE_BYTES)
    weigh(look)
    weigh(answer)
    differences.push(...(comparison.replyReceived(answer) ?? []))
  }
  return { differences, sizes, bytes: sizes.reduce((sum, size) => sum + size, 0) }
}

it('DigestComparison finds the 100 differing entries of two 10,000-entry maps by exchanging less than 40 KiB', () => {
  const [a, b] = twins(10_000)
  change(a, (map) => {
    for (let i = 0; i < 50; i++) map.put(`entry-${i * 199}`, -1)
    map.put('only-a', 1)
  })
  change(b, (map) => {
    for (let i = 0; i < 49; i++) map.remove(`entry-${i * 200 + 1}`)
  })
  const { differences, sizes, bytes } = compare(a, b)

  expect(differences.map(({ of }) => of)).toEqual(['stock'])
  expect(differences[0]?.ids).toHaveLength(100)
  expect(bytes).toBeLessThan(40 * 1_024)
  expect(Math.max(...sizes)).toBeLessThan(64 * 1_024)
})

it('DigestComparison identifies differing counters by their key, and narrows a difference in a map down to the entry', () => {
  const [a, b] = twins(100)
  for (let i = 0; i < 2_000; i++) {
    a.update(GCounterKey.create(`count-${i}`), (counter: GCounter) => counter.increment(), 0)
  }
  copyAll(a, b)
  change(b, (map) => map.put('entry-7', 0))
  a.update(GCounterKey.create('count-7'), (counter: GCounter) => counter.increment(), 0)
  b.delete('count-8', 0)
  const { differences } = compare(a, b)
  const keys = differences.filter(({ of }) => of === '').flatMap(({ ids }) => ids)
  const names = new Set(keys.map((id) => a.tree.find(id)?.name))

  expect(names).toEqual(new Set(['count-7', 'count-8']))
  expect(differences.find(({ of }) => of === 'stock')?.ids).toHaveLength(1)
})

it('DigestComparison does not report a difference that replication resolves while the comparison runs', () => {
  const [a, b] = twins(1_000)
  change(a, (map) => map.put('entry-1', -1))

  expect(compare(a, b, () => copyAll(a, b)).differences).toEqual([])
})

it('DigestComparison finds all differences in both directions when one replica has 5,000 more entries than the other', () => {
  const [a, b] = twins(20)
  change(b, (map) => {
    for (let i = 0; i < 5_000; i++) map.put(`more-${i}`, i)
  })
  const there = compare(a, b)
  const back = compare(b, a)

  for (const { differences, sizes } of [there, back]) {
    expect(new Set(differences.flatMap(({ ids }) => ids.map(({ low }) => low))).size).toBe(5_000)
    expect(Math.max(...sizes)).toBeLessThan(64 * 1_024)
  }
})

it('DigestComparison ignores a reply that matches no pending request', () => {
  const comparison = new DigestComparison(table('A'), MESSAGE_BYTES)
  comparison.nextRequest()

  expect(comparison.replyReceived({ type: 'Parts', number: 7, digests: [1] })).toBeUndefined()
})
