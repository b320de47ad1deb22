import {
  type ActorRef,
  type Behavior,
  Behaviors,
  type Listing,
  Receptionist,
  Routers,
  RoutingStrategy,
  ServiceKey,
  Topic,
  type TopicCommand,
} from '@troupe/actor'
import { type LocalServices, ReceptionistCore } from '@troupe/actor/spi'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

/**
 * The receptionist is made so that a cluster can stand behind it. Here the smallest one possible
 * does: each node tells the others what it has, once they have met.
 */
type LinkMessage =
  | LocalServices
  | { readonly type: 'Meet'; readonly peers: readonly ActorRef<LinkMessage>[] }
  | {
      readonly type: 'TheirServices'
      readonly name: string
      readonly instances: readonly ActorRef<never>[]
      readonly from: ActorRef<LinkMessage>
    }

const link = (node: SimulatedNode): Behavior<LinkMessage> =>
  Behaviors.setup((context) => {
    let peers: readonly ActorRef<LinkMessage>[] = []
    const own = new Map<string, readonly ActorRef<never>[]>()
    const theirs = new Map<string, Map<string, readonly ActorRef<never>[]>>()
    const receptionist = ReceptionistCore.of(context.system).linkToCluster(
      node.address,
      context.self,
    )

    const tellPeers = (name: string): void => {
      const instances = own.get(name) ?? []
      for (const peer of peers)
        peer.tell({ type: 'TheirServices', name, instances, from: context.self })
    }
    const tellReceptionist = (name: string): void => {
      const refs = [...(theirs.get(name)?.values() ?? [])].flat()
      const instances = refs.map((ref) => ({ ref, isReachable: true }))
      receptionist.tell({ type: 'RemoteServices', name, instances })
    }
    return Behaviors.receive(
      (message) => {
        switch (message.type) {
          case 'Meet':
            peers = message.peers
            for (const peer of peers) context.watch(peer)
            for (const name of own.keys()) tellPeers(name)
            break
          case 'LocalServices': {
            const { name, added, removed } = message
            const kept = own.get(name)?.filter((ref) => !removed.some((each) => each.equals(ref)))
            own.set(name, [...(kept ?? []), ...added])
            tellPeers(name)
            break
          }
          case 'TheirServices': {
            const { name, from, instances } = message
            const known = theirs.get(name) ?? new Map<string, readonly ActorRef<never>[]>()
            theirs.set(name, known.set(from.path, instances))
            tellReceptionist(name)
          }
        }
        return Behaviors.same
      },
      (signal) => {
        if (signal.type !== 'Terminated') return Behaviors.unhandled
        for (const [name, known] of theirs) {
          if (known.delete(signal.ref.path)) tellReceptionist(name)
        }
        return Behaviors.same
      },
    )
  })

/** Nodes whose receptionists know of each other. */
const linked = async (): Promise<TestCluster> => {
  const links = new Map<SimulatedNode, ActorRef<LinkMessage>>()
  const cluster = await TestCluster.start({
    nodes: 3,
    settings: { clusterReceptionist: false },
    start: (node) => void links.set(node, node.system.systemActorOf(link(node), 'link')),
  })
  for (const [node, ref] of links) {
    const others = [...links].filter(([other]) => other !== node)
    ref.tell({ type: 'Meet', peers: others.map(([other, peer]) => other.refFor(node, peer)) })
  }
  await cluster.clock.settle()
  return cluster
}

type Job = { readonly type: 'Job'; readonly key: string }
const jobs = ServiceKey.create<Job>('jobs')

