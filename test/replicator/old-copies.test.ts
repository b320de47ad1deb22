import {
  BoundedCounterKey,
  GCounterKey,
  ORSetKey,
  PNCounterKey,
  readAll,
  type ReplicatorSettings,
  writeAll,
} from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const TOMBSTONE_MS = 60_000
/** After a crash, a deleted name stays blocked for `pruneAfterMs` too. */
const SOON_FREE = { pruneAfterMs: TOMBSTONE_MS }
const Wishes = ORSetKey.create<string>('wishes')
const ALL = { consistency: writeAll({ timeoutMs: 5_000 }) }

function durableCluster(settings: Partial<ReplicatorSettings> = {}): Promise<TestCluster> {
  return replicatedCluster({
    nodes: 3,
    arbiter: true,
    replicator: ({ disk }) => ({
      tombstoneMs: TOMBSTONE_MS,
      durable: { keys: ['*'], store: new MemoryStore(disk) },
      ...settings,
    }),
  })
}

async function start(cluster: TestCluster, ...nodes: SimulatedNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.start()))
  await cluster.clock.until(() => nodes.every((node) => dataOf(node).isComplete), '1m')
  await cluster.clock.advance('1s')
}

const wishesOn = (nodes: readonly SimulatedNode[]) =>
  nodes.map((node) => dataOf(node).read(Wishes)?.toJSON())

describe('a restart after all nodes were down', { tags: 'long' }, () => {
  it.each([
    { newer: 'is restored at once', downMs: 0, settings: {} },
    { newer: 'is set aside as old', downMs: TOMBSTONE_MS, settings: {} },
    { newer: 'can expire', downMs: 0, settings: { expireAfterMs: { wishes: 3_600_000 } } },
  ])(
    "does not let one store's old deletion of a key remove the key's newer value in another store (the newer value $newer)",
    async ({ downMs, settings }) => {
      await using cluster = await durableCluster({ ...SOON_FREE, ...settings })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(b).update(Wishes, (wishes) => wishes.add('tea'), ALL))
      await cluster.run(dataOf(b).delete(Wishes, ALL))
      a.crash()
      await cluster.clock.advance(TOMBSTONE_MS + 50_000)
      const written = await cluster.run(dataOf(b).update(Wishes, (set) => set.add('lamp'), ALL))
      expect(written.type).toBe('UpdateSuccess')
      for (const node of [b, c]) node.crash()
      await cluster.clock.advance(downMs)
      await start(cluster, a)
      await start(cluster, b)
      expect(wishesOn([a, b])).toEqual([['lamp'], ['lamp']])

      for (const node of [a, b]) node.crash()
      await start(cluster, a)
      expect(wishesOn([a])).toEqual([['lamp']])
      await start(cluster, b, c)
      await cluster.run(dataOf(a).delete(Wishes, ALL))
      expect(wishesOn([a, b, c])).toEqual([undefined, undefined, undefined])
    },
  )

  it("keeps a recreated key even if reads during the initial sync reach a node whose store still has the key's old deletion", async () => {
    await using cluster = await durableCluster(SOON_FREE)
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(b).delete(Wishes, ALL))
    a.crash()
    await cluster.clock.advance(TOMBSTONE_MS + 50_000)
    await cluster.run(dataOf(b).update(Wishes, (wishes) => wishes.add('lamp'), ALL))
    for (const node of [b, c]) node.crash()
    await start(cluster, a)
    await b.start()
    const reads: Promise<{ readonly type: string }>[] = []
    for (let ms = 0; ms < 30_000 && !dataOf(b).isComplete; ms++) {
      reads.push(dataOf(b).get(Wishes, { consistency: readAll({ timeoutMs: 5_000 }) }))
      await cluster.clock.advance(1)
    }
    await cluster.clock.advance('6s')

    expect((await Promise.all(reads)).map(({ type }) => type)).not.toContain('DataDeleted')
    expect(wishesOn([a, b])).toEqual([['lamp'], ['lamp']])
  })

  it.each(['first', 'last'])(
    "does not resurrect a deleted key from a store that is almost tombstoneMs older than the other node's store (older node starts %s)",
    async (order) => {
      const tombstoneMs = 200_000
      await using cluster = await durableCluster({ tombstoneMs })
      const [a, b, c] = cluster.nodes
      const [older, newer] = order === 'first' ? [a, b] : [b, a]
      await cluster.run(dataOf(c).update(Wishes, (wishes) => wishes.add('tea'), ALL))
      // A copy notes its time every 20 s, so these two are 200 s apart at most, and the deletion is 90 to 100% old.
      await cluster.clock.advance('21s')
      await older.stop()
      await cluster.run(dataOf(c).delete(Wishes))
      await cluster.clock.advance(tombstoneMs - 1_000)
      for (const node of [newer, c]) node.crash()
      await start(cluster, a)
      await start(cluster, b)

      expect(wishesOn([a, b])).toEqual([undefined, undefined])
    },
  )
})

describe('the old counters in the store of a crashed node that returns', { tags: 'long' }, () => {
  const Hits = GCounterKey.create('hits')

  it.each(['has left', 'went down with all others'])(
    'do not hide the counts that another node added after the keys expired (that node %s)',
    async (end) => {
      await using cluster = await durableCluster({
        tombstoneMs: 3_600_000,
        expireAfterMs: { '*': 20_000 },
      })
      const [a, b, c] = cluster.nodes
      const [Balance, Stock] = [PNCounterKey.create('balance'), BoundedCounterKey.create('stock')]
      const data = dataOf(b)
      void data.update(Hits, (hits) => hits.increment(5))
      void data.update(Balance, (balance) => [balance.increment(2), balance.decrement(2)])
      void data.update(Stock, (stock) => [stock.increment(2), stock.decrement(2)])
      await cluster.clock.advance('1s')
      c.crash()
      await cluster.clock.until(() => [...data.keys()].length === 0, '2m')
      void data.update(Hits, (hits) => hits.increment(3))
      void data.update(Balance, (balance) => balance.increment(3))
      void data.update(Stock, (stock) => stock.increment(3))
      await cluster.clock.advance('1s')
      if (end === 'has left') await b.stop()
      else {
        for (const node of [a, b]) node.crash()
        await start(cluster, a)
      }
      await start(cluster, c)

      const shown = [a, c].map(dataOf).map((d) => [d.read(Hits), d.read(Balance), d.read(Stock)])
      expect(JSON.stringify(shown)).toBe('[[3,3,3],[3,3,3]]')
    },
  )

  it('still contribute the increments that only the minority side of a partition had seen before it crashed', async () => {
    await using cluster = await replicatedCluster({
      nodes: 5,
      replicator: ({ disk }) => ({
        expireAfterMs: { '*': 20_000 },
        durable: { keys: ['*'], store: new MemoryStore(disk) },
      }),
    })
    const [a, b, c, d, e] = cluster.nodes
    await cluster.run(dataOf(a).update(Hits, (hits) => hits.increment(), ALL))
    cluster.network.partition([a, b, c], [d, e])
    await cluster.run(dataOf(d).update(Hits, (hits) => hits.increment(2)))
    await cluster.clock.advance('1s')
    for (const node of [d, e]) node.crash()
    for (let i = 0; i < 14; i++) {
      dataOf(a).read(Hits)
      await cluster.clock.advance('5s')
    }
    cluster.network.heal()
    await start(cluster, e)

    expect(dataOf(a).read(Hits)?.value).toBe(3)
  })
})
