import {
  BoundedCounterKey,
  decrementOnDemand,
  DistributedData,
  GCounterKey,
  grantOnDemand,
} from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import { MemoryStore } from '@troupe/testkit/spi'
import { type SimulatedNode, TestCluster, type TestClusterOptions } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { dataOf } from './fixture.ts'

const Stock = BoundedCounterKey.create('stock')
const rightsOf = (nodes: readonly SimulatedNode[]) =>
  nodes.reduce((sum, node) => sum + (dataOf(node).read(Stock)?.rights ?? 0), 0)
const stopAll = (nodes: readonly SimulatedNode[]) => Promise.all(nodes.map((node) => node.stop()))

/** Each node has the rights to 10 items. */
async function shop(
  options: TestClusterOptions & {
    isLaunched?: boolean
    pruneAfterMs?: number
    expireAfterMs?: Record<string, number>
  },
) {
  const { isLaunched = false, pruneAfterMs = 300_000, expireAfterMs = {}, ...rest } = options
  const cluster = await TestCluster.start({
    ...rest,
    start({ system, disk }) {
      const durable = { keys: ['stock'], store: new MemoryStore(disk) }
      const data = DistributedData.start(system, { durable, pruneAfterMs, expireAfterMs })
      if (isLaunched) replicatorOf(data).startup.markPredecessorGone()
      grantOnDemand(data, Stock)
    },
  })
  await cluster.clock.until(() => cluster.nodes.every((node) => dataOf(node).isComplete))
  for (const node of cluster.nodes)
    await cluster.run(dataOf(node).update(Stock, (stock) => stock.increment(10)))
  await cluster.clock.advance('1s')
  return cluster
}

const STOPS = {
  together: ({ nodes }: TestCluster) => stopAll(nodes),
  async 'in turn'({ nodes }: TestCluster) {
    for (const node of nodes) await node.stop()
  },
  async 'as a prepared cluster'({ nodes, clock }: TestCluster) {
    nodes[0].cluster.prepareForFullShutdown()
    await clock.advance('3s')
    await stopAll(nodes)
  },
  'by a launcher': ({ nodes }: TestCluster) => nodes.map((node) => node.crash()),
}

it.each([
  [1, 'together', false],
  [3, 'together', false],
  [3, 'together', true],
  [3, 'in turn', false],
  [3, 'in turn', true],
  [3, 'as a prepared cluster', false],
  [1, 'by a launcher', false],
  [3, 'by a launcher', false],
] as const)(
  'restarted nodes regain all decrement rights of a bounded counter within 5 s (nodes: %i, stopped %s, arbiter: %s)',
  { tags: 'long' },
  async (nodes, how, arbiter) => {
    await using cluster = await shop({ nodes, arbiter, isLaunched: how === 'by a launcher' })
    for (let restart = 0; restart < 2; restart++) {
      await STOPS[how](cluster)
      const since = cluster.clock.now
      await Promise.all(cluster.nodes.map((node) => node.start()))
      await cluster.clock.until(() => rightsOf(cluster.nodes) > nodes * 10 - 1, '1m')
      expect(cluster.clock.now - since).toBeLessThan(5_000)
      await cluster.clock.advance('1s')
    }
    const sale = decrementOnDemand(dataOf(cluster.nodes[0]), Stock, nodes * 10, {
      timeoutMs: 1_000,
    })

    expect([await cluster.run(sale), rightsOf(cluster.nodes)]).toEqual([true, 0])
  },
)

it('a node that restarts after a crash does not reclaim its decrement rights of a bounded counter within 10 s', async () => {
  await using cluster = await shop({ nodes: 1 })
  cluster.nodes[0].crash()
  await cluster.form()
  await cluster.clock.advance('10s')

  expect(rightsOf(cluster.nodes)).toBe(0)
})

