import type { LWWMap } from '@troupe/crdt'
import {
  DistributedData,
  GCounterKey,
  LWWMapKey,
  writeAll,
  writeMajority,
} from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Prices = LWWMapKey.create<string, number>('shop-prices')
const Views = GCounterKey.create('views')
const timeoutMs = 800

const durable = (node: SimulatedNode, writeBehindMs = 0) => ({
  durable: { keys: ['shop-*'], store: new MemoryStore(node.disk), writeBehindMs },
})

/** All nodes crash at once and start again. */
async function restartAll(cluster: TestCluster): Promise<void> {
  for (const node of cluster.nodes) node.crash()
  await Promise.all(cluster.nodes.map((node) => node.start()))
  await cluster.clock.until(() => cluster.nodes.every((node) => dataOf(node).isComplete))
}

describe('a durable key', () => {
  it('survives a crash of all nodes, unlike a key that is not durable', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a, b] = cluster.nodes
    const write = (key: string, value: number) =>
      cluster.run(dataOf(a).update(Prices, (map) => map.put(key, value)))
    await write('apple', 1)
    await write('pear', 2)
    await write('apple', 3)
    await cluster.run(dataOf(a).update(Views, (counter) => counter.increment()))
    await restartAll(cluster)

    for (const node of [a, b]) {
      expect(dataOf(node).read(Prices)?.toJSON()).toEqual({ apple: 3, pear: 2 })
      expect(dataOf(node).read(Views)).toBeUndefined()
    }
  })

  it('keeps at most 20 stored records for a small value after 100 updates and 10 restarts', async () => {
    await using cluster = await replicatedCluster({ nodes: 1, replicator: (node) => durable(node) })
    const [a] = cluster.nodes
    for (let price = 1; price <= 100; price++) {
      await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', price)))
      if (price % 10 === 0) await restartAll(cluster)
    }

    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 100 })
    expect((await cluster.run(new MemoryStore(a.disk).load())).size).toBeLessThanOrEqual(20)
  })

  it('is rewritten in the store after forgetTombstones, so that a restart does not restore the tombstones', async () => {
    await using cluster = await replicatedCluster({ nodes: 1, replicator: (node) => durable(node) })
    const update = (modify: (map: LWWMap<string, number>) => unknown) =>
      cluster.run(dataOf(cluster.nodes[0]).update(Prices, modify))
    const tombstones = async () => {
      await restartAll(cluster)
      return (dataOf(cluster.nodes[0]).read(Prices) as LWWMap<string, number>).tombstones
    }
    await update((map) => {
      for (let i = 0; i < 3_000; i++) map.remove(`an-old-product-${i}`)
    })
    await update((map) => map.put('apple', 1))
    expect(await tombstones()).toBe(3_000)

    const digest = dataOf(cluster.nodes[0]).digest()
    await update((map) => map.forgetTombstones(Infinity))
    expect(dataOf(cluster.nodes[0]).digest()).not.toEqual(digest)
    await update((map) => map.put('pear', 2))

    expect(await tombstones()).toBe(0)
    expect(dataOf(cluster.nodes[0]).read(Prices)?.toJSON()).toEqual({ apple: 1, pear: 2 })
  })

  it('leaves no stored data records after its deletion, even from a write that the store applied but reported as failed', async () => {
    const records = new Map<number, Uint8Array>()
    let isFailing = true
    const store = {
      load: async () => records,
      close: async () => {},
      async write(changes: ReadonlyMap<number, Uint8Array | undefined>) {
        for (const [id, record] of changes) {
          if (record === undefined) records.delete(id)
          else records.set(id, record)
        }
        if (isFailing) throw new Error('no reply')
      },
    }
    await using cluster = await replicatedCluster({
      replicator: (node) =>
        node.name === 'a' ? { durable: { keys: ['shop-*'], store } } : durable(node),
    })
    const data = dataOf(cluster.nodes[0])
    await cluster.run(
      data.update(Prices, (map) => {
        for (let i = 0; i < 3_000; i++) map.put(String(i).padEnd(200), i)
      }),
    )
    expect(records.size).toBeGreaterThan(2)
    isFailing = false
    await cluster.run(data.delete(Prices))

    // The header and the tombstone.
    expect([...records.keys()]).toEqual([0, 1])
  })

  it('stays deleted after a crash of all nodes', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    await cluster.run(dataOf(a).delete(Prices))
    await restartAll(cluster)

    expect(await cluster.run(dataOf(a).get(Prices))).toMatchObject({ type: 'DataDeleted' })
  })

  it('cannot be configured once the replicator is running: start throws REPLICATOR_STARTED and does not load the store', async () => {
    await using cluster = await replicatedCluster()
    const [a] = cluster.nodes
    let loads = 0
    const store = {
      load: () => {
        loads += 1
        return Promise.resolve(new Map<number, Uint8Array>())
      },
      write: () => Promise.resolve(),
      close: () => Promise.resolve(),
    }
    const durable = { keys: ['shop-*'], store }

    expect(() => DistributedData.start(a.system, { durable })).toThrow(
      expect.objectContaining({ code: 'REPLICATOR_STARTED' }),
    )
    await cluster.clock.advance('1s')
    expect(loads).toBe(0)
  })

  it('defers an update until the store is loaded, and then applies it to the stored value', async () => {
    await using cluster = await replicatedCluster({
      nodes: 1,
      replicator: (node) => durable(node),
    })
    const [a] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    a.crash()
    const slow = a.troubleDisk({ type: 'Slow', times: 10_000 })
    await a.start()
    const update = dataOf(a).update(Prices, (map) => map.put('pear', (map.get('apple') ?? 0) + 1))
    expect(dataOf(a).read(Prices)).toBeUndefined()
    slow()

    expect(await cluster.run(update)).toMatchObject({ type: 'UpdateSuccess' })
    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 1, pear: 2 })
  })

  it(
    "is stored as small deltas, and compacted so that the store stays within four times the value's size",
    { tags: 'long' },
    async () => {
      const written: number[] = []
      const records = new Map<number, Uint8Array>()
      const store = {
        load: () => Promise.resolve(new Map()),
        write: (changes: ReadonlyMap<number, Uint8Array | undefined>) => {
          let bytes = 0
          for (const [id, record] of changes) {
            bytes += record?.length ?? 0
            if (record === undefined) records.delete(id)
            else records.set(id, record)
          }
          written.push(bytes)
          return Promise.resolve()
        },
        close: () => Promise.resolve(),
      }
      await using cluster = await replicatedCluster({
        nodes: 1,
        replicator: { durable: { keys: ['shop-prices'], store } },
      })
      const data = dataOf(cluster.nodes[0])
      await cluster.run(
        data.update(Prices, (map) => {
          for (let i = 0; i < 2_000; i++) map.put(`key-${i}`, i)
        }),
      )
      const [whole = 0] = written.splice(0)
      for (let i = 0; i < 3_000; i++) {
        await cluster.run(data.update(Prices, (map) => map.put('key-7', i)))
      }
      const kept = [...records.values()].reduce((sum, { length }) => sum + length, 0)

      expect(written.filter((bytes) => bytes > 200).length).toBeLessThanOrEqual(3)
      expect(kept).toBeLessThan(4 * whole)
    },
  )
})

