import { Behaviors } from '@troupe/actor'
import { type LinkEvent, LinkEvents, localClusterSettings } from '@troupe/cluster'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { counterOn } from './counter.ts'
import { associationOf, linkEventsOf } from './link-observer.ts'

describe('messages on a link that breaks or closes', () => {
  it('are counted as dropped (LinkBroken) and reported in a MessagesDropped event if the peer had not confirmed them', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    const events = linkEventsOf(a)
    for (let number = 0; number < 10; number++) ref.tell({ number })
    await cluster.clock.advance('6s')

    cluster.network.halfOpen(b, a)
    for (let number = 10; number < 17; number++) ref.tell({ number })
    await cluster.clock.advance('30s')

    expect(numbers).toHaveLength(10)
    expect(associationOf(a, b).dropped.get('LinkBroken')).toBe(7)
    const dropped = { type: 'MessagesDropped', address: b.address, reason: 'LinkBroken' }
    expect(events).toContainEqual({ ...dropped, messages: 7 })
  })

  it('are counted as dropped (LinkBroken) if the peer is removed from the cluster before the broken link is detected', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    const { ref } = counterOn(c, a)
    ref.tell({ number: 0 })
    await cluster.clock.advance('6s')

    cluster.network.halfOpen(c, a)
    cluster.network.halfOpen(c, b)
    ref.tell({ number: 1 })
    c.crash()
    await cluster.clock.until(() => a.cluster.state.members.length === 2, '60s')

    expect(a.cluster.metrics.dropped.get('LinkBroken')).toBe(1)
  })

  it('are each delivered or counted as dropped when the peer leaves gracefully, and fewer than 20 are dropped', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    let told = 0
    const leaving = b.stop()
    while (a.cluster.state.members.length === 2) {
      ref.tell({ number: ++told })
      await cluster.clock.advance(1)
    }
    await cluster.run(leaving)
    await cluster.clock.advance('10s')

    const lost = [...a.cluster.metrics.dropped].filter(([reason]) => LOST.includes(reason))
    const lostCount = lost.reduce((sum, [, messages]) => sum + messages, 0)
    expect(numbers.length).toBeGreaterThan(1_000)
    expect(numbers.length + lostCount).toBeGreaterThanOrEqual(told)
    // What was sent in the last moments.
    expect(lostCount).toBeLessThan(20)
  })

  it('are delivered even if the sending node leaves before its first link has opened', async () => {
    await using cluster = await TestCluster.start({ nodes: 3, settings: localClusterSettings() })
    const [, b, c] = cluster.nodes
    await cluster.run(c.stop())
    cluster.network.delay({ minMs: 150, meanExtraMs: 0 }, b, c)
    await c.start()
    await cluster.clock.until(() => c.cluster.selfMember?.status === 'Up')
    const { ref, numbers } = counterOn(b, c)

    ref.tell({ number: 1 })
    const stopped = c.stop()
    await cluster.clock.until(() => b.cluster.state.members.length === 2)
    expect(numbers).toEqual([])
    await cluster.run(stopped)

    expect(numbers).toEqual([1])
  })

  it('are counted as dropped (LinkBroken) if the sending node stops during a partition', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref } = counterOn(b, a)
    ref.tell({ number: 1 })
    await cluster.clock.advance('6s')
    const { cluster: membership } = a

    cluster.network.partition([a], [b])
    ref.tell({ number: 2 })
    await cluster.run(a.stop())

    expect(membership.metrics.dropped.get('LinkBroken')).toBe(1)
  })

  it("are delivered from a leaving node even if their link is still in its handshake when the node's other links close", async () => {
    // The link opens after 1.2 s for c, and takes 0.3 s more to bring something.
    const settings = { shutdownFlushMs: 1_300 }
    await using cluster = await TestCluster.start({ nodes: 3, settings })
    const [, b, c] = cluster.nodes
    const { ref, numbers } = counterOn(b, c)
    const hurry = cluster.network.delay({ minMs: 300, meanExtraMs: 0 }, b, c)
    // So the other link closes while what opens this one is still under way to b.
    const opened = Behaviors.receive<LinkEvent>((event) => {
      if (event.type === 'LinkOpened') hurry()
      return Behaviors.same
    })
    c.system.eventStream.subscribe(LinkEvents, c.system.systemActorOf(opened, 'opened'))
    c.system.coordinatedShutdown.addTask('cluster-exiting-done', 'last words', () => {
      ref.tell({ number: 1 })
    })
    // What is still under way in a simulation is lost when its process ends.
    let end = (): void => {}
    const isRead = new Promise<void>((resolve) => (end = resolve))
    c.system.coordinatedShutdown.addTask('before-actor-system-terminate', 'stay', () => isRead)

    const stopped = c.stop()
    await cluster.clock.advance('6s')
    end()
    await cluster.run(stopped)

    expect(numbers).toEqual([1])
  })
})

const LOST = ['LinkBroken', 'LinkClosed', 'NodeRemoved', 'NodeRestarted']
