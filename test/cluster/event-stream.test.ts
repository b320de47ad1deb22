import { type ActorRef, eventKind } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { type Order, speakerOn, watcherOn } from './watcher.ts'

const Orders = eventKind<Order>('orders')

describe('an event stream subscriber on another node', () => {
  it('receives published events, and is unsubscribed when it stops', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const watcher = watcherOn(a)
    const speaker: ActorRef<Order> = b.refFor(a, speakerOn(b))
    const { eventStream } = a.system
    eventStream.subscribe(Orders, speaker)

    eventStream.publish(Orders, { type: 'Say', texts: ['heard'], to: watcher.ref })
    await cluster.clock.advance('1s')
    expect(watcher.heard).toEqual(['heard'])
    speaker.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    expect(eventStream.subscriberCount(Orders)).toBe(0)
  })

  it('is unsubscribed when its node crashes, while subscribers on other nodes remain', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    const { eventStream } = a.system
    eventStream.subscribe(Orders, b.refFor(a, speakerOn(b)))
    eventStream.subscribe(Orders, c.refFor(a, speakerOn(c)))
    await cluster.clock.advance('1s')

    b.crash()
    await cluster.clock.advance('60s')

    expect(eventStream.subscriberCount(Orders)).toBe(1)
  })
})

describe('a coordinated shutdown task that waits for a remote actor', () => {
  it('completes when the actor stops, even if the actor had been unsubscribed from the event stream', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const speaker: ActorRef<Order> = b.refFor(a, speakerOn(b))
    a.system.eventStream.subscribe(Orders, speaker)
    await cluster.clock.advance('1s')
    a.system.eventStream.unsubscribe(Orders, speaker)
    const { coordinatedShutdown } = a.system

    coordinatedShutdown.addActorTerminationTask('service-stop', 'stop it', speaker, {
      type: 'Stop',
    })
    void a.system.terminate()
    await cluster.clock.advance('2s')

    expect(coordinatedShutdown.reports[0]).toMatchObject({ phase: 'service-stop', unfinished: [] })
  })
})
