import { DistributedData, writeMajority } from '@troupe/replicator'
import {
  asyncAllocation,
  consistentHashing,
  externalAllocation,
  shardLocations,
} from '@troupe/sharding'
import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 30 }, (_, i) => `account-${i}`)
const settings = { shards: 30, rebalanceMs: 1_000, movesShareMax: 1, movesMax: 30 }

/** ClusterShardingRolePartitioningSpec, ExternalShardAllocationSpec, ClusterShardingCustomShardAllocationSpec */
describe('shard allocation strategies', { timeout: 60_000 }, () => {
  it('consistentHashing places an entity id on the same node in two separate clusters', async () => {
    await using orders = await ShardedCluster.start({ settings, allocation: consistentHashing })
    await using customers = await ShardedCluster.start({ settings, allocation: consistentHashing })

    for (const id of ids) {
      const [order, customer] = [await orders.where('a', id), await customers.where('b', id)]
      expect(order.node).toBe(customer.node)
    }
    expect(Object.values(orders.hosted).every((count) => count > 0)).toBe(true)
  })

  it('externalAllocation places shards at the addresses in shardLocations, and moves shards when those addresses change', async () => {
    await using sharded = await ShardedCluster.start({ settings, allocation: externalAllocation })
    const { cluster } = sharded
    const putAll = (address: string) =>
      cluster.run(
        DistributedData.get(sharded.node('b').system).update(
          shardLocations({ name: 'ledger' }),
          (locations) => {
            for (let shard = 0; shard < settings.shards; shard++) {
              locations.put(String(shard), address)
            }
          },
          { consistency: writeMajority({ timeoutMs: 1_000 }) },
        ),
      )
    await putAll('c:2551')
    for (const id of ids) expect((await sharded.where('a', id)).node).toBe('c')

    await putAll('b:2551')
    await cluster.clock.advance('5s')

    for (const id of ids) expect((await sharded.where('a', id)).node).toBe('b')
    expect(sharded.log.violations).toEqual([])
  })

  it('asyncAllocation uses the node returned by allocate, and still allocates the shard if allocate throws or times out', async () => {
    const asked: number[] = []
    const allocation = asyncAllocation({
      timeoutMs: 500,
      allocate: (shard, hosts) => {
        asked.push(shard)
        if (shard % 3 === 0) return new Promise(() => {})
        if (shard % 3 === 1) throw new Error('the service is down')
        return Promise.resolve(hosts[2]?.node)
      },
    })
    await using sharded = await ShardedCluster.start({ settings, allocation })

    const homes = new Map<number, string>()
    for (const id of ids) {
      const { node } = await sharded.where('a', id, 1_000)
      for (const shard of sharded.on(node).state.shards) homes.set(shard, node)
    }
    expect([...homes].filter(([shard]) => shard % 3 === 2).every(([, node]) => node === 'c')).toBe(
      true,
    )
    expect(new Set(homes.values()).size).toBe(3)
    expect(new Set(asked).size).toBe(asked.length)
  })
})

/** RollingUpdateShardAllocationSpec */
describe('shard allocation during a rolling update', { timeout: 60_000 }, () => {
  it("moves a leaving node's shards to a node with the newest appVersion, and does not rebalance while versions differ", async () => {
    const versions: Record<string, string> = { a: '1.0.0', b: '1.0.0', c: '1.0.0' }
    await using sharded = await ShardedCluster.start({
      settings,
      versionOf: ({ name }) => versions[name] ?? '',
    })
    for (const id of ids) await sharded.where('a', id)
    const onB = sharded.hosted['b']

    versions['c'] = '1.1.0'
    await sharded.cluster.run(sharded.node('c').stop())
    await sharded.node('c').start()
    await sharded.formed()
    await sharded.cluster.clock.advance('5s')
    expect(sharded.hosted['c']).toBe(0)

    versions['a'] = '1.1.0'
    await sharded.cluster.run(sharded.node('a').stop())
    expect(sharded.hosted['c']).toBeGreaterThan(onB ?? 0)
  })
})
