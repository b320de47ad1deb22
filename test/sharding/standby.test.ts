import { ClusterSharding } from '@troupe/sharding'
import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const IDS = Array.from({ length: 40 }, (_, i) => `account-${i}`)

/** Asks all entities through node `via`, and returns the nodes that have answered. */
async function ownersVia(sharded: ShardedCluster, via: string): Promise<readonly string[]> {
  const replies = await Promise.all(IDS.map((id) => sharded.where(via, id, 30_000)))
  return [...new Set(replies.map(({ node }) => node))].sort()
}

function endStandby(sharded: ShardedCluster, name: string): void {
  ClusterSharding.get(sharded.node(name).system).endStandby()
}

describe('a node on standby', () => {
  it('routes messages but hosts no shards while another node is ready, and gets shards after endStandby', async () => {
    await using sharded = await ShardedCluster.start({
      nodes: 2,
      standby: ({ name }) => name === 'b',
    })
    const { clock } = sharded.cluster

    expect(await ownersVia(sharded, 'b')).toEqual(['a'])
    await clock.advance('30s')
    expect(sharded.on('b').state.shards).toEqual([])

    endStandby(sharded, 'b')
    await clock.advance('30s')
    expect(await ownersVia(sharded, 'b')).toEqual(['a', 'b'])
  })

  it('hosts shards while no node is ready, and hands them to the first node that becomes ready', async () => {
    await using sharded = await ShardedCluster.start({ standby: () => true })
    expect(await ownersVia(sharded, 'a')).toEqual(['a', 'b', 'c'])

    endStandby(sharded, 'c')
    await sharded.cluster.clock.advance('2s')

    expect(sharded.hosted).toMatchObject({ a: 0, b: 0 })
    expect(await ownersVia(sharded, 'a')).toEqual(['c'])
    expect(sharded.log.violations).toEqual([])
  })

  it.each(['stop', 'crash'] as const)(
    'hosts shards after the last ready node is gone (%s)',
    async (how) => {
      await using sharded = await ShardedCluster.start({ standby: ({ name }) => name !== 'a' })
      expect(await ownersVia(sharded, 'b')).toEqual(['a'])

      await sharded.node('a')[how]()
      await sharded.formed()

      expect(await ownersVia(sharded, 'b')).toEqual(['b', 'c'])
    },
  )

  it('counts toward the hostsMin minimum in a new cluster, and then hands its shards to the node that is ready', async () => {
    await using sharded = await ShardedCluster.start({
      settings: { hostsMin: 3 },
      standby: ({ name }) => name !== 'a',
    })

    expect(await ownersVia(sharded, 'b')).toContain('a')
    await sharded.cluster.clock.advance('3s')

    expect(await ownersVia(sharded, 'b')).toEqual(['a'])
  })
})
