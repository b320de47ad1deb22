import { Behaviors } from '@troupe/actor'
import { ClusterSingleton } from '@troupe/cluster'
import { type AllocationStrategy, ClusterSharding, EntityType } from '@troupe/sharding'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

function fail(): never {
  throw new Error('broken callback')
}

it.each<[string, unknown]>([
  ['throws when created', fail],
  ['throws when called', () => ({ allocate: fail, rebalance: fail })],
  ['is async and rejects', () => ({ allocate: async () => fail(), rebalance: async () => fail() })],
  ['returns invalid results', () => ({ allocate: () => 'a', rebalance: () => undefined })],
])('shards are still allocated if the allocation strategy %s', async (_, allocation) => {
  await using sharded = await ShardedCluster.start({ allocation: allocation as AllocationStrategy })
  const { node } = await sharded.where('b', '42')
  await sharded.cluster.clock.advance('12s')

  expect(await sharded.where('a', '42')).toMatchObject({ node, handled: 2 })
  expect(sharded.cluster.isFormed()).toBe(true)
})

it("if shardBy throws for one entity id, only that entity's messages are dropped, and an ask to it rejects with the error", async () => {
  const type = { shardBy: (id: string) => (id === 'bad' ? fail() : id) }
  await using sharded = await ShardedCluster.start({ type })
  sharded.ref('a', 'bad').tell({ type: 'Note', from: 'a', n: 1 })

  await expect(sharded.where('a', 'bad')).rejects.toThrow(/shardBy failed.*broken callback/)
  expect(sharded.on('a').state.dropped.get('ShardByFailed')).toBe(2)
  expect((await sharded.where('a', 'good')).handled).toBe(1)
})

it('a singleton whose factory throws is started again', async () => {
  await using cluster = await TestCluster.start({ nodes: 1 })
  let calls = 0
  const behavior = () => (++calls < 3 ? fail() : Behaviors.empty)
  ClusterSingleton.get(cluster.nodes[0].system).init({ name: 'one', behavior })
  await cluster.clock.advance('10s')

  expect(calls).toBe(3)
})

it('a node keeps running when an entity throws on a message that was buffered after a process pause', async () => {
  await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
  let calls = 0
  const type = EntityType.create<string>('x', () => Behaviors.receive(() => (calls++, fail())))
  const [shards] = cluster.nodes.map(({ system }) => ClusterSharding.get(system).start(type))
  shards?.entityRef('1').tell('before')
  await cluster.clock.advance('5s')
  const resume = cluster.nodes[0].pause()
  await cluster.clock.advance('12s')
  resume()
  shards?.entityRef('1').tell('held')
  await cluster.clock.advance('10s')

  expect(calls).toBe(2)
  expect(cluster.isFormed()).toBe(true)
})
