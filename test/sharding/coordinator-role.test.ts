import { describe, expect, it } from 'vitest'
import { ShardedCluster, type ShardedClusterOptions } from './sharded-cluster.ts'

const ids = Array.from({ length: 30 }, (_, i) => `account-${i}`)
const options: ShardedClusterOptions = {
  nodes: ['boss-1', 'boss-2', 'worker-1', 'worker-2'],
  rolesOf: ({ name }) => [name.slice(0, -2)],
  role: 'worker',
  coordinatorRole: 'boss',
}

describe(
  'nodes that have the coordinatorRole but not the hosting role (ClusterShardingCoordinatorRoleSpec)',
  { timeout: 30_000 },
  () => {
    it.each([false, true])(
      'run the coordinator and host no shards (rememberEntities: %s)',
      async (rememberEntities) => {
        await using sharded = await ShardedCluster.start({ ...options, rememberEntities })

        for (const id of ids) {
          expect((await sharded.where('boss-1', id)).node).toMatch(/^worker/)
        }

        for (const name of ['boss-1', 'worker-2']) {
          expect(sharded.on(name).state.coordinator?.address).toMatch(/^boss-/)
        }
        expect(sharded.hosted).toMatchObject({ 'boss-1': 0, 'boss-2': 0 })
      },
    )

    it('pass the coordinator on when its node leaves, without delaying a hosting node that leaves next', async () => {
      await using sharded = await ShardedCluster.start(options)
      for (const id of ids) await sharded.where('worker-1', id)
      const address = sharded.on('worker-1').state.coordinator?.address ?? ''
      const first = address.slice(0, address.indexOf(':'))
      const startedAt = sharded.cluster.world.now

      await sharded.node(first).stop()
      await sharded.node('worker-2').stop()

      expect(sharded.cluster.world.now - startedAt).toBeLessThan(8_000)
      for (const id of ids)
        expect((await sharded.where('worker-1', id, 1_000)).node).toBe('worker-1')
      expect(sharded.on('worker-1').state.coordinator?.address).toMatch(/^boss-/)
      expect(sharded.log.violations).toEqual([])
      expect(sharded.drops).toEqual([])
    })
  },
)
