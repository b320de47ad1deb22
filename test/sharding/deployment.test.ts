import { Behaviors } from '@troupe/actor'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

it('an entity type added in a rolling deploy works before the oldest node has started it', async () => {
  await using sharded = await ShardedCluster.start({ nodes: 4 })
  const { cluster } = sharded
  let starts = 0
  const Coupon = EntityType.create('coupon', () => (starts++, Behaviors.empty))
  const coordinators = new Set<string | undefined>()

  for (const names of [['d', 'c'], ['b'], ['a']]) {
    const added = names.map((name) => ClusterSharding.get(sharded.node(name).system).start(Coupon))
    await cluster.clock.until(() => added.every(({ isReady }) => isReady), '8s')
    for (const coupons of added) {
      await cluster.run(coupons.entityRef('x').start({ timeoutMs: 1_500 }))
      coordinators.add(coupons.state.coordinator?.uid)
    }
  }

  expect(starts).toBe(1)
  expect(coordinators.size).toBe(1)
})

it('after a cold start, shards are rebalanced evenly within 2 s of a third node joining', async () => {
  await using sharded = await ShardedCluster.start({ rememberEntities: true }, ['a', 'b'])
  const { clock } = sharded.cluster
  await clock.until(() => sharded.hosted['a'] === 50, '30s')
  await sharded.node('c').start()
  await sharded.formed()
  await clock.advance('2s')

  expect(Object.values(sharded.hosted).sort((x, y) => x - y)).toEqual([33, 33, 34])
})
