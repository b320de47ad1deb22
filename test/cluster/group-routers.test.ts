import {
  type ActorRef,
  Behaviors,
  Receptionist,
  Routers,
  RoutingStrategy,
  ServiceKey,
} from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

type Job = { readonly type: 'Job'; readonly key: string }
const jobs = ServiceKey.create<Job>('jobs')
const keys = Array.from({ length: 30 }, (_, i) => `-${i}`)

/** A worker on each node, and how to send jobs: tells who did which. */
async function workers(options: { readonly downsNobody?: boolean; readonly role?: string } = {}) {
  const done: string[] = []
  const cluster = await TestCluster.start({
    nodes: 3,
    arbiter: options.downsNobody !== true,
    settings: ({ name }) => ({
      roles: name === 'a' ? ['web'] : ['worker'],
      ...(options.downsNobody === true ? { stableAfterMs: 600_000 } : {}),
    }),
    start: ({ name, system, cluster: { settings } }) => {
      if (options.role !== undefined && !settings.roles.includes(options.role)) return
      const worker = system.systemActorOf<Job>(
        Behaviors.receive(({ key }) => {
          done.push(`${name}${key}`)
          return Behaviors.same
        }),
        'worker',
      )
      Receptionist.get(system).register(jobs, worker)
    },
  })
  await cluster.clock.advance('3s')
  const send = async (router: ActorRef<Job>, what: readonly string[]): Promise<string> => {
    done.length = 0
    for (const key of what) {
      router.tell({ type: 'Job', key })
      await cluster.clock.advance('50ms')
    }
    return done.join(' ')
  }
  return Object.assign(cluster, { send })
}

describe('a group router in a cluster (GroupRouterSpec)', () => {
  it('routes round-robin over all nodes, in the same order from every node (ClusterRoundRobinSpec)', async () => {
    await using cluster = await workers()
    const strategy = RoutingStrategy.roundRobin()

    for (const { system } of cluster.nodes) {
      const group = system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
      expect(await cluster.send(group, ['1', '2', '3', '4'])).toBe('a1 b2 c3 a4')
    }
  })

  it('with consistent hashing, routes a key to the same worker from every node (ClusterConsistentHashingGroupSpec)', async () => {
    await using cluster = await workers()
    const strategy = RoutingStrategy.consistentHashing<Job>(({ key }) => key)
    const placements = new Set<string>()
    for (const { system } of cluster.nodes) {
      const group = system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
      placements.add(await cluster.send(group, keys))
    }

    expect(placements.size).toBe(1)
    expect(new Set([...placements][0]?.match(/[abc]/g)).size).toBe(3)
  })

  it('routes to all nodes by default, and only to the local node with preferLocalRoutees', async () => {
    await using cluster = await workers()
    const [, b] = cluster.nodes
    const group = b.system.systemActorOf(Routers.group(jobs), 'group')
    const near = b.system.systemActorOf(Routers.group(jobs, { preferLocalRoutees: true }), 'near')

    expect(new Set((await cluster.send(group, keys)).match(/[abc]/g)).size).toBe(3)
    expect(await cluster.send(near, ['1', '2', '3'])).toBe('b1 b2 b3')
  })

  it('routes only to nodes with a role if workers are registered only on those nodes (UseRoleIgnoredSpec)', async () => {
    await using cluster = await workers({ role: 'worker' })
    const strategy = RoutingStrategy.roundRobin()
    const [a] = cluster.nodes

    const group = a.system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
    expect(await cluster.send(group, ['1', '2', '3', '4'])).toBe('b1 c2 b3 c4')
  })

  it('skips the workers of an unreachable node, and uses them again once it is reachable', async () => {
    await using cluster = await workers({ downsNobody: true })
    const [a, b, c] = cluster.nodes
    const strategy = RoutingStrategy.roundRobin()
    const group = a.system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
    const heal = cluster.network.isolate(c, [a, b])
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1)
    expect(await cluster.send(group, ['1', '2', '3', '4'])).not.toContain('c')

    heal()
    await cluster.clock.until(() => cluster.isFormed())
    expect(await cluster.send(group, ['1', '2', '3'])).toContain('c')
  })

  it('does not drop a message with the reason NoRoutees when its only routee is unreachable', async () => {
    await using cluster = await workers({ downsNobody: true })
    const [a, b, c] = cluster.nodes
    const others = ServiceKey.create<Job>('others')
    const group = a.system.systemActorOf(Routers.group(others), 'group')
    const far = c.system.systemActorOf<Job>(Behaviors.ignore, 'far')
    Receptionist.get(c.system).register(others, far)
    await cluster.clock.advance('1s')
    cluster.network.isolate(c, [a, b])
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1)

    await cluster.send(group, ['1'])

    expect(a.system.deadLetters.counts.get('NoRoutees')).toBe(undefined)
  })
})
