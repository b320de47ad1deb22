import { localClusterSettings } from '@troupe/cluster'
import type { Simulation } from '@troupe/testkit/simulation'
import { expect } from 'vitest'
import { oldestFirst } from '../cluster/ages.ts'
import { simulation } from '../kits/simulation.ts'
import { heardOn, leaderOf, scenario, sees, statuses } from './membership-scenario.ts'

scenario(
  'SunnyWeatherSpec: a healthy cluster publishes no membership events for two minutes',
  5,
  async (world) => {
    const heard = heardOn(world.nodes[2])
    await world.clock.advance('120s')
    expect(heard).toEqual(['CurrentClusterState'])
  },
)

scenario(
  'LeaderElectionSpec: each time the leader crashes, the node with the next-lowest address becomes leader',
  5,
  async (world) => {
    const { clock, nodes } = world
    for (const [i, node] of nodes.slice(0, 2).entries()) {
      expect(leaderOf(nodes[4])).toBe('abcde'[i])
      node.crash()
      const left = nodes.slice(i + 1)
      await clock.until(() => left.every((each) => leaderOf(each) === 'abcde'[i + 1]), '30s')
      await clock.until(
        () => left.every((each) => each.cluster.state.members.length === 4 - i),
        '30s',
      )
    }
  },
)

scenario(
  'LeaderLeavingSpec: the leader leaves gracefully, and the next node becomes leader',
  3,
  async (world) => {
    const [a, b, c] = world.nodes
    const heard = heardOn(b)
    a.cluster.leave()
    await world.clock.until(sees([b, c], 'b:Up c:Up'), '15s')
    expect(leaderOf(c)).toBe('b')
    expect(heard.filter((event) => event.endsWith(' a'))).toEqual([
      'MemberLeft a',
      'MemberExited a',
      'MemberRemoved a',
    ])
  },
)

scenario(
  'ConvergenceSpec: a joining node does not become Up while a member is unreachable',
  4,
  async (world) => {
    const [a, b, c, d] = world.nodes
    d.crash()
    await world.clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '30s')
    world.network.isolate(c, world.nodes)
    await world.clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
    await d.start()
    await world.clock.advance('1s')
    expect(statuses(a)).not.toContain('d:Up')
    world.network.heal()
    await world.clock.until(() => world.cluster.isFormed(), '60s')
  },
)

simulation(
  'MemberWeaklyUpSpec: a node that joins while a member is unreachable is WeaklyUp, and becomes Up after the partition heals',
  {
    nodes: 4,
    arbiter: false,
    seeds: 2,
    settings: { ...localClusterSettings(), stableAfterMs: 60_000 },
  },
  async ({ cluster, clock, network, nodes }) => {
    const [a, b, c, d] = nodes
    await d.stop()
    await clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '30s')
    network.isolate(c, nodes)
    await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')

    await d.start()
    await clock.until(sees([a, b, d], 'a:Up b:Up c:Up d:WeaklyUp'), '20s')
    network.heal()
    await clock.until(() => cluster.isFormed(), '30s')
  },
)

scenario(
  'NodeLeavingAndExitingAndBeingRemovedSpec: a leaving node is removed on all other nodes, and stops',
  3,
  async (world) => {
    const [a, b, c] = world.nodes
    a.cluster.leave('c:2551')
    await world.clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    await world.clock.until(() => !c.isRunning, '15s')
  },
)

scenario(
  'ClientDowningNodeThatIsUpSpec: a healthy node that is downed manually stops and is removed',
  4,
  async (world) => {
    const [a, b, c, d] = world.nodes
    a.cluster.down('c:2551')
    await world.clock.until(() => !c.isRunning, '15s')
    await world.clock.until(sees([a, b, d], 'a:Up b:Up d:Up'), '15s')
  },
)

scenario(
  'QuickRestartSpec: a node rejoins after each of three quick restarts at the same address',
  3,
  async (world) => {
    const [, , c] = world.nodes
    for (let i = 0; i < 3; i++) {
      await c.restart()
      await world.clock.until(() => world.cluster.isFormed(), '30s')
    }
  },
)

