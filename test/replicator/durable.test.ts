import type { LWWMap } from '@troupe/crdt'
import {
  DistributedData,
  GCounterKey,
  LWWMapKey,
  writeAll,
  writeMajority,
} from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit'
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
  it('is there after all nodes have crashed, and other keys are not', async () => {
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

  it('keeps few records of a small value, also across restarts', async () => {
    await using cluster = await replicatedCluster({ nodes: 1, replicator: (node) => durable(node) })
    const [a] = cluster.nodes
    for (let price = 1; price <= 100; price++) {
      await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', price)))
      if (price % 10 === 0) await restartAll(cluster)
    }

    expect(dataOf(a).read(Prices)?.toJSON()).toEqual({ apple: 100 })
    expect((await cluster.run(new MemoryStore(a.disk).load())).size).toBeLessThanOrEqual(20)
  })

  it('is stored again in full when an update has forgotten most of its tombstones', async () => {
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

  it('leaves no record behind of a write that was stored but reported as failed', async () => {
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

  it('that was deleted stays deleted', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
    await cluster.run(dataOf(a).delete(Prices))
    await restartAll(cluster)

    expect(await cluster.run(dataOf(a).get(Prices))).toMatchObject({ type: 'DataDeleted' })
  })

  it('named too late, after something has started replicated data, leaves the store alone', async () => {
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

  it('makes updates wait that come before it is loaded, and loses none', async () => {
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
    'costs the disk the change and not the value, and does not make the file grow without end',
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

describe('a disk that refuses', () => {
  it('here fails the update, which stays, spreads, and is written once that works', async () => {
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

  it('is not asked at each change whether it still does', { tags: 'long' }, async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a, b] = cluster.nodes
    b.troubleDisk({ type: 'Full' })
    for (let i = 0; i < 100; i++) {
      void dataOf(a).update(Prices, (map) => map.put('apple', i))
      await cluster.clock.advance('10ms')
    }

    expect(dataOf(b).metrics.storeFailures).toBeGreaterThan(0)
    expect(dataOf(b).metrics.storeFailures).toBeLessThanOrEqual(5)
  })

  it('elsewhere counts as a member that has not got the write', async () => {
    await using cluster = await replicatedCluster({ replicator: (node) => durable(node) })
    const [a, , c] = cluster.nodes
    c.troubleDisk({ type: 'Full' })
    const write = (consistency: ReturnType<typeof writeAll>) =>
      cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1), { consistency }))

    expect(await write(writeMajority({ timeoutMs }))).toMatchObject({ type: 'UpdateSuccess' })
    expect(await write(writeAll({ timeoutMs }))).toMatchObject({ type: 'StoreFailure' })
  })

  it('to be read for a moment only delays the start', async () => {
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
    'to be read leaves the node without replicated data until it answers, and its file alone',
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
      const refused = [
        { type: 'ModifyFailure', key: Prices, cause: { code: 'STORE_NOT_LOADED' } },
        { type: 'GetFailure', key: Prices, reason: 'StoreNotLoaded' },
        { type: 'ReplicationDeleteFailure', key: Prices, reason: 'StoreNotLoaded' },
      ]
      const replies = () =>
        cluster.run(
          Promise.all([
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

it('write-behind answers at once, and a crash loses no more than its interval', async () => {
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

describe('a store that was away for longer than removals are remembered', () => {
  const forgetful = (node: SimulatedNode) => ({ ...durable(node), tombstoneMs: 10_000 })
  const Stock = LWWMapKey.create<string, number>('shop-stock')

  it('brings nothing back that was removed meanwhile, and what only it had is named', async () => {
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

  it('is not younger because its node ran meanwhile without the others', async () => {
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

  it('is not younger because its node became a member and heard nothing then', async () => {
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

  it('counts as old also when its node starts in time and meets the others too late', async () => {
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

  it('is as good as ever when all nodes were away: nobody has forgotten anything', async () => {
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