describe('a failing durable store', () => {
  it('makes an update return StoreFailure, but the update is still replicated, and is stored once the disk recovers', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a, b] = cluster.nodes
    const full = a.troubleDisk({ type: 'Full' })
    const update = dataOf(a).update(Prices, (map) => map.put('apple', 1))
    expect(await cluster.run(update)).toEqual({ type: 'StoreFailure', key: Prices })
    await cluster.clock.advance('50ms')
    expect(dataOf(b).read(Prices)?.get('apple')).toBe(1)
    full()
    await cluster.clock.advance('2s')
    for (const node of cluster.nodes) node.crash()
    await a.start()
    await cluster.run(dataOf(a).get(Prices))

    expect(dataOf(a).read(Prices)?.get('apple')).toBe(1)
  })

  it(
    'is not retried for every incoming change: 100 changes cause at most 5 store failures',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
      const [a, b] = cluster.nodes
      b.troubleDisk({ type: 'Full' })
      for (let i = 0; i < 100; i++) {
        void dataOf(a).update(Prices, (map) => map.put('apple', i))
        await cluster.clock.advance('10ms')
      }

      expect(dataOf(b).metrics.storeFailures).toBeGreaterThan(0)
      expect(dataOf(b).metrics.storeFailures).toBeLessThanOrEqual(5)
    },
  )

  it('on one of three nodes lets writeMajority succeed, but makes writeAll return StoreFailure', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a, , c] = cluster.nodes
    c.troubleDisk({ type: 'Full' })
    const write = (consistency: ReturnType<typeof writeAll>) =>
      cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), { consistency }))

    expect(await write(writeMajority({ timeoutMs }))).toMatchObject({ type: 'UpdateSuccess' })
    expect(await write(writeAll({ timeoutMs }))).toMatchObject({ type: 'StoreFailure' })
  })

  it('delays a read at startup, without failing it, if loading the store fails for only a few seconds', async () => {
    await using cluster = await replicatedCluster({
      nodes: 1,
      replicator: (node) => durable(node),
    })
    const [a] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    a.crash()
    const broken = a.troubleDisk({ type: 'Failing', chance: 1 })
    await a.start()
    const reply = dataOf(a).get(Prices)
    await cluster.clock.advance('3s')
    broken()

    expect(await cluster.run(reply)).toMatchObject({ type: 'GetSuccess' })
  })

  it(
    'makes requests fail and the node unhealthy while the store cannot be loaded, and loses no data once the load succeeds',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        nodes: 1,
        replicator: (node) => durable(node),
      })
      const [a] = cluster.nodes
      await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
      a.crash()
      const broken = a.troubleDisk({ type: 'Failing', chance: 1 })
      await a.start()
      const rejection = { status: 'rejected', reason: { code: 'STORE_NOT_LOADED' } }
      const refused = [rejection, rejection, rejection]
      const replies = () =>
        cluster.run(
          Promise.allSettled([
            dataOf(a).update(Prices, (map) => map.put('pear', 2)),
            dataOf(a).get(Prices),
            dataOf(a).delete(Prices),
          ]),
        )
      expect(await replies()).toMatchObject(refused)
      await cluster.clock.advance('1h')
      expect(await replies()).toMatchObject(refused)
      expect(dataOf(a).isComplete).toBe(false)
      const { isHealthy, reason } = dataOf(a).health
      expect([isHealthy, reason]).toEqual([false, expect.stringContaining('EIO: i/o error, read')])
      broken()
      await cluster.clock.until(() => dataOf(a).health.isHealthy, '20s')

      expect(await cluster.run(dataOf(a).get(Prices))).toMatchObject({ type: 'GetSuccess' })
      expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 1 })
    },
  )
})

