import { expect } from 'vitest'
import { oldestFirst } from '../cluster/ages.ts'
import { heardOn, scenario, sees, statuses } from './membership-scenario.ts'

// Scenarios of Akka's and Pekko's multi-node specs in which somebody is unreachable, is downed by hand, or starts again.

const manual = { downing: { strategy: 'Manual' } } as const

scenario(
  'ClusterAccrualFailureDetectorSpec: a node is unreachable during a partition, reachable after it heals, and unreachable after a crash',
  3,
  async ({ clock, network, nodes }) => {
    const [a, b, c] = nodes
    const heard = heardOn(a)
    const unreachable = (count: number) => () =>
      [a, b].every(({ cluster }) => cluster.state.unreachable.length === count)
    await clock.advance('10s')
    network.isolate(c, nodes)
    await clock.until(unreachable(1), '10s')
    network.heal()
    await clock.until(unreachable(0), '10s')
    c.crash()
    await clock.until(unreachable(1), '10s')

    const about = heard.filter((event) => event.endsWith(' c'))
    expect(about).toEqual(['UnreachableMember c', 'ReachableMember c', 'UnreachableMember c'])
  },
  manual,
)

scenario(
  'ClientDowningNodeThatIsUnreachableSpec: with manual downing, a crashed node stays a member until it is downed',
  4,
  async ({ clock, nodes }) => {
    const [a, b, c, d] = nodes
    c.crash()
    await clock.advance('120s')
    expect(statuses(a)).toBe('a:Up b:Up c:Up d:Up')

    b.cluster.down('c:2551')
    await clock.until(sees([a, b, d], 'a:Up b:Up d:Up'), '10s')
  },
  manual,
)

scenario(
  'LeaderDowningNodeThatIsUnreachableSpec: two nodes that crash one after the other are each removed automatically',
  4,
  async ({ clock, nodes }) => {
    const [a, b, c, d] = nodes
    d.crash()
    await clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '30s')
    b.crash()
    await clock.until(sees([a, c], 'a:Up c:Up'), '30s')
  },
)

scenario(
  'LeaderDowningAllOtherNodesSpec: the leader remains as the only member after all other nodes crash and are downed manually',
  6,
  async ({ clock, nodes }) => {
    const [a, ...others] = nodes
    if (a === undefined) throw new Error('six nodes')
    for (const node of others) node.crash()
    await clock.until(() => a.cluster.state.unreachable.length === 5, '30s')
    for (const { address } of others) a.cluster.down(address)
    await clock.until(sees([a], 'a:Up'), '10s')
  },
  { ...manual, monitoredBy: 2 },
)

scenario(
  'RestartNode3Spec: a node that restarts while it is still Joining becomes a member',
  3,
  async ({ cluster, clock, nodes }) => {
    const [a, b, c] = nodes
    await c.stop()
    await clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    await c.start()
    await clock.until(() => statuses(a).includes('c:Joining'), '5s')
    await c.restart()
    await clock.until(() => cluster.isFormed(), '30s')
  },
)

scenario(
  'UnreachableNodeJoinsAgainSpec: a node that was isolated and downed rejoins with a new uid after a restart',
  4,
  async ({ cluster, clock, network, nodes }) => {
    const [a, b, c, d] = nodes
    const { uid } = d.cluster.self
    network.isolate(d, nodes)
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    a.cluster.down('d:2551')
    await clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '10s')

    d.crash()
    network.heal()
    await d.start()
    await clock.until(() => cluster.isFormed(), '30s')
    expect(d.cluster.self.uid).not.toBe(uid)
  },
  manual,
)

scenario(
  'TransitionSpec: a node that leaves and rejoins causes MemberLeft, MemberExited, MemberRemoved, MemberJoined and MemberUp',
  2,
  async ({ cluster, clock, nodes }) => {
    const [a, b] = nodes
    const heard = heardOn(a)
    await b.stop()
    await clock.until(sees([a], 'a:Up'), '15s')
    await b.start()
    await clock.until(() => cluster.isFormed(), '15s')

    expect(heard.filter((event) => event.endsWith(' b'))).toEqual([
      'MemberLeft b',
      'MemberExited b',
      'MemberRemoved b',
      'MemberJoined b',
      'MemberUp b',
    ])
  },
)

scenario(
  'NodeMembershipSpec: all nodes order members by when they joined, regardless of their addresses',
  3,
  async ({ clock, nodes }) => {
    const [a, b, c] = nodes
    await b.stop()
    await c.stop()
    await clock.until(sees([a], 'a:Up'), '30s')

    await c.start()
    await clock.until(sees([a, c], 'a:Up c:Up'), '30s')
    await b.start()
    await clock.until(sees(nodes, 'a:Up b:Up c:Up'), '30s')

    expect(nodes.map(oldestFirst)).toEqual(['a c b', 'a c b', 'a c b'])
  },
)

scenario(
  'JoinInProgressSpec: a node waiting for minMembers stays Joining and reachable, and is marked unreachable when it crashes',
  3,
  async ({ clock, nodes }) => {
    const [a, b, c] = nodes
    await b.stop()
    await c.stop()
    await clock.until(sees([a], 'a:Up'), '30s')
    const heard = heardOn(a)

    await b.start()
    await clock.advance('60s')
    expect(statuses(a)).toBe('a:Up b:Joining')
    expect(heard).toEqual(['CurrentClusterState', 'MemberJoined b'])
    b.crash()
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
  },
  { ...manual, minMembers: 3 },
)

scenario(
  'NodeDowningAndBeingRemovedSpec: two nodes that are downed at the same time stop and are removed',
  3,
  async ({ clock, nodes }) => {
    const [a, b, c] = nodes
    a.cluster.down('b:2551')
    a.cluster.down('c:2551')
    await clock.until(() => !b.isRunning && !c.isRunning, '10s')
    await clock.until(sees([a], 'a:Up'), '10s')
  },
)

scenario(
  'no member is removed when wall clocks differ by hours, drift or freeze (orleans #7505, #7519)',
  3,
  async ({ cluster, clock, network, nodes }) => {
    const [a, b, c] = nodes
    const heard = heardOn(b)
    a.jumpWall(-HOUR_MS)
    c.jumpWall(HOUR_MS)
    c.driftWall(10_000)
    await clock.advance('1m')
    b.jumpWall(2 * HOUR_MS)
    a.freezeWall()
    await clock.advance('2m')
    expect(heard).toEqual(['CurrentClusterState'])

    // Nor when one of them cannot be reached for a moment.
    network.isolate(c, nodes)
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    for (const node of nodes) node.jumpWall(HOUR_MS)
    await clock.advance('1s')
    network.heal()
    await clock.until(() => cluster.isFormed(), '10s')
    expect(nodes.map(({ incarnation }) => incarnation)).toEqual([1, 1, 1])
  },
)

const HOUR_MS = 3_600_000
