import { BoundedCounterKey, GCounterKey, PNCounterKey, writeMajority } from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Hits = GCounterKey.create('hits')
const Balance = PNCounterKey.create('balance')
const Stock = BoundedCounterKey.create('stock')
const KEYS = [Hits, Balance, Stock] as const
const MAJORITY = { consistency: writeMajority({ timeoutMs: 5_000 }) }

/** A store may return its records in any order. */
class ReversedStore extends MemoryStore {
  override async load(): Promise<ReadonlyMap<number, Uint8Array>> {
    return new Map([...(await super.load())].toReversed())
  }
}

function add(node: SimulatedNode, amount: number, options = {}) {
  const increment = (counter: { increment(by: number): void }) => counter.increment(amount)
  const data = dataOf(node)
  return Promise.all([
    data.update(Hits, increment, options),
    data.update(Balance, increment, options),
    data.update(Stock, increment, options),
  ])
}

async function start(cluster: TestCluster, ...nodes: SimulatedNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.start()))
  await cluster.clock.until(() => nodes.every((node) => dataOf(node).isComplete), '2m')
  await cluster.clock.advance('2s')
}

/** The third node is down, with counters from before their `end`. The second node has added 3 to new ones. */
async function createdAgain(end: 'expired' | 'deleted'): Promise<TestCluster> {
  const cluster = await replicatedCluster({
    nodes: 3,
    arbiter: true,
    replicator: ({ disk }) => ({
      ...(end === 'expired'
        ? { expireAfterMs: { '*': 20_000 } }
        : { tombstoneMs: 60_000, pruneAfterMs: 60_000 }),
      durable: { keys: ['*'], store: new ReversedStore(disk) },
    }),
  })
  const [a, b, c] = cluster.nodes
  const data = dataOf(b)
  await cluster.run(add(c, 7, MAJORITY))
  await cluster.run(add(b, 5, MAJORITY))
  await cluster.run(data.update(Balance, (balance) => balance.decrement(5)))
  await cluster.run(data.update(Stock, (s) => [s.decrement(), s.transfer(dataOf(a).self, 2)]))
  await cluster.clock.advance('1s')
  await cluster.run(add(c, 1, MAJORITY))
  c.crash()
  await cluster.run(dataOf(a).update(Stock, (stock) => stock.decrement(2), MAJORITY))
  if (end === 'deleted')
    await cluster.run(Promise.all([data.delete(Hits), data.delete(Balance), data.delete(Stock)]))
  await cluster.clock.advance(end === 'deleted' ? '130s' : '90s')
  expect([...data.keys()]).toEqual([])
  const replies = await cluster.run(add(b, 3, MAJORITY))
  expect(replies.map(({ type }) => type)).toEqual(KEYS.map(() => 'UpdateSuccess'))
  return cluster
}

function shown(nodes: readonly SimulatedNode[]): unknown {
  return nodes
    .map(dataOf)
    .map((d) => [d.read(Hits), d.read(Balance), d.read(Stock)].map((v) => v?.value))
}

const onAll = (value: number) => KEYS.map(() => KEYS.map(() => value))

describe(
  'durable counters that were created again after expiry or deletion',
  { tags: 'long' },
  () => {
    it.each([
      { use: 'does not use', added: 0 },
      { use: 'reads', added: 0 },
      { use: 'writes', added: 10 },
    ])(
      'do not regain their old counts when a node with the old counters returns (before its initial sync, it $use them)',
      async ({ use, added }) => {
        await using cluster = await createdAgain('expired')
        const [, , c] = cluster.nodes
        await c.start()
        await cluster.run(dataOf(c).loading ?? Promise.resolve())
        expect(dataOf(c).isComplete).toBe(false)
        if (use === 'reads') expect(shown([c])).toEqual([[13, 8, 12]])
        if (use === 'writes') await cluster.run(add(c, added))
        await cluster.clock.until(() => dataOf(c).isComplete, '2m')
        await cluster.clock.advance('2s')

        expect(shown(cluster.nodes)).toEqual(onAll(3 + added))
        expect(cluster.nodes.map((node) => dataOf(node).read(Stock)?.rights)).toEqual([0, 3, added])
      },
    )

    it.each(['expired', 'deleted'] as const)(
      'do not regain their old counts when a full restart begins with a store from before they were %s',
      async (end) => {
        await using cluster = await createdAgain(end)
        const [a, b, c] = cluster.nodes
        for (const node of [a, b]) node.crash()
        await start(cluster, c)
        await cluster.run(add(c, 10, MAJORITY))
        await start(cluster, a, b)
        expect(shown(cluster.nodes)).toEqual(onAll(13))

        for (const node of cluster.nodes) node.crash()
        await start(cluster, c)
        expect(shown([c])).toEqual([[13, 13, 13]])
        await start(cluster, a, b)
        // Until the rights of the crashed processes have passed on.
        for (let i = 0; i < 40; i++) {
          dataOf(a).read(Stock)
          await cluster.clock.advance('10s')
        }
        const rights = cluster.nodes.map((node) => dataOf(node).read(Stock)?.rights ?? 0)
        expect(rights.reduce((sum, each) => sum + each)).toBe(13)
      },
    )
  },
)
