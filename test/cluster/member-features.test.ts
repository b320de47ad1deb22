import { localClusterSettings } from '@troupe/cluster'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { changeOfferedFeatures } from './offered-features.ts'

vi.mock('../../packages/cluster/src/security/identity.ts', { spy: true })

/** An optional feature. */
const BIT = 2 ** 20

const answersOf = (nodes: readonly SimulatedNode[]): boolean[] =>
  nodes.map(({ cluster }) => cluster.allMembersHave(BIT))

describe('Cluster.allMembersHave', () => {
  let lacking: string | undefined
  beforeEach(() => {
    lacking = undefined
    changeOfferedFeatures((name, features) => (name === lacking ? features : features | BIT))
  })

  it('is false while a member lacks the feature, even if that member is unreachable', async () => {
    lacking = 'c'
    await using cluster = await TestCluster.start({
      arbiter: false,
      nodes: 3,
      settings: { ...localClusterSettings(), stableAfterMs: 300_000 },
    })
    const { clock, nodes } = cluster
    const [a, b, c] = nodes
    expect(answersOf(nodes)).toEqual([false, false, false])

    c.crash()
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    expect(answersOf([a, b])).toEqual([false, false])

    lacking = undefined
    await c.start()
    await clock.until(() => cluster.isFormed(), '30s')
    expect(answersOf(nodes)).toEqual([true, true, true])
  })

  it('stays true through a network partition', async () => {
    const settings = { ...localClusterSettings(), stableAfterMs: 3_600_000 }
    await using cluster = await TestCluster.start({ nodes: 3, settings, arbiter: false })
    const { clock, network, nodes } = cluster

    network.isolate(nodes[2], nodes)
    await clock.advance('1m')

    expect(nodes[0].cluster.state.unreachable).toHaveLength(1)
    expect(answersOf(nodes)).toEqual([true, true, true])
  })

  it('becomes true by connecting to the members that this node has no link with yet', async () => {
    const settings = { ...localClusterSettings(), monitoredBy: 1 }
    await using cluster = await TestCluster.start({ nodes: 20, settings, arbiter: false })
    expect(answersOf(cluster.nodes)).toContain(false)

    await cluster.clock.advance('50ms')

    expect(answersOf(cluster.nodes)).not.toContain(false)
  })
})
