import { defaultClusterSettings } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 12 }, (_, i) => `e${i}`)

async function pause(sharded: ShardedCluster, names: readonly string[], ms: number) {
  const resumes = names.map((name) => sharded.node(name).pause())
  await sharded.cluster.clock.advance(ms)
  for (const resume of resumes) resume()
}

describe('a cluster whose nodes are paused together', () => {
  it.each([0, 3, 10, 30, 100, 255, 270, 400, 510, 760, 1_000, 1_500, 3_100, 6_000])(
    'recovers within seconds from a 30 s pause that begins %i ms after the cluster starts',
    { tags: 'long' },
    async (afterMs) => {
      // On the arbiter, 30 ms falls into the handshake of a link, which then closes and loses the messages that it holds.
      await using sharded = await ShardedCluster.start({ arbiter: false }, [])
      const { clock, nodes } = sharded.cluster
      await Promise.all(nodes.map((node) => node.start()))
      for (const id of ids) sharded.ref('b', id).tell({ type: 'Note', from: 'b', n: 1 })
      await clock.advance(afterMs)

      await pause(sharded, ['a', 'b', 'c'], 30_000)
      await clock.advance('5s')

      for (const { name } of nodes) for (const id of ids) await sharded.where(name, id, 1_000)
      expect(ids.flatMap((id) => sharded.books.of(id, 'b'))).toHaveLength(ids.length)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it('lifts the fencing of two paused nodes out of three once they resume and the third node has shut down', async () => {
    await using sharded = await ShardedCluster.start({ arbiter: false })
    await pause(sharded, ['a', 'b'], 30_000)
    await sharded.cluster.clock.advance('2s')

    expect(sharded.node('c').isRunning).toBe(false)
    expect(sharded.node('a').cluster.isFenced).toBe(false)
    expect(sharded.node('b').cluster.isFenced).toBe(false)
  })

  it('keeps a paused majority fenced after it resumes if the downing strategy (KeepOldest) may have removed those nodes', async () => {
    const downing = { strategy: 'KeepOldest', downIfAlone: false } as const
    await using sharded = await ShardedCluster.start({ clusterSettings: { downing } })
    sharded.cluster.network.partition(['a'], ['b', 'c'])
    await pause(sharded, ['b', 'c'], 30_000)
    await sharded.cluster.clock.advance('3s')

    expect(sharded.node('a').cluster.state.members).toHaveLength(1)
    expect(sharded.node('b').cluster.isFenced).toBe(true)
  })
})

describe('repeated process pauses that are each shorter than stallLimitMs', () => {
  const { stallLimitMs, stableAfterMs, heartbeatIntervalMs, acceptablePauseMs } =
    defaultClusterSettings
  const clusterSettings = { stallLimitMs, stableAfterMs, heartbeatIntervalMs, acceptablePauseMs }

  it.each([
    [3, ['c'], 8_900],
    [3, ['c'], 2_500],
    [5, ['d', 'e'], 8_900],
  ])(
    'still make a partitioned minority stop serving its entities (nodes: %i, minority: %j, pause: %i ms)',
    async (nodes, minority, ms) => {
      await using sharded = await ShardedCluster.start({ nodes, clusterSettings, arbiter: false })
      const { clock, network, world } = sharded.cluster
      const name = minority[0] ?? ''
      let own = ''
      for (const id of ids) if ((await sharded.where(name, id)).node === name) own = id
      await clock.advance('2s')
      const names = sharded.cluster.nodes.map((node) => node.name)
      network.partition(minority, names.slice(0, -minority.length))
      const cutAt = world.now

      while (world.now - cutAt < 40_000) {
        await pause(sharded, minority, ms)
        sharded.ref(name, own).tell({ type: 'Note', from: name, n: world.now - cutAt })
        await clock.advance(50)
      }

      const servedAt = sharded.books.of(own, name)
      expect(servedAt.length).toBeGreaterThan(0)
      expect(Math.max(...servedAt)).toBeLessThan(stallLimitMs + 2 * heartbeatIntervalMs)
    },
  )

  it('do not fence a node that can still reach a majority', async () => {
    await using sharded = await ShardedCluster.start({ clusterSettings })
    await sharded.cluster.clock.advance('2s')
    sharded.node('c').crash()
    for (let i = 0; i < 6; i++) {
      await pause(sharded, ['b'], 3_000)
      expect(sharded.node('b').cluster.isFenced).toBe(false)
      await sharded.cluster.clock.advance(50)
    }
  })
})
