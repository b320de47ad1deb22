import { type Crdt, encodeState, mergeState, ORSet } from '@troupe/crdt'
import {
  BoundedCounterKey,
  DisableWinsFlagKey,
  EnableWinsFlagKey,
  GCounterKey,
  type Key,
  MVRegisterKey,
  ORMapKey,
  ORMultiMapKey,
  ORSetKey,
  PNCounterKey,
  PNCounterMapKey,
  ResettableCounterKey,
  writeAll,
} from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'
import { Node, three } from './machines.ts'

type Write<T> = (value: T) => unknown

/** `first`: the writes of the key's first life. `second`: the write of its second life. */
function lives<T extends Crdt, View>(key: Key<T, View>, first: Write<T>[], second: Write<T>) {
  return {
    type: key.type.typeName,
    key: key as unknown as Key<Crdt, unknown>,
    first: first as Write<Crdt>[],
    second: second as Write<Crdt>,
  }
}

const TYPES = [
  lives(
    ORMapKey.create<string, ORSet<string>>('k', ORSet),
    [
      (map) => map.update('ann', (set) => [set.add('tea'), set.add('cup')]),
      (map) => map.remove('ann'),
    ],
    (map) => map.update('ann', (set) => set.add('lamp')),
  ),
  lives(
    ORSetKey.create<string>('k'),
    [(set) => set.add('tea'), (set) => set.remove('tea')],
    (set) => set.add('lamp'),
  ),
  lives(
    ORMultiMapKey.create<string, number>('k'),
    [(map) => map.addBinding('tea', 1), (map) => map.remove('tea')],
    (map) => map.addBinding('lamp', 2),
  ),
  lives(
    PNCounterMapKey.create<string>('k'),
    [(map) => map.increment('tea'), (map) => map.remove('tea')],
    (map) => map.increment('lamp'),
  ),
  lives(
    ResettableCounterKey.create('k'),
    [(count) => count.increment(5), (count) => count.increment(5)],
    (count) => count.increment(3),
  ),
  lives(
    EnableWinsFlagKey.create('k'),
    [(flag) => flag.enable(), (flag) => flag.disable()],
    (flag) => flag.enable(),
  ),
  lives(
    DisableWinsFlagKey.create('k'),
    [(flag) => flag.disable(), (flag) => flag.enable()],
    (flag) => flag.enable(),
  ),
]

const ENDS = {
  expired: ({ replicator: { table } }: Node) => table.expire(table.find('k')!),
  deleted({ replicator: { table } }: Node) {
    table.delete('k', 0)
    table.dropTombstone('k')
    table.releaseName('k')
  },
}

const valueOf = (node: Node) => node.replicator.table.find('k')!.value!

describe.each(['expired', 'deleted'] as const)(
  'a key that is written again after it was %s',
  (end) => {
    it.each(TYPES)(
      "keeps the new value when the key's states from before its removal are merged into it: $type",
      ({ key, first, second }) => {
        const node = new Node('a')
        const states = [1, 2].map(() => {
          const old = first.map((write) => (node.update(key, write), encodeState(valueOf(node))))
          ENDS[end](node)
          return old.at(-1)!
        })
        node.update(key, second)
        const written = valueOf(node).toJSON()
        for (const state of states) mergeState(valueOf(node), state)

        expect(valueOf(node).toJSON()).toEqual(written)
      },
    )

    it('has a different digest than before its removal if it is an MVRegister that is set to a different value', () => {
      const node = new Node('a')
      const digests = ['tea', 'lamp'].map((item) => {
        node.update(MVRegisterKey.create<string>('k'), (register) => register.set(item))
        const { digest } = valueOf(node)
        ENDS[end](node)
        return digest
      })

      expect(digests[0]).not.toEqual(digests[1])
    })
  },
)

it('a write to an ORSet after its expiry removes no elements from a replica on which the key did not expire', () => {
  const node = new Node('a')
  const Cart = ORSetKey.create<string>('k')
  node.update(Cart, (cart) => cart.add('tea'))
  const kept = valueOf(node)
  ENDS.expired(node)
  node.update(Cart, (cart) => cart.add('lamp'))
  mergeState(kept, encodeState(valueOf(node)))

  expect(kept.toJSON()).toEqual(expect.arrayContaining(['tea', 'lamp']))
})

