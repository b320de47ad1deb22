import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 30 }, (_, i) => `account-${i}`)

/** How many entities each node says it runs; undefined for those that said nothing. */
async function entitiesByNode(
  sharded: ShardedCluster,
  from: string,
): Promise<Record<string, number | undefined>> {
  const { nodes } = await sharded.cluster.run(sharded.on(from).clusterStats({ timeoutMs: 1_000 }))
  return Object.fromEntries(
    nodes.map(({ node, entities }) => [
      node.address.slice(0, 1),
      entities && [...entities.values()].reduce((sum, count) => sum + count, 0),
    ]),
  )
}

describe('sharding statistics and health', { timeout: 30_000 }, () => {
  it('agree on the entity count per node, whichever node clusterStats is called on', async () => {
    await using sharded = await ShardedCluster.start()
    for (const id of ids) await sharded.where('a', id)

    const counts = await entitiesByNode(sharded, 'b')

    expect(await entitiesByNode(sharded, 'c')).toEqual(counts)
    expect(Object.keys(counts)).toEqual(['a', 'b', 'c'])
    for (const name of ['a', 'b', 'c'])
      expect(sharded.on(name).state.entities).toBe(counts[name] ?? -1)
    expect(sharded.on('b').state.entities).toBeGreaterThan(0)
  })

  it('include counts for the responsive nodes in clusterStats, but none for a paused node', async () => {
    await using sharded = await ShardedCluster.start()
    for (const id of ids) await sharded.where('a', id)
    sharded.node('c').pause()

    const counts = await entitiesByNode(sharded, 'a')

    expect(counts['c']).toBeUndefined()
    expect(counts['a']).toBe(sharded.on('a').state.entities)
    expect(counts['b']).toBe(sharded.on('b').state.entities)
  })

  it("report an entity type as unhealthy, listing a crashed node's shards, until those shards can be reallocated", async () => {
    await using sharded = await ShardedCluster.start({ arbiter: false })
    const { clock } = sharded.cluster
    const health = () => sharded.cluster.run(sharded.on('b').health({ timeoutMs: 1_000 }))
    const healthy = { isHealthy: true, isRegistered: true, shardsWithoutOwner: [] }
    for (const id of ids) await sharded.where('b', id)
    const onA = sharded.on('a').state.shards.toSorted((x, y) => x - y)
    expect(await health()).toEqual(healthy)

    // It coordinates as well, so that nobody knows of its shards for a moment.
    sharded.node('a').crash()
    const isWaiting = async (): Promise<boolean> => {
      const { waiting } = await sharded.cluster.run(
        sharded.on('b').clusterStats({ timeoutMs: 500 }),
      )
      return waiting.size > 0
    }
    let hasWaited = false
    for (;;) {
      const { isHealthy, shardsWithoutOwner } = await health()
      const mustWait = await isWaiting()
      if (hasWaited && !mustWait) break
      expect({ isHealthy, shardsWithoutOwner }).toEqual({
        isHealthy: false,
        shardsWithoutOwner: onA,
      })
      hasWaited = mustWait
    }

    await clock.advance('10s')
    expect(await health()).toEqual(healthy)
  })
})

describe('Shards.isReady', { timeout: 30_000 }, () => {
  it('is false on a node that has just started, and once true stays true when another node crashes', async () => {
    await using sharded = await ShardedCluster.start({}, ['a', 'b'])
    const { clock } = sharded.cluster
    await sharded.node('c').start()
    expect(sharded.on('c').isReady).toBe(false)
    await clock.until(() => sharded.on('c').isReady, '30s')
    await sharded.formed()
    for (const id of ids) await sharded.where('c', id)

    const said = new Set<boolean>()
    sharded.node('a').crash()
    for (let second = 0; second < 30; second++) {
      await clock.advance('1s')
      said.add(sharded.on('c').isReady)
    }

    expect([...said]).toEqual([true])
  })
})

describe('Shards.state', { timeout: 30_000 }, () => {
  it('counts buffered messages, and dropped messages by reason (akka.net #8572, #8501)', async () => {
    await using sharded = await ShardedCluster.start({ settings: { bufferMax: 10 } }, ['a'])
    for (let n = 1; n <= 25; n++) sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n })
    await sharded.cluster.clock.settle()
    await sharded.cluster.form()

    const { keptMessages, keptTotal, dropped } = sharded.on('a').state
    expect({ keptMessages, keptTotal }).toEqual({ keptMessages: 0, keptTotal: 10 })
    expect([...dropped]).toEqual([['ShardBufferFull', 15]])
  })
})
