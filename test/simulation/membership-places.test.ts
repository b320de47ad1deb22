import { expect } from 'vitest'
import { membershipProtocol } from '../../packages/cluster/src/membership/messages.ts'
import { oldestFirst } from '../cluster/ages.ts'
import { speakerOn, watcherOn } from '../cluster/watcher.ts'
import { heardOn, scenario, sees, statuses } from './membership-scenario.ts'

// Scenarios of Akka's and Pekko's multi-node specs about who gets a place, who keeps it, and who hears of it.

const manual = { downing: { strategy: 'Manual' } } as const

scenario(
  'JoinSeedNodeSpec: seed nodes that start at the same time form one cluster, and other nodes join it',
  5,
  async ({ clock, nodes }) => {
    const [a, b, c, d, e] = nodes
    for (const node of nodes) node.crash()
    await Promise.all([b, c, a].map((node) => node.start()))
    await clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '30s')
    await Promise.all([e, d].map((node) => node.start()))
    await clock.until(sees(nodes, 'a:Up b:Up c:Up d:Up e:Up'), '30s')
    expect(oldestFirst(e)).toMatch(/^a/)
  },
)

scenario(
  'NodeUpSpec: a joining node becomes Up, and a repeated Join message changes nothing',
  2,
  async ({ cluster, clock, nodes }) => {
    const [a, b] = nodes
    await b.stop()
    await clock.until(sees([a], 'a:Up'), '15s')
    const heard = heardOn(a)
    await b.start()
    await clock.until(() => cluster.isFormed(), '15s')
    const join = { type: 'Join', roles: ['another'], appVersion: '9.9.9' } as const
    b.cluster.remoting.post(a.cluster.self, membershipProtocol, join)
    await clock.advance('10s')

    expect(heard).toEqual(['CurrentClusterState', 'MemberJoined b', 'MemberUp b'])
    expect(a.cluster.state.members[1]?.roles).toEqual([])
  },
)

scenario(
  'MembershipChangeListenerUpSpec: the existing members and the new node each get one MemberUp event for the new node',
  3,
  async ({ cluster, clock, nodes }) => {
    const [a, b, c] = nodes
    await c.stop()
    await clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    const heard = [a, b].map((node) => heardOn(node))
    await c.start()
    heard.push(heardOn(c))
    await clock.until(() => cluster.isFormed(), '15s')

    for (const each of heard) expect(each.filter((event) => event === 'MemberUp c')).toHaveLength(1)
  },
)

scenario(
  'MembershipChangeListenerExitingSpec, NodeLeavingAndExitingSpec: all nodes get MemberLeft, then MemberExited for a leaving node',
  3,
  async ({ clock, nodes }) => {
    const [a, b, c] = nodes
    const heard = nodes.map((node) => heardOn(node))
    a.cluster.leave(b.address)
    await clock.until(sees([a, c], 'a:Up c:Up'), '15s')

    for (const each of heard) {
      const about = each.filter((event) => event.endsWith(' b'))
      expect(about.slice(0, 2)).toEqual(['MemberLeft b', 'MemberExited b'])
    }
  },
)

scenario(
  'InitialHeartbeatSpec: a node that is cut off right after it joins is marked unreachable',
  3,
  async ({ clock, network, nodes }) => {
    const [a, b, c] = nodes
    await c.stop()
    await clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    await c.start()
    await clock.until(() => statuses(a).includes('c:'), '10s')
    network.isolate(c, nodes)
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
  },
  manual,
)

scenario(
  'RestartNodeSpec: a node that crashes and restarts is downed and removed, and joins with a new uid',
  3,
  async ({ cluster, clock, nodes }) => {
    const [a, b] = nodes
    const { uid } = b.cluster.self
    const heard = heardOn(a)
    await b.restart()
    await clock.until(() => cluster.isFormed(), '30s')

    expect(b.cluster.self.uid).not.toBe(uid)
    expect(heard.filter((event) => event.endsWith(' b'))).toEqual([
      'MemberDowned b',
      'UnreachableMember b',
      'MemberRemoved b',
      'MemberJoined b',
      'MemberUp b',
    ])
  },
)

scenario(
  "RestartNode2Spec: the first of two seed nodes rejoins the second seed node's cluster after each restart",
  2,
  async ({ cluster, clock, nodes }) => {
    const [a] = nodes
    for (let life = 0; life < 3; life++) {
      await a.restart()
      await clock.until(() => cluster.isFormed(), '30s')
      expect(oldestFirst(a)).toBe('b a')
    }
  },
)

scenario(
  'SplitBrainQuarantineSpec: two halves that have downed each other stay separate after the partition heals',
  4,
  async ({ clock, network, nodes }) => {
    const [a, b, c, d] = nodes
    network.partition([a, b], [c, d])
    await clock.until(
      () => nodes.every((node) => node.cluster.state.unreachable.length === 2),
      '15s',
    )
    for (const { address } of [c, d]) a.cluster.down(address)
    for (const { address } of [a, b]) c.cluster.down(address)
    await clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    await clock.until(sees([c, d], 'c:Up d:Up'), '15s')

    network.heal()
    await clock.advance('60s')

    expect(nodes.map(statuses)).toEqual(['a:Up b:Up', 'a:Up b:Up', 'c:Up d:Up', 'c:Up d:Up'])
  },
  manual,
)

scenario(
  'ClusterDeathWatchSpec: a watcher gets Terminated once the remote node is removed, or immediately if it watches afterward',
  5,
  async ({ clock, nodes }) => {
    const [a, , , , e] = nodes
    const speaker = e.refFor(a, speakerOn(e))
    const [early, late] = [watcherOn(a, 'early'), watcherOn(a, 'late')]
    early.watch(speaker)
    await clock.advance('1s')

    e.crash()
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    expect(early.heard).toEqual([])
    await clock.until(() => a.cluster.state.members.length === 4, '30s')
    late.watch(speaker)
    await clock.settle()
    expect([early.heard, late.heard]).toEqual([
      [`end of ${speaker.path}`],
      [`end of ${speaker.path}`],
    ])

    const [, b, c] = nodes
    watcherOn(b).watch(c.refFor(b, speakerOn(c)))
    await clock.advance('100ms')
    c.crash()
    await b.stop()
  },
)

scenario(
  'AttemptSysMsgRedeliverySpec: a remote watch that is requested during a long partition takes effect after the partition heals',
  3,
  async ({ clock, network, nodes }) => {
    const [a, , c] = nodes
    const speaker = speakerOn(c)
    const watcher = watcherOn(a)
    network.partition([a], [c])
    watcher.watch(c.refFor(a, speaker))
    await clock.advance('60s')
    expect(a.cluster.metrics.unacknowledged).toBe(1)

    network.heal()
    await clock.until(() => a.cluster.metrics.unacknowledged === 0, '15s')
    speaker.tell({ type: 'Stop' })
    await clock.advance('1s')
    expect(watcher.heard).toEqual([`end of troupe://${c.address}/system/speaker`])
  },
  manual,
)