it("a crashed node's store does not hide counts added after a key expired, and its unsent increments to another key still count", async () => {
  await using cluster = await replicatedCluster({
    nodes: 2,
    replicator: ({ disk }) => ({
      expireAfterMs: { '*': 10_000 },
      durable: { keys: ['*'], store: new MemoryStore(disk) },
    }),
  })
  const [a, b] = cluster.nodes
  const [Hits, Kept] = [GCounterKey.create('hits'), GCounterKey.create('kept')]
  const [Balance, Stock] = [PNCounterKey.create('balance'), BoundedCounterKey.create('stock')]
  const data = dataOf(a)
  void data.update(Hits, (hits) => hits.increment(5))
  void data.update(Kept, (hits) => hits.increment(5))
  void data.update(Balance, (balance) => [balance.increment(2), balance.decrement(2)])
  void data.update(Stock, (stock) => [stock.increment(2), stock.decrement(2)])
  await cluster.clock.advance('1s')
  cluster.network.partition([a], [b])
  await cluster.run(dataOf(b).update(Kept, (hits) => hits.increment()))
  b.crash()
  await cluster.clock.until(
    () => data.read(Kept) !== undefined && [...data.keys()].length === 1,
    '2m',
  )
  void data.update(Hits, (hits) => hits.increment(3))
  void data.update(Balance, (balance) => balance.increment(3))
  void data.update(Stock, (stock) => stock.increment(3))
  cluster.network.heal()
  await b.start()
  await cluster.clock.until(() => dataOf(b).isComplete)
  await cluster.clock.advance('1s')

  const shown = [a, b]
    .map(dataOf)
    .map((each) => [each.read(Hits), each.read(Balance), each.read(Stock), each.read(Kept)])
  expect(JSON.stringify(shown)).toBe('[[3,3,3,6],[3,3,3,6]]')
})

describe('a durable counter that expired and was recreated while one member kept the old value from its store', () => {
  const Hits = GCounterKey.create('k')
  const store = { load: async () => new Map(), write: async () => {}, close: async () => {} }

  /** All nodes have had 5 from `a`, but only `c` still has it, as if from its store. `b` has counted 3 since. */
  function afterExpiry() {
    const { nodes, a, b, c } = three({ durable: { keys: ['*'], store, writeBehindMs: 60_000 } })
    a.update(Hits, (hits) => hits.increment(5))
    nodes.deliver()
    const { table } = c.replicator
    const { state, layout } = table.encodeDelta(table.find('k')!, 0)
    table.merge('k', 'GCounter', state, 0, layout, true)
    nodes.advance(20_000)
    for (const node of [a, b]) ENDS.expired(node)
    b.update(Hits, (hits) => hits.increment(3))
    nodes.deliver()
    const shown = (): unknown[] => {
      c.update(Hits, () => {}, writeAll({ timeoutMs: 1_000 }))
      nodes.deliver()
      return nodes.all.map((node) => valueOf(node).toJSON())
    }
    return { a, c, shown }
  }

  it('converges to only the new count on all members', () => {
    expect(afterExpiry().shown()).toEqual([3, 3, 3])
  })

  it('keeps the old count too if that member refuses the expiry', () => {
    const { a, c, shown } = afterExpiry()
    c.replicator.receive(a.address, { type: 'Step', round: 1, step: 'Expire', names: ['k'] })

    expect(shown()).toEqual([8, 8, 8])
  })

  it("drops its metadata about a departed replica once that replica's id is forgotten, without changing the counter's value", () => {
    const { c } = afterExpiry()
    const { table } = c.replicator
    const markBytes = () => table.encodeDelta(table.find('k')!, 0).layout!.length
    c.update(Hits, (hits) => hits.prune('A', 'C'))
    const before = markBytes()
    c.replicator.parts.housekeeping.valuePruner.forgetReplicas(() => ['A'])

    expect(markBytes()).toBeLessThan(before)
    expect(valueOf(c).toJSON()).toBe(8)
  })
})
