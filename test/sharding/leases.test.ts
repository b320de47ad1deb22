import { describe, expect, it } from 'vitest'
import { shardOf } from '../../packages/sharding/src/shard-id.ts'
import { LeaseStore } from './lease-store.ts'
import { ShardedCluster, type ShardedClusterOptions } from './sharded-cluster.ts'

/** Three nodes whose shards need leases. */
async function leased(options: ShardedClusterOptions = {}) {
  let now = (): number => 0
  const leases = new LeaseStore(() => now())
  const sharded = await ShardedCluster.start({
    ...options,
    lease: (node) => (_owner, shard) => leases.leaseOf(node, shard),
  })
  now = () => sharded.cluster.world.now
  return { sharded, leases }
}

const shard = 7
const [id = ''] = Array.from({ length: 1_000 }, (_, i) => `account-${i}`).filter(
  (each) => shardOf(each, 100) === shard,
)

describe('a shard that needs a lease (ClusterShardingLeaseSpec)', { timeout: 30_000 }, () => {
  it('starts no entities until its node has the lease, and loses no message meanwhile', async () => {
    const { sharded, leases } = await leased()
    await using _ = sharded
    const { clock } = sharded.cluster
    leases.seize(shard, 'somebody else')
    for (let n = 1; n <= 5; n++) sharded.ref('a', id).tell({ type: 'Note', from: 'a', n })
    await clock.advance('20s')
    expect(sharded.log.instances).toEqual([])
    const { isHealthy, shardsWithoutOwner } = await sharded.cluster.run(
      sharded.on('a').health({ timeoutMs: 1_000 }),
    )
    expect({ isHealthy, shardsWithoutOwner }).toEqual({
      isHealthy: false,
      shardsWithoutOwner: [shard],
    })
    expect(sharded.on('a').isReady).toBe(true)

    leases.free(shard)
    await clock.until(() => sharded.books.size === 5, '3s')

    expect(sharded.books.of(id, 'a')).toEqual([1, 2, 3, 4, 5])
    expect(sharded.drops).toEqual([])
  })

  it('stops its entities when the lease is lost, and restarts them in a later epoch once the lease is regained', async () => {
    const { sharded, leases } = await leased()
    await using _ = sharded
    const { clock } = sharded.cluster
    const before = await sharded.where('a', id)

    leases.seize(shard, 'somebody else')
    await clock.until(() => sharded.log.liveOf(id).length === 0, '3s')
    sharded.ref('a', id).tell({ type: 'Note', from: 'a', n: 1 })
    await clock.advance('10s')
    expect(sharded.log.liveOf(id)).toEqual([])

    leases.free(shard)
    const after = await sharded.where('a', id, 3_000)

    expect(after.epoch).toBeGreaterThan(before.epoch)
    expect(sharded.books.of(id, 'a')).toEqual([1])
    expect(sharded.log.violations).toEqual([])
  })

  it('starts no entities while the lease store is unresponsive, and stops running entities once the lease expires', async () => {
    const { sharded, leases } = await leased()
    await using _ = sharded
    const { clock } = sharded.cluster
    const { node } = await sharded.where('a', id)
    const [other = ''] = ['a', 'b', 'c'].filter((name) => name !== node)

    for (const name of ['a', 'b', 'c']) leases.silentFor.add(name)
    await clock.advance('3s')
    expect(sharded.log.liveOf(id)).toHaveLength(1)
    sharded.ref(other, 'account-1').tell({ type: 'Note', from: other, n: 1 })
    // Nobody can know any more whose it is.
    await clock.advance('5s')
    expect(sharded.log.instances.map(({ endedAt }) => endedAt === undefined)).toEqual([false])

    leases.silentFor.clear()
    await clock.until(() => sharded.books.size === 1, '10s')

    expect((await sharded.where('a', id, 10_000)).handled).toBe(1)
    expect(sharded.log.violations).toEqual([])
  })

  it('moves to another node when its owner cannot reach the lease store, and the old owner gets shards again once it can', async () => {
    const { sharded, leases } = await leased()
    await using _ = sharded
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', id)
    const [other = ''] = ['a', 'b', 'c'].filter((name) => name !== home)

    leases.silentFor.add(home)
    await clock.until(() => sharded.log.liveOf(id).length === 0, '10s')
    sharded.ref(home, id).tell({ type: 'Note', from: home, n: 1 })
    const { node } = await sharded.where(other, id, 20_000)
    expect(node).not.toBe(home)
    expect(sharded.books.of(id, home)).toEqual([1])
    // Nor does the coordinator give it shards to even out the load.
    await clock.advance('20s')
    expect(sharded.on(home).state.shards).toEqual([])

    leases.silentFor.clear()
    for (let i = 0; i < 30; i++)
      sharded.ref(home, `account-${i}`).tell({ type: 'Note', from: 'x', n: i })
    await clock.until(() => sharded.on(home).state.shards.length > 0, '20s')
    expect(sharded.log.violations).toEqual([])
    expect(sharded.drops).toEqual([])
  })

  it('has its lease acquired by the new owner within 3 s when its node leaves', async () => {
    const { sharded, leases } = await leased()
    await using _ = sharded
    const { node: home } = await sharded.where('a', id)
    const [other = ''] = ['a', 'b', 'c'].filter((name) => name !== home)
    const startedAt = sharded.cluster.world.now

    await sharded.cluster.run(sharded.node(home).stop())
    const { node } = await sharded.where(other, id, 1_000)

    expect(leases.holderOf(shard)).toBe(`${node}.1`)
    expect(sharded.cluster.world.now - startedAt).toBeLessThan(3_000)
    expect(sharded.log.violations).toEqual([])
  })

  it('releases its lease when the last node stops', async () => {
    const { sharded, leases } = await leased({ nodes: ['a'] })
    await using _ = sharded
    await sharded.where('a', id)
    expect(leases.holderOf(shard)).toBe('a.1')

    await sharded.cluster.run(sharded.node('a').stop())

    expect(leases.holderOf(shard)).toBeUndefined()
  })

  it('restarts remembered entities only after the new owner has acquired the lease', async () => {
    const { sharded, leases } = await leased({ rememberEntities: true })
    await using _ = sharded
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', id)
    const [other = ''] = ['a', 'b', 'c'].filter((name) => name !== home)

    leases.seize(shard, 'somebody else')
    await sharded.cluster.run(sharded.node(home).stop())
    await clock.advance('5s')
    expect(sharded.log.liveOf(id)).toEqual([])

    leases.free(shard)
    await clock.until(() => sharded.log.liveOf(id).length === 1, '3s')

    expect((await sharded.where(other, id)).handled).toBe(1)
  })
})