it("a restarted node does not reclaim a bounded counter's decrement rights from its store if a peer may have spent them meanwhile", async () => {
  let seed = 'b:2551'
  await using cluster = await shop({
    nodes: 2,
    pruneAfterMs: 10_000,
    seedNodes: () => Promise.resolve([seed]),
  })
  const [a, b] = cluster.nodes
  await stopAll([a, b])
  await b.start()
  await cluster.clock.until(() => rightsOf([b]) === 20, '2m')
  await cluster.run(dataOf(b).update(Stock, (stock) => stock.decrement(20)))
  await b.stop()
  seed = 'a:2551'
  await a.start()
  await cluster.clock.advance('8s')

  expect([dataOf(a).read(Stock)?.value, rightsOf([a])]).toEqual([20, 0])
})

it("two nodes that start from clones of one store do not both claim the bounded counter's decrement rights recorded in that store", async () => {
  const disks = new Map<string, MemoryStore>()
  await using cluster = await TestCluster.start({
    start({ name, system }) {
      const store = disks.get(name) ?? new MemoryStore()
      disks.set(name, store)
      DistributedData.start(system, { durable: { keys: ['stock'], store } })
    },
  })
  const [a, b, c] = cluster.nodes
  await cluster.run(dataOf(a).update(Stock, (stock) => stock.increment(10)))
  for (const node of [c, b, a]) await node.stop()
  const records = await disks.get('a')!.load()
  for (const name of disks.keys()) disks.set(name, new MemoryStore())
  for (const name of ['b', 'c']) await disks.get(name)!.write(records)
  await Promise.all(cluster.nodes.map((node) => node.start()))
  let most = 0
  await cluster.clock.until(() => {
    most = Math.max(most, rightsOf(cluster.nodes))
    return cluster.nodes.every((node) => dataOf(node).isComplete)
  })
  for (let step = 0; step < 100; step++) {
    await cluster.clock.advance(2)
    most = Math.max(most, rightsOf(cluster.nodes))
  }

  expect(dataOf(a).read(Stock)?.value).toBe(10)
  expect(most).toBeLessThanOrEqual(10)
})

it("a node restored from an old backup does not reclaim a bounded counter's spent decrement rights, even if the key has an expiry", async () => {
  let most = 0
  await using cluster = await TestCluster.start({
    // With this seed, the announcement of the newer copy arrives before its counter.
    seed: 2,
    seedNodes: () => Promise.resolve(['a:2551']),
    start({ system, disk }) {
      const durable = { keys: ['stock'], store: new MemoryStore(disk) }
      const data = DistributedData.start(system, { durable, expireAfterMs: { stock: 3_600_000 } })
      data.subscribe(Stock, ({ value }) => (most = Math.max(most, value.rights)))
    },
  })
  const [a] = cluster.nodes
  const stopInTurn = async () => {
    for (const node of cluster.nodes.toReversed()) {
      await node.stop()
      await cluster.clock.advance('2s')
    }
  }
  const restart = async () => {
    for (const node of cluster.nodes) await node.start()
    await cluster.clock.advance('5s')
  }
  await cluster.run(dataOf(a).update(Stock, (stock) => stock.increment(10)))
  await stopInTurn()
  const backup = await cluster.run(a.disk.read('durable-keys'))
  await restart()
  await cluster.run(dataOf(a).update(Stock, (stock) => stock.decrement(10)))
  await cluster.clock.advance('1s')
  await stopInTurn()
  await cluster.run(a.disk.replace('durable-keys', backup!))
  most = 0
  await restart()

  expect([dataOf(a).read(Stock)?.value, most]).toEqual([0, 0])
})

it('the rights are back within seconds of a restart of all nodes that keep reporting uses of keys', async () => {
  await using cluster = await shop({ expireAfterMs: { 'session-*': 3_600_000 } })
  await stopAll(cluster.nodes)
  cluster.network.delay({ minMs: 5, meanExtraMs: 1 })
  const started = cluster.nodes.map((node) => node.start())
  await cluster.run(Promise.all(started))
  let sessions = 0
  for (let ms = 0; ms < 6_000 && (ms === 0 || rightsOf(cluster.nodes) < 30); ms += 4) {
    for (const node of cluster.nodes)
      void dataOf(node).update(GCounterKey.create(`session-${sessions++}`), (count) =>
        count.increment(),
      )
    await cluster.clock.advance(4)
  }

  expect(rightsOf(cluster.nodes)).toBe(30)
})
