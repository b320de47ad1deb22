import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { counterOn } from './counter.ts'
import { associationOf, linkEventsOf, streamOf } from './link-observer.ts'
import { speakerOn, watcherOn } from './watcher.ts'

describe('messages to an actor listed in largeMessagePaths', () => {
  const settings = { largeMessagePaths: ['/system/counter'] }

  it('travel on the large stream and may be 1 MB in size', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    const before = streamOf(a, b, 'ordinary').messagesSent

    ref.tell({ number: 1, picture: new Uint8Array(1_000_000) } as { readonly number: number })
    await cluster.clock.advance('100ms')

    expect(numbers).toEqual([1])
    expect(streamOf(a, b, 'large').bytesSent).toBeGreaterThan(1_000_000)
    expect(streamOf(a, b, 'ordinary').messagesSent).toBe(before)
  })

  it('are dropped with MessageTooLarge above the size limit of the large stream', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings })
    const [a, b] = cluster.nodes
    const { ref } = counterOn(b, a)

    ref.tell({ number: 1, picture: new Uint8Array(2_200_000) } as { readonly number: number })

    expect(a.system.deadLetters.counts.get('MessageTooLarge')).toBe(1)
  })

  it.each([1, 2, 3, 4])(
    'arrive in order and before the Terminated signal of their sender under random delays (seed %i)',
    async (seed) => {
      const paths = { largeMessagePaths: ['/system/watcher'] }
      await using cluster = await TestCluster.start({ nodes: 2, settings: paths, seed })
      const [a, b] = cluster.nodes
      const watcher = watcherOn(a)
      const speaker = b.refFor(a, speakerOn(b))
      const texts = Array.from({ length: 200 }, (_, i) => `${i} ${'x'.repeat(1_000)}`)
      watcher.watch(speaker)
      await cluster.clock.advance('100ms')
      cluster.network.delay({ minMs: 1, meanExtraMs: 80 })

      speaker.tell({ type: 'Say', texts, to: watcher.ref })
      speaker.tell({ type: 'Stop' })
      await cluster.clock.advance('20s')

      expect(watcher.heard.map((text) => text.slice(0, 10))).toEqual([
        ...texts.map((text) => text.slice(0, 10)),
        'end of tro',
      ])
      expect(streamOf(b, a, 'large').messagesSent).toBeGreaterThanOrEqual(201)
      expect(b.cluster.metrics.unacknowledged).toBe(0)
    },
  )
})

describe('an idle ordinary stream', () => {
  it('is closed after idleStreamMs and reopened by the next message, while the control stream stays open', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: { idleStreamMs: 30_000 } })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    ref.tell({ number: 1 })
    await cluster.clock.advance('1s')
    expect(streamOf(a, b, 'ordinary').state).toBe('Open')

    await cluster.clock.advance('5m')
    expect(streamOf(a, b, 'ordinary').state).toBe('Idle')
    expect(streamOf(a, b, 'control').state).toBe('Open')
    ref.tell({ number: 2 })
    await cluster.clock.advance('1s')

    expect(numbers).toEqual([1, 2])
    expect(cluster.isFormed()).toBe(true)
  })
})

describe('monitoring of the links to a peer', () => {
  it("reports the peer's uid, the state and queue of its streams, and dropped messages by reason", async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: { linkQueueMax: 10 } })
    const [a, b] = cluster.nodes
    const { ref } = counterOn(b, a)
    const { uid } = b.cluster.self
    cluster.network.breakLinks(a, b)
    await cluster.clock.advance('10ms')
    cluster.network.partition([a], [b])

    for (let number = 0; number < 15; number++) ref.tell({ number })

    const { streams, ...association } = associationOf(a, b)
    expect(association).toMatchObject({ address: 'b:2551', uid, unacknowledged: 0 })
    expect(association.dropped.get('LinkQueueFull')).toBe(5)
    expect(streams.map(({ name }) => name)).toEqual(['control', 'ordinary', 'large'])
    const ordinary = streamOf(a, b, 'ordinary')
    expect(ordinary.queued).toBe(10)
    expect(ordinary.queuedBytes).toBeGreaterThan(100)
    expect(['Dialling', 'Pausing']).toContain(ordinary.state)
    expect(ordinary.bufferedBytes).toBe(0)
  })

  it('publishes LinkOpened, LinkClosed and one aggregated MessagesDropped event for a burst of drops', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: { linkQueueMax: 10 } })
    const [a, b] = cluster.nodes
    const { ref } = counterOn(b, a)
    const node = b.cluster.self
    const events = linkEventsOf(a)
    ref.tell({ number: 0 })
    await cluster.clock.advance('100ms')
    cluster.network.breakLinks(a, b)
    await cluster.clock.advance('100ms')
    cluster.network.partition([a], [b])
    for (let number = 0; number < 15; number++) ref.tell({ number })

    await cluster.clock.advance('2s')

    expect(events).toContainEqual({ type: 'LinkOpened', node, stream: 'ordinary' })
    expect(events).toContainEqual({
      type: 'LinkClosed',
      node,
      stream: 'ordinary',
      reason: 'connection reset',
    })
    const drops = events.filter((event) => event.type === 'MessagesDropped')
    expect(drops.filter(({ reason }) => reason === 'LinkQueueFull')).toEqual([
      { type: 'MessagesDropped', address: 'b:2551', reason: 'LinkQueueFull', messages: 5 },
    ])
  })
})
