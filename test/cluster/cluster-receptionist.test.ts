import { type ActorRef, Behaviors, type Listing, Receptionist, ServiceKey } from '@troupe/actor'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

type Ping =
  | { readonly type: 'Ping'; readonly replyTo: ActorRef<string> }
  | { readonly type: 'Stop' }
const pings = ServiceKey.create<Ping>('pings')

/** Starts an actor that answers with the name of its node, and registers it. */
function serveOn(node: SimulatedNode, name = 'server'): ActorRef<Ping> {
  const ref = node.system.systemActorOf<Ping>(
    Behaviors.receive((message) => {
      if (message.type === 'Stop') return Behaviors.stopped
      message.replyTo.tell(node.name)
      return Behaviors.same
    }),
    name,
  )
  Receptionist.get(node.system).register(pings, ref)
  return ref
}

/** The listings that a subscriber on `node` hears, as words: `+ab` when instances came or went, `~a(b)` when b is out of reach. */
function listingsOn(node: SimulatedNode): string[] {
  const heard: string[] = []
  const subscriber = node.system.systemActorOf<Listing<Ping>>(
    Behaviors.receive((listing) => {
      heard.push(`${listing.servicesWereAddedOrRemoved ? '+' : '~'}${wordOf(listing, node.name)}`)
      return Behaviors.same
    }),
    'listings',
  )
  Receptionist.get(node.system).subscribe(pings, subscriber)
  return heard
}

function wordOf(listing: Listing<Ping>, self: string): string {
  const nameOf = ({ path }: ActorRef<never>): string =>
    path.startsWith('troupe://') ? (path['troupe://'.length] ?? '') : self
  const reachable = listing.serviceInstances.map(nameOf).toSorted().join('')
  const others = listing.allServiceInstances
    .filter((ref) => !listing.serviceInstances.includes(ref))
    .map(nameOf)
  return others.length === 0 ? reachable : `${reachable}(${others.toSorted().join('')})`
}

async function listedOn(cluster: TestCluster, node: SimulatedNode): Promise<string> {
  const listing = await cluster.run(Receptionist.get(node.system).find(pings, { timeoutMs: 1_000 }))
  return wordOf(listing, node.name)
}

