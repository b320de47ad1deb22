import { Behaviors } from '@troupe/actor'
import type { ClusterEvent, DowningReport } from '@troupe/cluster'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

/** The decisions that `node` makes from now on. */
function decisionsOf(node: SimulatedNode): DowningReport[] {
  const decisions: DowningReport[] = []
  const subscriber = node.system.systemActorOf<ClusterEvent>(
    Behaviors.receive((event) => {
      if (event.type === 'DowningDecided') decisions.push(event.report)
      return Behaviors.same
    }),
    'decisions',
  )
  node.cluster.subscribe(subscriber)
  return decisions
}

const addressesOf = (node: SimulatedNode): string =>
  node.cluster.state.members.map((member) => member.node.address[0]).join('')

describe('a downing decision', () => {
  it('is predicted by explainDowning, made at the predicted time and published as DowningDecided', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c] = nodes
    const decisions = decisionsOf(a)
    expect(a.cluster.explainDowning().text).toBe('a:2551 (KeepMajority): all members are reachable')

    network.partition([a, b], [c])
    await clock.until(() => a.cluster.state.unreachable.length === 1)
    await clock.advance('5s')
    const early = a.cluster.explainDowning()
    const saidAt = clock.now
    await clock.until(() => decisions.length > 0, '30s')

    expect(early).toMatchObject({ verdict: 'Stay', decider: 'a:2551', isDecider: true })
    expect(b.cluster.explainDowning().isDecider).toBe(false)
    expect(clock.now - saidAt - (early.dueInMs ?? 0)).toBeLessThanOrEqual(1_100)
    expect(decisions[0]).toMatchObject({
      verdict: 'Stay',
      rule: 'Majority',
      reason: 'this side survives: 2 of 3 voting members are on this side',
      nodes: [{ address: 'c:2551' }],
    })
  })

  it('is made only by the leader of each side of a partition', async () => {
    await using cluster = await TestCluster.start({ nodes: 5, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c, d, e] = nodes
    const decisions = nodes.map(decisionsOf)

    network.partition([a, b, c], [d, e])
    await clock.until(() => !d.isRunning && !e.isRunning && addressesOf(c) === 'abc', '60s')

    expect(decisions.map((each) => each.map(({ verdict }) => verdict).join())).toEqual([
      'Stay',
      '',
      '',
      'Go',
      '',
    ])
  })

  it('is made again for a second, identical partition (actor-ts #934)', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c] = nodes

    for (let round = 0; round < 2; round++) {
      network.partition([a, b], [c])
      await clock.until(() => !c.isRunning && addressesOf(a) === 'ab', '60s')
      network.heal()
      await c.start()
      await clock.until(() => cluster.isFormed(), '60s')
    }
  })

  it('is not made under StaticQuorum while a new cluster still has fewer members than the quorum (actor-ts #933)', async () => {
    await using cluster = new TestCluster({
      arbiter: false,
      nodes: 3,
      settings: { downing: { strategy: 'StaticQuorum', quorumSize: 3 } },
    })
    const [a, b, c] = cluster.nodes
    await a.start()
    await cluster.clock.advance('120s')
    await b.start()
    await cluster.clock.advance('120s')
    await c.start()
    await cluster.clock.until(() => cluster.isFormed(), '10s')

    expect(a.incarnation).toBe(1)
  })

  it(
    'is not made under the Manual strategy, so a crashed member stays until down() is called',
    { tags: 'long' },
    async () => {
      const settings = { downing: { strategy: 'Manual' } } as const
      await using cluster = await TestCluster.start({ nodes: 3, settings, arbiter: false })
      const { nodes, clock } = cluster
      const [a, , c] = nodes

      c.crash()
      await clock.advance('10m')
      expect(addressesOf(a)).toBe('abc')
      expect(a.cluster.explainDowning()).toMatchObject({ rule: 'Manual', there: ['c:2551'] })

      a.cluster.down('c:2551')
      await clock.until(() => addressesOf(a) === 'ab', '10s')
      expect(a.cluster.removalMarginMs).toBe(0)
    },
  )
})

describe('the last running node of a three-node cluster', () => {
  it('keeps running if one peer crashed and the other then shut down gracefully', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock } = cluster
    const [a, b, c] = nodes

    b.crash()
    await clock.advance('6s')
    await c.stop()
    await clock.advance('60s')

    expect(a.isRunning && addressesOf(a)).toBe('a')
  })

  it('downs itself if both peers crash at the same time, because they could be a partitioned majority', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock } = cluster
    const [a, b, c] = nodes

    b.crash()
    c.crash()

    await clock.until(() => !a.isRunning, '40s')
  })
})

describe('a paused node that was removed from the cluster (DowningWhenOtherHasQuarantinedThisActorSystemSpec)', () => {
  it('shuts down when it resumes, without downing the remaining members (akka #29565)', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c] = nodes
    const resume = c.pause()
    await clock.until(() => addressesOf(a) === 'ab', '60s')
    network.heal()

    resume()
    await clock.until(() => !c.isRunning, '5s')
    await clock.advance('60s')

    expect([addressesOf(a), addressesOf(b)]).toEqual(['ab', 'ab'])
  })
})

describe('split brain regressions', () => {
  it('an unreachable member is not removed before stableAfterMs has passed (actor-ts #929)', async () => {
    const settings = { downing: { stableAfterMs: 300_000 } }
    await using cluster = await TestCluster.start({ nodes: 3, settings, arbiter: false })
    const { nodes, clock } = cluster
    const [a, b, c] = nodes

    c.crash()
    await clock.advance('290s')
    expect([addressesOf(a), addressesOf(b)]).toEqual(['abc', 'abc'])

    await clock.until(() => addressesOf(a) === 'ab', '30s')
  })

  it('nodes that are all partitioned from each other re-form the cluster if the network heals in time (actor-ts #930)', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c] = nodes

    network.partition([a], [b], [c])
    await clock.advance('15s')
    expect(nodes.map((node) => node.cluster.state.unreachable.length)).toEqual([2, 2, 2])
    network.heal()
    await clock.until(() => cluster.isFormed(), '15s')

    expect(nodes.map(({ incarnation }) => incarnation)).toEqual([1, 1, 1])
  })

  it('only one half survives an even partition (actor-ts #935, #1170)', async () => {
    await using cluster = await TestCluster.start({ nodes: 4, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c, d] = nodes

    network.partition([a, d], [b, c])
    await clock.until(() => !b.isRunning && !c.isRunning, '45s')

    expect([addressesOf(a), addressesOf(d)]).toEqual(['ad', 'ad'])
  })

  it("the minority side of a partition has shut down by the time the majority's removal margin ends (akka #29612)", async () => {
    await using cluster = await TestCluster.start({ nodes: 5, arbiter: false })
    const { nodes, clock, network } = cluster
    const [a, b, c, d, e] = nodes

    network.partition([a, b], [c, d, e])
    await clock.until(() => addressesOf(c) === 'cde', '60s')
    await clock.advance(c.cluster.removalMarginMs)

    expect([a.isRunning, b.isRunning]).toEqual([false, false])
  })
})
