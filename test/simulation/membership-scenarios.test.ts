import { localClusterSettings } from '@troupe/cluster'
import { type Simulation, simulation } from '@troupe/testkit/simulation'
import { expect } from 'vitest'
import { oldestFirst } from '../cluster/ages.ts'
import { heardOn, leaderOf, scenario, sees, statuses } from './membership-scenario.ts'

scenario('SunnyWeatherSpec: nothing happens to a healthy cluster', 5, async (world) => {
  const heard = heardOn(world.nodes[2])
  await world.clock.advance('120s')
  expect(heard).toEqual(['CurrentClusterState'])
})

scenario(
  'LeaderElectionSpec: leaders die one by one, the next address takes over',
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
  'LeaderLeavingSpec: the leader leaves in order, its successor takes over',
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

scenario('ConvergenceSpec: nobody becomes Up while somebody is unreachable', 4, async (world) => {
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
})

simulation(
  'MemberWeaklyUpSpec: who joins while somebody is unreachable is WeaklyUp, and Up when that is over',
  { nodes: 4, seeds: 2, settings: { ...localClusterSettings(), stableAfterMs: 60_000 } },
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
  'NodeLeavingAndExitingAndBeingRemovedSpec: who leaves is gone everywhere',
  3,
  async (world) => {
    const [a, b, c] = world.nodes
    a.cluster.leave('c:2551')
    await world.clock.until(sees([a, b], 'a:Up b:Up'), '15s')
    await world.clock.until(() => !c.isRunning, '15s')
  },
)

scenario(
  'ClientDowningNodeThatIsUpSpec: a healthy node is downed by hand and ends',
  4,
  async (world) => {
    const [a, b, c, d] = world.nodes
    a.cluster.down('c:2551')
    await world.clock.until(() => !c.isRunning, '15s')
    await world.clock.until(sees([a, b, d], 'a:Up b:Up d:Up'), '15s')
  },
)

scenario('QuickRestartSpec: a node starts again and again at its address', 3, async (world) => {
  const [, , c] = world.nodes
  for (let i = 0; i < 3; i++) {
    await c.restart()
    await world.clock.until(() => world.cluster.isFormed(), '30s')
  }
})

scenario(
  'RestartFirstSeedNodeSpec: the first seed joins those it once let in',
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

scenario('NodeChurnSpec: nodes come and go, and the view does not grow', 3, async (world) => {
  const [a, , c] = world.nodes
  for (let i = 0; i < 3; i++) {
    await c.stop()
    await world.clock.until(() => a.cluster.state.members.length === 2, '15s')
    await c.start()
    await world.clock.until(() => world.cluster.isFormed(), '30s')
  }
  expect(a.cluster.state.members).toHaveLength(3)
})

scenario(
  'DeterministicOldestWhenJoiningSpec: all agree on who is the oldest',
  3,
  async ({ nodes }) => {
    for (const node of nodes) expect(oldestFirst(node)).toBe(oldestFirst(nodes[0]))
    expect(oldestFirst(nodes[0])).toMatch(/^a/)
  },
)

scenario('SingletonClusterSpec: the last one stays Up', 2, async (world) => {
  const [a, b] = world.nodes
  await b.stop()
  await world.clock.until(sees([a], 'a:Up'), '15s')
  await world.clock.advance('10s')
  expect(a.isRunning).toBe(true)
})

scenario(
  'ClusterShutdownSpec: all prepare, nobody is let in, leaving is possible',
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

scenario('a subscriber can hear of what was as events', 3, async (world: Simulation) => {
  const heard = heardOn(world.nodes[1], 'events')
  await world.clock.advance('100ms')
  expect(heard).toEqual(['MemberUp a', 'MemberUp b', 'MemberUp c', 'LeaderChanged'])
})

simulation(
  'MinMembersBeforeUpSpec: nobody is Up before there are enough',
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
  'AppVersionSpec: a version that is known late is the one that all see',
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
