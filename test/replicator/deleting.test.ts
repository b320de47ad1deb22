import { LWWMapKey, writeAll, writeLocal } from '@troupe/replicator'
import type { MemoryDisk } from '@troupe/testkit'
import { MemoryStore } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'
import { three } from './machines.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const timeoutMs = 800
const all = { consistency: writeAll({ timeoutMs }) }

describe('a deleted key', () => {
  it('can be created again once all members know of the deletion, without its old entries', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    await cluster.run(dataOf(a).delete(Prices, all))
    const put = () => cluster.run(dataOf(b).update(Prices, (map) => map.put('pear', 2), all))
    await expect(put()).rejects.toMatchObject({ code: 'KEY_DELETED' })
    await cluster.clock.advance('70s')
    expect(await put()).toMatchObject({ type: 'UpdateSuccess' })
    await cluster.clock.advance('60s')

    for (const node of [a, b, c]) expect(dataOf(node).read(Prices)?.toJSON()).toEqual({ pear: 2 })
    expect(areEqual(cluster)).toBe(true)
  })

  it(
    "cannot be created again until a partitioned member is reachable, and then does not regain that member's old entries",
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        settings: { stableAfterMs: 3_600_000 },
        arbiter: false,
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
      cluster.network.partition([a, b], [c])
      await cluster.run(dataOf(a).delete(Prices))
      await cluster.clock.advance('5m')
      const put = () => cluster.run(dataOf(b).update(Prices, (map) => map.put('pear', 2)))
      await expect(put()).rejects.toMatchObject({ code: 'KEY_DELETED' })
      expect(dataOf(c).read(Prices)?.toJSON()).toEqual({ apple: 1 })
      cluster.network.heal()
      await cluster.clock.advance('2m')
      expect(await put()).toMatchObject({ type: 'UpdateSuccess' })
      await cluster.clock.advance('10s')

      expect(dataOf(c).read(Prices)?.toJSON()).toEqual({ pear: 2 })
    },
  )

  it('is eventually removed from the durable store, and can then be created again', async () => {
    await using cluster = await replicatedCluster({
      nodes: 1,
      replicator: (node) => ({
        tombstoneMs: 20_000,
        durable: { keys: ['prices'], store: new MemoryStore(node.disk) },
      }),
    })
    const [a] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    await cluster.run(dataOf(a).delete(Prices))
    const ids = async (disk: MemoryDisk) =>
      Array.from(await cluster.run(new MemoryStore(disk).load()), ([id]) => id)
    expect(await ids(a.disk)).toHaveLength(2)
    await cluster.clock.advance('60s')

    expect(await ids(a.disk)).toEqual([0])
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('pear', 2)))
    await a.restart()
    await cluster.run(dataOf(a).get(Prices))
    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ pear: 2 })
  })

  it('keeps its new value after being recreated, when a node that was down during the recreation returns', async () => {
    await using cluster = await replicatedCluster({
      replicator: (node) => ({
        tombstoneMs: 60_000,
        durable: { keys: ['prices'], store: new MemoryStore(node.disk) },
      }),
    })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    await cluster.run(dataOf(a).delete(Prices, all))
    await cluster.clock.advance('45s')
    c.crash()
    const put = () => cluster.run(dataOf(b).update(Prices, (map) => map.put('pear', 2)))
    while ((await put().catch(() => undefined)) === undefined) await cluster.clock.advance('1s')
    await c.start()
    await cluster.clock.until(() => dataOf(c).isComplete, '60s')
    await cluster.clock.advance('10s')

    for (const node of [a, b, c]) expect(dataOf(node).read(Prices)?.toJSON()).toEqual({ pear: 2 })
    expect(areEqual(cluster)).toBe(true)
  })

  it(
    "stays deleted when a node returns with the key's old value in its store",
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        replicator: (node) => ({
          durable: { keys: ['prices'], store: new MemoryStore(node.disk) },
        }),
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
      c.crash()
      await cluster.clock.advance('1m')
      await cluster.run(dataOf(a).delete(Prices))
      await cluster.clock.advance('10m')
      await c.start()
      await cluster.clock.until(() => dataOf(c).isComplete, '60s')
      await cluster.clock.advance('10s')

      for (const node of [a, b, c]) expect(dataOf(node).read(Prices)).toBeUndefined()
    },
  )

  it('is deleted on all nodes when the only node that stored the deletion restarts', async () => {
    await using cluster = await replicatedCluster({
      replicator: (node) => ({
        durable: { keys: ['prices'], store: new MemoryStore(node.disk) },
      }),
    })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    cluster.network.isolate(c, cluster.nodes)
    await cluster.run(dataOf(c).delete(Prices))
    c.crash()
    cluster.network.heal()
    await cluster.clock.advance('30s')
    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 1 })
    await c.start()
    await cluster.clock.until(() => dataOf(c).isComplete, '60s')
    await cluster.clock.advance('10s')

    for (const node of [a, b, c]) expect(dataOf(node).read(Prices)).toBeUndefined()
  })
})

it('a node that missed a deletion and writes to the key learns of the deletion from a third node, after the deleting node has left', () => {
  const { nodes, a, b, c } = three()
  a.put('apple', 1)
  nodes.deliver()
  nodes.loses = (from, to) => from === a && to === b
  a.replicator.delete(Prices, writeLocal, () => {})
  nodes.deliver()
  nodes.members([
    [b, 'Up'],
    [c, 'Up'],
  ])
  b.put('pear', 2)
  nodes.deliver()

  expect(b.replicator.table.find('prices')?.isDeleted).toBe(true)
})
