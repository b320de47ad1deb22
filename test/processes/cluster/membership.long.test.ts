import { ActorSystem, Behaviors } from '@troupe/actor'
import {
  bootstrapSeeds,
  Cluster,
  type ClusterEvent,
  type Discovery,
  localClusterSettings,
} from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { afterEach, describe, expect, it } from 'vitest'
import { NodeProcess } from '../support/node-process.ts'
import {
  freePorts,
  type RealNode,
  startCluster,
  startNode,
  until,
  upMembers,
} from '../support/real-nodes.ts'

describe('cluster membership over real sockets', () => {
  const children = new Set<NodeProcess>()
  const nodes: RealNode[] = []

  afterEach(async () => {
    for (const child of children) child.kill()
    children.clear()
    await Promise.all(nodes.splice(0).map((node) => node.system.terminate()))
  })

  function start(port: number, seeds: readonly string[], stableAfterMs = 3_000): NodeProcess {
    const child = new NodeProcess({ port, seeds, stableAfterMs })
    children.add(child)
    return child
  }

  it('a killed node that restarts at the same address rejoins without waiting for downing', async () => {
    const ports = await freePorts(3)
    const seeds = ports.map((port) => `127.0.0.1:${port}`)
    const stableAfterMs = 60_000
    const [a, b] = [ports[0] ?? 0, ports[1] ?? 0].map((port) => start(port, seeds, stableAfterMs))
    if (a === undefined || b === undefined) throw new Error('two nodes')
    const here = await startNode({ port: ports[2] ?? 0, seeds, stableAfterMs })
    nodes.push(here)
    await until(() => [a, b].every((each) => each.up().length === 3), 20_000)
    await until(() => upMembers(here).length === 3, 10_000)
    const first = a.self?.uid

    a.kill()
    const again = start(ports[0] ?? 0, seeds, stableAfterMs)
    // Downing would take a minute.
    await until(() => again.up().length === 3, 30_000)
    await until(() => b.up().length === 3 && upMembers(here).length === 3, 5_000)

    const uids = here.cluster.state.members.map(({ node }) => node.uid)
    expect(uids).toContain(again.self?.uid)
    expect(uids).not.toContain(first)
  })

  it('a killed node is marked as unreachable and then removed', async () => {
    const ports = await freePorts(3)
    const seeds = ports.map((port) => `127.0.0.1:${port}`)
    const [a, b] = await Promise.all(ports.slice(0, 2).map((port) => startNode({ port, seeds })))
    if (a === undefined || b === undefined) throw new Error('two nodes')
    nodes.push(a, b)
    const c = start(ports[2] ?? 0, seeds)
    // All must know that all are Up: of two Up members, the one that loses the other may have to go.
    await until(() => c.up().length === 3, 20_000)
    await until(() => [a, b].every((node) => upMembers(node).length === 3), 10_000)

    c.kill()

    await until(() => a.cluster.state.unreachable.length === 1, 10_000)
    await until(() => [a, b].every((node) => node.cluster.state.members.length === 2), 10_000)
    expect(upMembers(a)).toEqual([a, b].map((node) => node.cluster.self.address).sort())
  })

  it('a node leaves gracefully on a leave command, on SIGTERM, or when its terminal closes', async () => {
    const [here] = await startCluster(1)
    if (here === undefined) throw new Error('one node')
    nodes.push(here)
    const events: string[] = []
    const subscriber = here.spawn<ClusterEvent>(
      Behaviors.receive((event) => {
        if ('member' in event) events.push(`${event.member.node.address} ${event.type}`)
        return Behaviors.same
      }),
      'events',
    )
    const seeds = [here.cluster.self.address]
    const [asked, supervised, orphan] = (await freePorts(3)).map((port) => start(port, seeds))
    if (asked === undefined || supervised === undefined || orphan === undefined)
      throw new Error('three nodes')
    const all = [asked, supervised, orphan]
    await until(() => all.every((each) => each.up().length === 4), 20_000)
    await until(() => upMembers(here).length === 4, 10_000)
    here.cluster.subscribe(subscriber)

    asked.send('leave')
    supervised.kill('SIGTERM')
    orphan.closeTerminal()

    // The state changes before the subscriber has handled the event.
    await until(() => events.filter((event) => event.endsWith('Removed')).length >= 3, 15_000)
    expect(here.cluster.state.members).toHaveLength(1)
    for (const { self } of all) {
      const own = events.filter((event) => event.startsWith(`${self?.address} `))
      const types = own.map((event) => event.slice(event.indexOf(' ') + 1))
      expect(types).toEqual(['MemberLeft', 'MemberExited', 'MemberRemoved'])
    }
    expect(await Promise.all(all.map(({ exitCode }) => exitCode))).toEqual([0, 0, 0])
  })

  it('three nodes form a cluster with seeds from bootstrapSeeds', async () => {
    const ports = await freePorts(3)
    const addresses: string[] = []
    const discovery: Discovery = { lookup: () => Promise.resolve([...addresses]) }
    const started = ports.map(async (port) => {
      const system = ActorSystem.create(Behaviors.empty, 'test', {
        logger: new CapturedLogs().logger,
      })
      addresses.unshift(`127.0.0.1:${port}`)
      const options = { requiredContactPoints: 3, stableMs: 200, intervalMs: 50 }
      const seeds = await bootstrapSeeds(system, discovery, options)
      const cluster = await Cluster.start(system, { ...localClusterSettings(), port, seeds })
      return { system, cluster }
    })
    const found = await Promise.all(started)

    try {
      await Promise.all(found.map(({ cluster }) => cluster.whenUp({ timeoutMs: 15_000 })))
      await until(() => found.every(({ cluster }) => cluster.state.members.length === 3), 5_000)
    } finally {
      await Promise.all(found.map(({ system }) => system.terminate()))
    }
  })
})