describe('a service registered on one node (ClusterReceptionistSpec)', () => {
  it('is found on all nodes within 100 ms, and replies to a request from another node', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    serveOn(a)
    await cluster.clock.advance('100ms')

    for (const node of [a, b, c]) expect(await listedOn(cluster, node)).toBe('a')
    const { serviceInstances } = await cluster.run(
      Receptionist.get(c.system).find(pings, { timeoutMs: 1_000 }),
    )
    const [server] = serviceInstances
    const answer = server?.ask<string>((replyTo) => ({ type: 'Ping', replyTo }), {
      timeoutMs: 1_000,
    })
    expect(await cluster.run(Promise.resolve(answer))).toBe('a')
  })

  it("appears in a remote subscriber's listing when it registers, and disappears when it deregisters or stops", async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const heard = listingsOn(b)
    const first = serveOn(a, 'first')
    await cluster.clock.advance('1s')
    const second = serveOn(a, 'second')
    await cluster.clock.advance('1s')
    Receptionist.get(a.system).deregister(pings, first)
    await cluster.clock.advance('1s')
    second.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    expect(heard).toEqual(['+', '+a', '+aa', '+a', '+'])
  })

  it('is found on other nodes although the reply to its registration throws', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const server = serveOn(a)
    const receptionist = Receptionist.get(a.system)
    receptionist.deregister(pings, server)
    receptionist.register(pings, server, {} as never)
    await cluster.clock.advance('1s')

    expect(await listedOn(cluster, b)).toBe('a')
  })

  it('is listed on all nodes in the order of registration, after hundreds of actors have come and gone at once', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a] = cluster.nodes
    const names = Array.from({ length: 300 }, (_, i) => `server-${i}`)
    const refs = names.map((name) => serveOn(a, name))
    for (const ref of refs.slice(0, 100)) Receptionist.get(a.system).deregister(pings, ref)
    for (const ref of refs.slice(200)) ref.tell({ type: 'Stop' })
    Receptionist.get(a.system).register(pings, refs[0] as ActorRef<Ping>)
    await cluster.clock.advance('100ms')

    for (const { system } of cluster.nodes) {
      const listing = await cluster.run(Receptionist.get(system).find(pings, { timeoutMs: 1_000 }))
      const listed = listing.serviceInstances.map(({ path }) => path.split('/').at(-1))
      expect(listed).toEqual([...names.slice(100, 200), names[0]])
    }
  })

  it('is found on a node that joins after the registration', async () => {
    await using cluster = new TestCluster({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    await Promise.all([a.start(), b.start()])
    await cluster.clock.until(() => a.cluster.state.members.length === 2)
    serveOn(a)
    await cluster.clock.advance('2s')
    await cluster.form()
    serveOn(c)
    await cluster.clock.advance('4s')

    for (const node of [a, b, c]) expect(await listedOn(cluster, node)).toBe('ac')
  })

  it('is found on all nodes even if a link breaks while the registration is being replicated', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    // Longer than the message is worth sending, shorter than it takes to notice.
    const heal = cluster.network.isolate(b, [a])
    serveOn(a)
    await cluster.clock.advance('2s')
    cluster.network.breakLinks(a, b)
    heal()
    await cluster.clock.advance('10s')

    for (const node of [a, b, c]) expect(await listedOn(cluster, node)).toBe('a')
  })

  it('is removed from listings when its node crashes, and is listed again once it registers on the restarted node', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    serveOn(a)
    serveOn(c)
    await cluster.clock.advance('1s')
    c.crash()
    await cluster.clock.until(() => a.cluster.state.members.length === 2)
    await cluster.clock.advance('5s')
    for (const node of [a, b]) expect(await listedOn(cluster, node)).toBe('a')

    await c.start()
    await cluster.clock.until(() => cluster.isFormed())
    await cluster.clock.advance('3s')
    for (const node of [a, b, c]) expect(await listedOn(cluster, node)).toBe('a')
    serveOn(c)
    await cluster.clock.advance('1s')
    for (const node of [a, b, c]) expect(await listedOn(cluster, node)).toBe('ac')
  })

  it('is no longer listed after its node restarts at the same address', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    serveOn(c, 'old')
    await cluster.clock.advance('1s')
    await c.restart()
    await cluster.clock.until(() => cluster.isFormed())
    serveOn(c, 'new')
    await cluster.clock.advance('3s')

    for (const node of [a, b]) {
      const { allServiceInstances } = await cluster.run(
        Receptionist.get(node.system).find(pings, { timeoutMs: 1_000 }),
      )
      expect(allServiceInstances.map(({ path }) => path)).toEqual([
        `troupe://${c.address}/system/new`,
      ])
    }
  })

  it('is removed from the listing of a remote subscriber when its node leaves', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, , c] = cluster.nodes
    serveOn(c)
    await cluster.clock.advance('1s')
    const heard = listingsOn(a)
    await c.stop()
    await cluster.clock.advance('5s')

    expect(heard[0]).toBe('+c')
    expect(heard.at(-1)).toBe('+')
  })

  it('is listed only on its own node if clusterReceptionist is false', async () => {
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { clusterReceptionist: false },
    })
    const [a, b] = cluster.nodes
    serveOn(a)
    await cluster.clock.advance('10s')

    expect(await listedOn(cluster, a)).toBe('a')
    expect(await listedOn(cluster, b)).toBe('')
  })
})

describe('services of unreachable nodes (ClusterReceptionistUnreachabilitySpec)', () => {
  it('are in allServiceInstances but not in serviceInstances until their node is reachable again', async () => {
    await using cluster = await TestCluster.start({
      nodes: 3,
      settings: { downing: { strategy: 'KeepMajority', stableAfterMs: 600_000 } },
    })
    const [a, b, c] = cluster.nodes
    for (const node of [a, b, c]) serveOn(node)
    await cluster.clock.advance('1s')
    const heard = listingsOn(a)

    const heal = cluster.network.isolate(c, [a, b])
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 1)
    await cluster.clock.advance('1s')
    expect(await listedOn(cluster, a)).toBe('ab(c)')
    expect(await listedOn(cluster, c)).toBe('c(ab)')
    heal()
    await cluster.clock.until(() => cluster.isFormed())
    await cluster.clock.advance('1s')

    expect(heard).toEqual(['+abc', '~ab(c)', '~abc'])
  })
})
