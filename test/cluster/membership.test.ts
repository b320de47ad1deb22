import { Behaviors } from '@troupe/actor'
import { type ClusterEvent, type ClusterSettings, localClusterSettings } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { oldestFirst } from './ages.ts'
import { speakerOn, watcherOn } from './watcher.ts'

/** The types of all events that a subscriber on `node` hears from now on, with the member's name. */
function eventsOn(node: SimulatedNode): string[] {
  const heard: string[] = []
  const subscriber = node.system.systemActorOf<ClusterEvent>(
    Behaviors.receive((event) => {
      heard.push('member' in event ? `${event.type} ${event.member.node.address[0]}` : event.type)
      return Behaviors.same
    }),
    'subscriber',
  )
  node.cluster.subscribe(subscriber)
  return heard
}

function membersOf(node: SimulatedNode): string {
  const letters = node.cluster.state.members.map(
    (member) => `${member.node.address[0]}:${member.status}`,
  )
  return letters.join(' ')
}

describe('joining a cluster', () => {
  it('takes five nodes less than 6 seconds with the default settings', async () => {
    await using cluster = await TestCluster.start({ nodes: 5 })

    expect(cluster.clock.now).toBeLessThan(6_000)
    for (const node of cluster.nodes) expect(membersOf(node)).toBe('a:Up b:Up c:Up d:Up e:Up')
    expect(cluster.nodes[3].cluster.state.leader?.address).toBe('a:2551')
  })

  it('waits until the first seed node starts, because no other node may found the cluster', async () => {
    await using cluster = new TestCluster({ nodes: 3, arbiter: false })
    const [a, b, c] = cluster.nodes
    await Promise.all([b.start(), c.start()])
    await cluster.clock.advance('60s')
    expect([membersOf(b), membersOf(c)]).toEqual(['', ''])

    await a.start()
    await cluster.clock.until(() => cluster.isFormed(), '10s')

    expect(oldestFirst(a)).toMatch(/^a/)
  })

  it('a first seed node that restarts rejoins the existing cluster as its youngest member', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b] = cluster.nodes

    a.crash()
    await cluster.clock.until(() => b.cluster.state.members.length === 2)
    await a.start()
    await cluster.clock.until(() => cluster.isFormed(), '10s')

    expect(oldestFirst(a)).toMatch(/a$/)
  })

  it('whenUp rejects with JOIN_TIMED_OUT and lists the connection errors if the first seed is not running', async () => {
    await using cluster = new TestCluster({ nodes: 2, arbiter: false })
    const [, b] = cluster.nodes
    await b.start()

    const failure = cluster.run(
      b.cluster.whenUp({ timeoutMs: 5_000 }).catch((error: unknown) => error),
    )

    expect(await failure).toMatchObject({
      code: 'JOIN_TIMED_OUT',
      message: expect.stringMatching(
        /b:2551 is not a member after 5000 ms.* The first seed forms the cluster.*a:2551: .*refused/,
      ) as string,
    })
  })

  it('a node that cannot join logs a warning with its connection errors every ten seconds', async () => {
    const logs = new CapturedLogs()
    await using cluster = new TestCluster({ nodes: 2, logger: () => logs.logger, arbiter: false })
    const [, b] = cluster.nodes
    await b.start()
    await cluster.clock.advance('25s')

    const lines = logs.withPhrase(
      'node has not joined a cluster yet; retrying. Check seeds and connectivity',
    )
    expect(lines).toHaveLength(2)
    expect(lines[0]).toMatchObject({
      level: 'warn',
      fields: {
        node: 'b:2551',
        founder: 'a:2551',
        seeds: { 'a:2551': expect.stringContaining('refused') as string },
      },
    })
  })

  it('whenUp rejects with CLUSTER_SHUT_DOWN and the reason if the node is stopped before it has joined', async () => {
    await using cluster = new TestCluster({ nodes: 2 })
    const [, b] = cluster.nodes
    await b.start()
    const refused = b.cluster.whenUp({ timeoutMs: 60_000 }).catch((error: unknown) => error)

    await b.stop()

    expect(await refused).toMatchObject({
      code: 'CLUSTER_SHUT_DOWN',
      message: expect.stringContaining('shutting down: stopped by the test') as string,
    })
  })
})

