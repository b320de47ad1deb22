import { Cluster } from '@troupe/cluster'
import { suspendEviction } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 12 }, (_, i) => `account-${i}`)

/** Three nodes, of which `isolated` has been cut off for 15 s, long enough to be evicted. */
async function held(isolated: string) {
  const sharded = await ShardedCluster.start({ arbiter: true })
  const { cluster } = sharded
  await Promise.all(ids.map((id) => sharded.where('a', id)))
  const members = cluster.nodes.map(({ system }) => Cluster.get(system))
  for (const member of members) suspendEviction(member, true)
  cluster.network.partition(
    [isolated],
    ['a', 'b', 'c'].filter((name) => name !== isolated),
  )
  await cluster.clock.advance('15s')
  const resume = (...nodes: Cluster[]) => nodes.forEach((node) => suspendEviction(node, false))
  const hosts = () => ids.flatMap((id) => sharded.log.liveOf(id).map(({ node }) => node))
  return {
    sharded,
    cluster,
    members,
    resume,
    hosts,
    [Symbol.asyncDispose]: () => sharded[Symbol.asyncDispose](),
  }
}

describe('a partition while eviction is suspended', () => {
  it('does not make the isolated node fence itself when it resumes from a process pause', async () => {
    await using t = await held('c')
    const undo = t.sharded.node('c').pause()
    await t.cluster.clock.advance('12s')
    undo()
    await t.cluster.clock.advance('2s')
    expect(t.members[2]!.isFenced).toBe(false)
  })

  it('ends the isolated node only after a new wait once the suspension ends', async () => {
    await using t = await held('c')
    t.resume(...t.members)
    await t.cluster.clock.advance('3s')
    expect(t.members[0]!.state.members.map(({ status }) => status)).toEqual(['Up', 'Up', 'Up'])
    expect(t.hosts()).toContain('c')
    await t.cluster.clock.advance('12s')
    await Promise.all(ids.map((id) => t.sharded.where('a', id)))
    expect(t.hosts()).not.toContain('c')
    expect(t.sharded.log.violations).toEqual([])
  })
})