scenario(
  'RestartFirstSeedNodeSpec: the restarted first seed node joins the existing cluster as its youngest member',
  3,
  async (world) => {
    const [a, b, c] = world.nodes
    const uid = b.cluster.self.uid
    await a.restart()
    await world.clock.until(() => world.cluster.isFormed(), '30s')
    expect(b.cluster.self.uid).toBe(uid)
    expect(oldestFirst(c)).toMatch(/a$/)
  },
)

scenario(
  'NodeChurnSpec: the member list does not grow when a node repeatedly leaves and rejoins',
  3,
  async (world) => {
    const [a, , c] = world.nodes
    for (let i = 0; i < 3; i++) {
      await c.stop()
      await world.clock.until(() => a.cluster.state.members.length === 2, '15s')
      await c.start()
      await world.clock.until(() => world.cluster.isFormed(), '30s')
    }
    expect(a.cluster.state.members).toHaveLength(3)
  },
)

scenario(
  'DeterministicOldestWhenJoiningSpec: all nodes agree on the age order, with the first seed node as the oldest',
  3,
  async ({ nodes }) => {
    for (const node of nodes) expect(oldestFirst(node)).toBe(oldestFirst(nodes[0]))
    expect(oldestFirst(nodes[0])).toMatch(/^a/)
  },
)

scenario(
  'SingletonClusterSpec: the last remaining node stays Up after the other node leaves',
  2,
  async (world) => {
    const [a, b] = world.nodes
    await b.stop()
    await world.clock.until(sees([a], 'a:Up'), '15s')
    await world.clock.advance('10s')
    expect(a.isRunning).toBe(true)
  },
)

scenario(
  'ClusterShutdownSpec: after prepareForFullShutdown, all members are ReadyForShutdown, no node can join, and members can leave',
  4,
  async (world) => {
    const [a, b, c, d] = world.nodes
    await d.stop()
    await world.clock.until(sees([a, b, c], 'a:Up b:Up c:Up'), '15s')
    b.cluster.prepareForFullShutdown()
    const ready = 'a:ReadyForShutdown b:ReadyForShutdown c:ReadyForShutdown'
    await world.clock.until(sees([a, b, c], ready), '15s')
    await d.start()
    await world.clock.advance('10s')
    expect(statuses(a)).toBe(ready)
    await c.stop()
    await world.clock.until(() => a.cluster.state.members.length === 2, '15s')
  },
)

scenario(
  'a cluster subscriber can receive the initial state as events instead of as a snapshot',
  3,
  async (world: Simulation) => {
    const heard = heardOn(world.nodes[1], 'events')
    await world.clock.advance('100ms')
    expect(heard).toEqual(['MemberUp a', 'MemberUp b', 'MemberUp c', 'LeaderChanged'])
  },
)

simulation(
  'MinMembersBeforeUpSpec: no node becomes Up until minMembers nodes have joined',
  { nodes: 3, seeds: 2, settings: { ...localClusterSettings(), minMembers: 3 } },
  async ({ clock, nodes }) => {
    // The simulation begins with a formed cluster, so it starts again with too few nodes.
    const [a, b, c] = nodes
    for (const node of nodes) node.crash()
    await Promise.all([a.start(), b.start()])
    await clock.advance('60s')
    expect([a, b].map(statuses)).toEqual(['a:Joining b:Joining', 'a:Joining b:Joining'])

    await c.start()
    await clock.until(sees(nodes, 'a:Up b:Up c:Up'), '30s')
    expect(oldestFirst(nodes[2])).toMatch(/^a/)
  },
)

simulation(
  'AppVersionSpec: an appVersion given as a promise appears in the member list',
  {
    nodes: 2,
    seeds: 2,
    settings: { ...localClusterSettings(), appVersion: Promise.resolve('2.1.0') },
  },
  async ({ nodes }) => {
    const versions = nodes[0].cluster.state.members.map(({ appVersion }) => appVersion)
    expect(versions).toEqual(['2.1.0', '2.1.0'])
    return Promise.resolve()
  },
)