describe('a majority of seeds that restart while partitioned from the remaining members', () => {
  /** Two nodes are all that is left of the cluster; the other three start again where they cannot reach them. */
  async function story(downing: ClusterSettings['downing']) {
    const logs = new CapturedLogs()
    const cluster = await TestCluster.start({
      nodes: 5,
      settings: { ...localClusterSettings(), downing },
      logger: () => logs.logger,
    })
    const { nodes, clock, network } = cluster
    const [a, b, c, d] = nodes
    a.crash()
    b.crash()
    await clock.until(() => d.cluster.state.members.length === 3)
    c.crash()
    await clock.advance('20s')
    network.partition(['a', 'b', 'c'], ['d', 'e'])
    await Promise.all([a, b, c].map((node) => node.start()))
    await clock.advance('60s')
    return Object.assign(cluster, { logs })
  }

  it(
    'cause a split brain under KeepMajority: they form a second cluster, and both clusters log it once the partition heals',
    { tags: 'long' },
    async () => {
      await using cluster = await story({ strategy: 'KeepMajority' })
      const { nodes, clock, network, logs } = cluster
      expect(membersOf(nodes[0])).toBe('a:Up b:Up c:Up')
      expect(membersOf(nodes[3])).toBe('d:Up e:Up')
      expect(
        logs.withPhrase(
          'starting a new cluster although some seeds are not responding. Check that they are not in another cluster',
        ),
      ).toMatchObject([{ level: 'warn', fields: { silent: ['d:2551', 'e:2551'] } }])

      network.heal()
      await clock.advance('2m')
      const complaints = logs.withPhrase(
        'split brain: some seeds belong to a different cluster. Restart the nodes of one cluster so that they join the other',
      )
      expect(new Set(complaints.map(({ fields }) => String(fields['seeds'])))).toEqual(
        new Set(['d:2551,e:2551', 'a:2551,b:2551,c:2551']),
      )
    },
  )

  it(
    'cause no split brain under StaticQuorum: they form a new cluster, and the remaining members shut down',
    { tags: 'long' },
    async () => {
      await using cluster = await story({ strategy: 'StaticQuorum', quorumSize: 3 })
      const [a, , , d, e] = cluster.nodes

      expect(membersOf(a)).toBe('a:Up b:Up c:Up')
      expect([d.isRunning, e.isRunning]).toEqual([false, false])
    },
  )
})

describe('a subscriber to cluster events', () => {
  it('receives CurrentClusterState first, and then the membership events in order', async () => {
    await using cluster = new TestCluster({ nodes: 2, arbiter: false })
    const [a, b] = cluster.nodes
    await a.start()
    await cluster.clock.advance('100ms')
    const heard = eventsOn(a)
    await b.start()
    await cluster.clock.until(() => cluster.isFormed())

    await b.stop()
    await cluster.clock.until(() => a.cluster.state.members.length === 1)
    await cluster.clock.settle()

    expect(heard).toEqual([
      'CurrentClusterState',
      'MemberJoined a',
      'LeaderChanged',
      'MemberUp a',
      'MemberJoined b',
      'MemberUp b',
      'MemberLeft b',
      'MemberExited b',
      'MemberRemoved b',
    ])
  })

  it('is unsubscribed when it stops, so later events cause no dead letters', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const fleeting = a.system.systemActorOf<ClusterEvent>(
      Behaviors.receive(() => Behaviors.stopped),
      'fleeting',
    )
    a.cluster.subscribe(fleeting)
    await cluster.clock.advance('100ms')

    await b.stop()
    await cluster.clock.advance('10s')

    expect(a.system.deadLetters.total).toBe(0)
  })
})

describe('a node that crashes', () => {
  it('becomes unreachable, is downed and is removed within 30 seconds with the default settings', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
    const [a, b, c] = cluster.nodes
    const heard = eventsOn(a)
    await cluster.clock.advance('10s')
    const crashedAt = cluster.clock.now

    c.crash()
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    expect(cluster.clock.now - crashedAt).toBeGreaterThan(4_000)
    await cluster.clock.until(() => a.cluster.state.members.length === 2, '30s')
    await cluster.clock.settle()

    expect(cluster.clock.now - crashedAt).toBeLessThan(30_000)
    expect(heard.slice(-4)).toEqual([
      'UnreachableMember c',
      'DowningDecided',
      'MemberDowned c',
      'MemberRemoved c',
    ])
    await cluster.clock.until(() => membersOf(b) === 'a:Up b:Up', '5s')
  })

  it('rejoins within 6 seconds if it restarts immediately, whichever member it is (actor-ts #940)', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })

    for (const node of cluster.nodes.slice(0, 3)) {
      await cluster.clock.advance('10s')
      const crashedAt = cluster.clock.now
      await node.restart()
      await cluster.clock.until(() => cluster.isFormed(), '10s')
      expect(cluster.clock.now - crashedAt).toBeLessThan(6_000)
    }
  })
})

describe('a node whose membership actor throws', () => {
  it('shuts down and is removed from the cluster', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b] = cluster.nodes

    const planted = {
      identity: 'planted',
      tellSystem: () => {},
      tell: () => {
        throw new Error('planted')
      },
    }
    b.cluster.subscribe(planted as never)
    await cluster.clock.until(() => !b.isRunning, '15s')

    await cluster.clock.until(() => membersOf(a) === 'a:Up c:Up', '60s')
  })
})