describe('services registered on several nodes', () => {
  /** A worker on each node, and what they did: the node and the key. */
  const fixture = async (cluster: TestCluster) => {
    const done: string[] = []
    for (const { name, system } of cluster.nodes) {
      const worker = system.systemActorOf(
        Behaviors.receive<Job>(({ key }) => {
          done.push(`${name}${key}`)
          return Behaviors.same
        }),
        'worker',
      )
      Receptionist.get(system).register(jobs, worker)
    }
    await cluster.clock.advance('1s')
    const send = async (router: ActorRef<Job>, keys: readonly string[]): Promise<string> => {
      done.length = 0
      for (const key of keys) {
        router.tell({ type: 'Job', key })
        await cluster.clock.advance('100ms')
      }
      return done.join(' ')
    }
    return { send }
  }
  const keys = Array.from({ length: 30 }, (_, i) => `-${i}`)

  it("get each hash key routed to the same service under consistent hashing, whichever node's group router sends the message", async () => {
    await using cluster = await linked()
    const { send } = await fixture(cluster)
    const strategy = RoutingStrategy.consistentHashing<Job>(({ key }) => key)

    const placements: string[] = []
    for (const { system } of cluster.nodes) {
      const group = system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
      placements.push(await send(group, keys))
    }

    expect(new Set(placements[0]?.match(/[abc]/g)).size).toBe(3)
    expect(placements[1]).toBe(placements[0])
    expect(placements[2]).toBe(placements[0])
  })

  it('are removed from group routers when their node is removed from the cluster', async () => {
    await using cluster = await linked()
    const { send } = await fixture(cluster)
    const [a, b, c] = cluster.nodes
    const strategy = RoutingStrategy.roundRobin()
    const group = a.system.systemActorOf(Routers.group(jobs, { strategy }), 'group')
    await send(group, ['1'])

    c.crash()
    await cluster.clock.until(() =>
      [a, b].every(({ cluster: { state } }) => state.members.length === 2),
    )
    await cluster.clock.advance('1s')

    expect(await send(group, ['2', '3', '4', '5'])).toBe('b2 a3 b4 a5')
  })

  it("all appear in one node's receptionist listing", async () => {
    await using cluster = await linked()
    await fixture(cluster)
    const [a, b, c] = cluster.nodes

    const listing: Listing<Job> = await cluster.run(
      Receptionist.get(a.system).find(jobs, { timeoutMs: 1_000 }),
    )

    expect(listing.serviceInstances.map(({ path }) => path).toSorted()).toEqual([
      '/system/worker',
      `troupe://${b.address}/system/worker`,
      `troupe://${c.address}/system/worker`,
    ])
  })
})

describe('a topic on several nodes', () => {
  it('publishes to the subscribers on every node, and sends nothing to a node without subscribers', async () => {
    await using cluster = await linked()
    const [a, b] = cluster.nodes
    const heard: string[] = []
    const topics = cluster.nodes.map(({ system }) =>
      system.systemActorOf(Topic.create<string>('fruit'), 'topic'),
    )
    const listen = (node: SimulatedNode, topic: ActorRef<TopicCommand<string>>): void => {
      const subscriber = node.system.systemActorOf(
        Behaviors.receive<string>((message) => {
          heard.push(`${node.name} ${message}`)
          return Behaviors.same
        }),
        'subscriber',
      )
      topic.tell({ type: 'Subscribe', subscriber })
    }
    const [topicOfA, topicOfB, topicOfC] = topics as [
      ActorRef<TopicCommand<string>>,
      ActorRef<TopicCommand<string>>,
      ActorRef<TopicCommand<string>>,
    ]
    listen(a, topicOfA)
    listen(b, topicOfB)
    await cluster.clock.advance('1s')

    topicOfA.tell({ type: 'Publish', message: 'apple' })
    await cluster.clock.advance('1s')
    topicOfC.tell({ type: 'Publish', message: 'pear' })
    await cluster.clock.advance('1s')

    expect(heard.toSorted()).toEqual(['a apple', 'a pear', 'b apple', 'b pear'])
    // What is sent to an instance without subscribers is counted there.
    for (const { system } of cluster.nodes)
      expect(system.deadLetters.counts.get('NoSubscribers')).toBeUndefined()
  })
})