it('with writeBehindMs, an update succeeds without waiting for the disk, and a crash loses only the unflushed update', async () => {
  await using cluster = await replicatedCluster({
    nodes: 1,
    replicator: (node) => durable(node, 200),
  })
  const [a] = cluster.nodes
  const put = (key: string) => dataOf(a).update(Prices, (map) => map.put(key, 1))
  a.troubleDisk({ type: 'Slow', times: 10 })
  const before = cluster.clock.now
  await cluster.run(put('apple'))
  expect(cluster.clock.now - before).toBeLessThan(1)
  await cluster.clock.advance('250ms')
  await cluster.run(put('pear'))
  await a.restart()
  await cluster.clock.until(() => dataOf(a).isComplete)

  expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 1 })
})

describe('a store whose node was down for longer than tombstoneMs', () => {
  // After a crash, tombstones are also kept for twice `pruneAfterMs`.
  const forgetful = (node: SimulatedNode) => ({
    ...durable(node),
    tombstoneMs: 10_000,
    pruneAfterMs: 5_000,
  })
  const Stock = LWWMapKey.create<string, number>('shop-stock')

  it('does not restore an entry that was removed meanwhile, and is counted as AwayTooLong', async () => {
    await using cluster = await replicatedCluster({ replicator: forgetful })
    const [a, b, c] = cluster.nodes
    const all = { consistency: writeAll({ timeoutMs }) }
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    await cluster.run(dataOf(a).update(Stock, (map) => map.put('apple', 9), all))
    c.crash()
    await cluster.clock.until(() => dataOf(a).replicaCount === 2, '60s')
    await cluster.run(dataOf(a).update(Prices, (map) => map.remove('apple')))
    await cluster.clock.advance('30s')
    await c.start()
    await cluster.form()
    await cluster.clock.until(() => dataOf(c).isComplete)
    await cluster.clock.advance('5s')

    for (const node of [a, b, c]) {
      expect(dataOf(node).read(Prices)?.toJSON() ?? {}).toEqual({})
      expect(dataOf(node).read(Stock)?.toJSON()).toEqual({ apple: 9 })
    }
    expect(dataOf(c).metrics.refused.get('AwayTooLong')).toBe(1)
    // What it has now is what the others have, on its disk too.
    await restartAll(cluster)
    expect(dataOf(c).read(Prices)?.toJSON() ?? {}).toEqual({})
  })

  it('does not restore a removed entry, even if its node ran briefly, cut off from the cluster, during that time', async () => {
    await using cluster = await replicatedCluster({ replicator: forgetful })
    const [a, , c] = cluster.nodes
    const all = { consistency: writeAll({ timeoutMs }) }
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    c.crash()
    await cluster.run(dataOf(a).update(Prices, (map) => map.remove('apple')))
    await cluster.clock.advance('6s')
    cluster.network.isolate(c, cluster.nodes)
    await c.start()
    await cluster.clock.advance('3s')
    c.crash()
    cluster.network.heal()
    await cluster.clock.advance('8s')
    await c.start()
    await cluster.clock.until(() => dataOf(c).isComplete, '60s')
    await cluster.clock.advance('5s')

    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({})
  })

  it('does not restore a removed entry, even if its node briefly rejoined during that time without finishing its initial sync', async () => {
    await using cluster = await replicatedCluster({ replicator: forgetful })
    const [a, , c] = cluster.nodes
    const all = { consistency: writeAll({ timeoutMs }) }
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    c.crash()
    await cluster.run(dataOf(a).update(Prices, (map) => map.remove('apple')))
    await cluster.clock.advance('5s')
    await c.start()
    await cluster.clock.until(() => dataOf(c).replicaCount > 0, '30s')
    cluster.network.isolate(c, cluster.nodes)
    expect(dataOf(c).isComplete).toBe(false)
    await cluster.clock.advance('3s')
    c.crash()
    cluster.network.heal()
    await cluster.clock.advance('4s')
    await c.start()
    await cluster.clock.until(() => dataOf(c).isComplete, '60s')
    await cluster.clock.advance('5s')

    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({})
  })

  it('also does not restore a removed entry if its node restarts within tombstoneMs but stays cut off until after tombstoneMs', async () => {
    await using cluster = await replicatedCluster({ replicator: forgetful })
    const [a, b, c] = cluster.nodes
    const all = { consistency: writeAll({ timeoutMs }) }
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), all))
    c.crash()
    await cluster.run(dataOf(a).update(Prices, (map) => map.remove('apple')))
    await cluster.clock.advance('5s')
    cluster.network.isolate(c, cluster.nodes)
    await c.start()
    await cluster.clock.advance('25s')
    expect(dataOf(c).read(Prices)?.toJSON()).toEqual({ apple: 1 })
    cluster.network.heal()
    await cluster.clock.until(() => dataOf(c).isComplete, '60s')
    await cluster.clock.advance('5s')

    for (const node of [a, b, c]) expect(dataOf(node).read(Prices)?.toJSON() ?? {}).toEqual({})
    expect(dataOf(c).metrics.refused.get('AwayTooLong')).toBe(1)
  })

  it('is merged normally if all other nodes were down just as long', async () => {
    await using cluster = await replicatedCluster({ replicator: forgetful })
    const [a, b, c] = cluster.nodes
    await cluster.clock.advance('12s')
    cluster.network.isolate(c, cluster.nodes)
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    await cluster.run(dataOf(c).update(Prices, (map) => map.put('pear', 2)))
    for (const node of cluster.nodes) node.crash()
    cluster.network.heal()
    await cluster.clock.advance('60s')
    await cluster.form()
    const hasBoth = (node: SimulatedNode) => dataOf(node).read(Prices)?.size === 2
    await cluster.clock.until(() => [a, b, c].every(hasBoth), '30s')

    for (const node of [a, b, c]) {
      expect(dataOf(node).metrics.refused.get('AwayTooLong')).toBeUndefined()
    }
  })
})