describe('a node that leaves', () => {
  it('is removed within 8 seconds without being reported as unreachable', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, , c] = cluster.nodes
    const heard = eventsOn(a)
    const leavesAt = cluster.clock.now

    await c.stop()
    await cluster.clock.until(() => a.cluster.state.members.length === 2, '5s')
    await cluster.clock.settle()

    expect(cluster.clock.now - leavesAt).toBeLessThan(8_000)
    expect(heard).not.toContain('UnreachableMember c')
    expect(heard.at(-1)).toBe('MemberRemoved c')
  })

  it('is removed promptly even if it is the leader, and the next member becomes the leader', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, settings: localClusterSettings() })
    const [a, b, c] = cluster.nodes
    const heard = eventsOn(b)

    await a.stop()
    const endedAt = cluster.clock.now
    await cluster.clock.until(() => membersOf(b) === 'b:Up c:Up', '10s')
    await cluster.clock.settle()

    expect(cluster.clock.now - endedAt).toBeLessThan(1_500)
    expect(heard).not.toContain('UnreachableMember a')
    expect(c.cluster.state.leader?.address).toBe(b.address)
  })

  it('shuts down its system when another node calls leave() for it', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b] = cluster.nodes

    a.cluster.leave(b.address)
    await cluster.clock.until(() => !b.isRunning, '15s')

    await cluster.clock.until(() => membersOf(a) === 'a:Up c:Up', '5s')
  })

  it('delivers its last messages before remote watchers receive Terminated', async () => {
    // Over such a net it takes longer than the usual second to open a link and send what waits.
    const settings = { shutdownFlushMs: 3_000 }
    await using cluster = await TestCluster.start({ nodes: 3, settings })
    const [a, , c] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker = speakerOn(c)
    watcher.watch(c.refFor(a, speaker))
    await cluster.clock.advance('1s')
    cluster.network.delay({ minMs: 200, meanExtraMs: 100 }, a, c)
    c.system.coordinatedShutdown.addTask('cluster-exiting-done', 'last words', () =>
      speaker.tell({ type: 'Say', texts: ['good', 'bye'], to: a.refFor(c, watcher.ref) }),
    )

    await c.stop()
    await cluster.clock.until(() => watcher.heard.length === 3, '10s')

    expect(watcher.heard).toEqual(['good', 'bye', 'end of troupe://c:2551/system/speaker'])
  })

  it.each([2, 3])(
    'stops within 15 seconds when all %i members leave at the same time',
    async (nodes) => {
      await using cluster = await TestCluster.start({ nodes })
      const startedAt = cluster.clock.now

      await Promise.all(cluster.nodes.map((node) => node.stop()))

      expect(cluster.clock.now - startedAt).toBeLessThan(15_000)
    },
  )
})

describe('a network partition', () => {
  it(
    'causes no member to be removed if it heals before the downing decision',
    { tags: 'long' },
    async () => {
      await using cluster = await TestCluster.start({ nodes: 5, arbiter: false })
      const [a, b, c, d, e] = cluster.nodes
      const watcher = watcherOn(a)
      watcher.watch(e.refFor(a, speakerOn(e)))
      await cluster.clock.advance('1s')

      cluster.network.partition([a, b, c], [d, e])
      await cluster.clock.advance('20s')
      expect(a.cluster.state.unreachable).toHaveLength(2)
      cluster.network.heal()
      await cluster.clock.until(() => cluster.isFormed(), '10s')
      await cluster.clock.advance('60s')

      expect(cluster.isFormed()).toBe(true)
      expect(watcher.heard).toEqual([])
    },
  )

  it('shuts down the minority side if it persists, while the majority side continues', async () => {
    await using cluster = await TestCluster.start({ nodes: 5 })
    const [a, b, c, d, e] = cluster.nodes

    cluster.network.partition([a, b], [c, d, e])
    await cluster.clock.until(() => !a.isRunning && !b.isRunning, '60s')
    await cluster.clock.until(() => membersOf(c) === 'c:Up d:Up e:Up', '60s')

    await cluster.clock.until(() => membersOf(e) === membersOf(c), '5s')

    expect([c, d, e].map(({ isRunning }) => isRunning)).toEqual([true, true, true])
  })

  it('shuts down both ends if only the link between two members is cut, while the other members continue', async () => {
    await using cluster = await TestCluster.start({ nodes: 5, arbiter: false })
    const [a, b, c] = cluster.nodes

    cluster.network.partition([a], [b])
    await cluster.clock.until(() => !a.isRunning && !b.isRunning, '60s')

    await cluster.clock.until(() => membersOf(c) === 'c:Up d:Up e:Up', '60s')
  })

  it('a node that is manually downed during the partition keeps running, and shuts down once the network heals', async () => {
    await using cluster = await TestCluster.start({
      arbiter: false,
      nodes: 3,
      settings: { stableAfterMs: 300_000 },
    })
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a, b], [c])
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1, '60s')
    a.cluster.down(c.address)
    await cluster.clock.until(() => membersOf(b) === 'a:Up b:Up', '60s')
    expect(c.isRunning).toBe(true)

    cluster.network.heal()
    await cluster.clock.until(() => !c.isRunning, '15s')

    expect(membersOf(a)).toBe('a:Up b:Up')
  })
})
