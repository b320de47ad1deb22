import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 60 }, (_, i) => `account-${i}`)

describe('sharding under membership changes', { timeout: 30_000 }, () => {
  it('keeps its coordinator and one instance per entity when a node with the lowest address joins and gets shards (actor-ts)', async () => {
    await using sharded = await ShardedCluster.start(
      { nodes: ['b', 'c', 'a'], settings: { rebalanceMs: 500 } },
      ['b', 'c'],
    )
    await sharded.formed()
    for (const id of ids) await sharded.where('b', id)
    await sharded.node('a').start()
    await sharded.formed()
    await sharded.cluster.clock.advance('10s')

    const coordinators = ['a', 'b', 'c'].map((name) => sharded.on(name).state.coordinator?.address)
    expect(coordinators).toEqual(['b:2551', 'b:2551', 'b:2551'])
    expect(sharded.hosted['a']).toBeGreaterThan(0)
    for (const id of ids.slice(0, 10)) {
      const homes = await Promise.all(['a', 'b', 'c'].map((name) => sharded.where(name, id)))
      expect(new Set(homes.map(({ node }) => node)).size).toBe(1)
    }
    expect(sharded.log.violations).toEqual([])
  })

  it('keeps all entities reachable and drops no messages when the leader leaves repeatedly', async () => {
    await using sharded = await ShardedCluster.start()
    for (const id of ids) await sharded.where('a', id)
    for (const name of ['a', 'b', 'c', 'a', 'b']) {
      await sharded.node(name).stop()
      const other = name === 'c' ? 'a' : 'c'
      for (const id of ids) await sharded.where(other, id, 200)
      await sharded.node(name).start()
      await sharded.formed()
    }

    expect(sharded.log.violations).toEqual([])
    expect(sharded.drops).toEqual([])
  })
})
