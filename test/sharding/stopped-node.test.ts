import { expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 12 }, (_, i) => `e${i}`)

it.each([
  { nodes: 3, victims: ['a'], afterMs: 0 },
  { nodes: 3, victims: ['c'], afterMs: 4_000 },
  { nodes: 2, victims: ['a'], afterMs: 0 },
  { nodes: 2, victims: ['a'], afterMs: 4_000 },
  { nodes: 3, victims: ['a', 'b'], afterMs: 0 },
])(
  "a crashed node's entities fail over within 2 s when the node is downed with the hasStopped option (setup: %j)",
  async (setup) => {
    await using sharded = await ShardedCluster.start({ nodes: setup.nodes })
    const { clock, nodes, world } = sharded.cluster
    for (const id of ids) await sharded.where('a', id)
    await clock.advance('3s')

    for (const victim of setup.victims) {
      const { address } = sharded.node(victim).cluster.self
      sharded.node(victim).crash()
      await clock.advance(setup.afterMs)
      const name = nodes.find(({ isRunning }) => isRunning)?.name ?? ''
      const downedAt = world.now
      sharded.node(name).cluster.down(address, { hasStopped: true })
      await clock.advance(500)
      for (const id of ids) await sharded.where(name, id)
      expect(world.now - downedAt).toBeLessThan(2_000)
    }
    expect(sharded.log.violations).toEqual([])
  },
)
