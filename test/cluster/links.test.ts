import { type ActorRef, Behaviors } from '@troupe/actor'
import { type Protocol } from '@troupe/cluster/spi'
import { record, uint } from '@troupe/crdt/wire'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { sized } from '../repo/sized.ts'
import { counterOn, replacementInProgress } from './counter.ts'
import { speakerOn } from './watcher.ts'

describe('messages to an actor on another node', () => {
  it('arrive in order and at most once when the link breaks repeatedly, with no more gaps than breaks', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    const random = cluster.random('breaks')

    for (let number = 0; number < 2_000; number++) {
      ref.tell({ number })
      if (number % 10 === 0) await cluster.clock.advance(random.below(40))
      if (number % 200 === 199) cluster.network.breakLinks(a, b)
    }
    await cluster.clock.advance('5s')

    expect(numbers).toEqual([...new Set(numbers)].sort((x, y) => x - y))
    const gaps = numbers.filter((number, i) => i > 0 && number !== (numbers[i - 1] ?? 0) + 1)
    expect(gaps.length).toBeLessThanOrEqual(10)
    expect(numbers.length).toBeGreaterThan(1_000)
  })

  it('all arrive in order after a burst, whatever their sizes', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    const count = sized(200_000, 20_000)

    for (let number = 0; number < count; number++)
      ref.tell({ number, padding: 'x'.repeat(number % 100 === 0 ? number % 4_700 : 10) } as {
        number: number
      })
    await cluster.clock.advance('30s')

    expect(numbers.length).toBe(count)
    expect(numbers.every((number, i) => number === i)).toBe(true)
  })

  it('are queued during a partition up to the linkQueueMax limit, and the excess become dead letters', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: { linkQueueMax: 100 } })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    ref.tell({ number: 0 })
    await cluster.clock.advance('100ms')
    cluster.network.breakLinks(a, b)
    await cluster.clock.advance('100ms')
    cluster.network.partition([a], [b])

    for (let number = 1; number <= 250; number++) ref.tell({ number })
    expect(a.system.deadLetters.counts.get('LinkQueueFull')).toBe(150)
    expect(a.cluster.metrics.dropped.get('LinkQueueFull')).toBeGreaterThanOrEqual(150)
    cluster.network.heal()
    await cluster.clock.advance('8s')

    expect(numbers).toEqual(Array.from({ length: 101 }, (_, number) => number))
  })

  it('are buffered only up to the limits of the link buffer and the send queue while the peer reads nothing', async () => {
    const settings = { linkBufferBytesMax: 100_000, linkQueueMax: 50 }
    await using cluster = await TestCluster.start({ nodes: 2, settings })
    const [a, b] = cluster.nodes
    const { ref, numbers } = counterOn(b, a)
    ref.tell({ number: 0 })
    await cluster.clock.advance('1s')
    const before = a.cluster.metrics.bytesSent
    cluster.network.partition([a], [b])

    for (let number = 1; number <= 2_000; number++) {
      ref.tell({ number, padding: 'x'.repeat(1_000) } as { readonly number: number })
    }
    const { bytesSent, queued, dropped } = a.cluster.metrics
    expect(bytesSent - before).toBeLessThan(100_000 + 2 * 64 * 1_024)
    expect(queued).toBeGreaterThanOrEqual(50)
    expect(queued).toBeLessThan(60)
    expect(dropped.get('LinkQueueFull')).toBeGreaterThan(1_700)
    cluster.network.heal()
    await cluster.clock.advance('1s')

    expect(numbers.length).toBe(2_001 - (dropped.get('LinkQueueFull') ?? 0))
    expect(numbers).toEqual(Array.from(numbers, (_, i) => i))
  })

  it('become dead letters if the node has restarted since the ref was obtained', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { ref } = counterOn(b, a)
    await b.restart()
    const after = counterOn(b, a)
    await cluster.clock.until(() => cluster.isFormed())

    ref.tell({ number: 1 })
    after.ref.tell({ number: 2 })
    await cluster.clock.advance('1s')

    expect(after.numbers).toEqual([2])
    expect(a.system.deadLetters.total).toBe(1)
  })

  it("become dead letters if sent to a node's old incarnation after the new one has connected, even before the old one is removed", async () => {
    await using cluster = await replacementInProgress()
    const { a, before, after } = cluster

    before.ref.tell({ number: 1 })
    after.ref.tell({ number: 2 })
    await cluster.clock.advance('1s')

    expect(after.numbers).toEqual([2])
    expect([...a.system.deadLetters.counts]).toEqual([['NodeRestarted', 1]])
  })

  it('become dead letters on the receiving node if the actor has stopped', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const gone = b.refFor(a, speakerOn(b, 'gone'))
    gone.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    gone.tell({ type: 'Stop' })
    await cluster.clock.advance('1s')

    expect([...b.system.deadLetters.counts]).toEqual([['ActorStopped', 1]])
  })
})

describe('a reply from another node', () => {
  it('becomes a LateReply dead letter if the ask has already timed out', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    type Question = { readonly replyTo: ActorRef<string> }
    const slow = Behaviors.receive<Question>(({ replyTo }, context) => {
      context.scheduleOnce(2_000, replyTo, 'at last')
      return Behaviors.same
    })
    const ref = b.refFor(a, b.system.systemActorOf(slow, 'slow'))

    const answer = ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 1_000 })
    await expect(cluster.run(answer)).rejects.toMatchObject({ code: 'ASK_TIMED_OUT' })
    await cluster.clock.advance('2s')

    expect(Object.fromEntries(a.system.deadLetters.counts)).toEqual({ LateReply: 1 })
  })
})

describe('messages of a protocol registered with remoting', () => {
  const protocol: Protocol<{ readonly number: number }> = {
    name: 'late',
    stream: 'ordinary',
    codec: () => record({ number: uint() }),
  }

  it('are dropped as UnknownProtocol until the receiving node registers the protocol, and delivered afterward', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const heard: number[] = []
    const say = async (number: number): Promise<void> => {
      a.cluster.remoting.post(b.cluster.self, protocol, { number })
      await cluster.clock.advance('100ms')
    }

    await say(1)
    b.cluster.remoting.register(protocol, (_, { number }) => void heard.push(number))
    await say(2)
    await say(3)

    expect(heard).toEqual([2, 3])
    expect(b.cluster.metrics.dropped.get('UnknownProtocol')).toBe(1)
  })

  it('go to the most recently registered handler', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const heard: string[] = []
    const serve = (by: string): void =>
      b.cluster.remoting.register(
        { ...protocol },
        (_, { number }) => void heard.push(`${by} ${number}`),
      )
    const say = async (number: number): Promise<void> => {
      a.cluster.remoting.post(b.cluster.self, protocol, { number })
      await cluster.clock.advance('100ms')
    }

    serve('first')
    await say(1)
    serve('second')
    await say(2)

    expect(heard).toEqual(['first 1', 'second 2'])
  })

  it('are still delivered after the handler throws for one message, which is counted as ServiceFailed', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const heard: number[] = []
    b.cluster.remoting.register(protocol, (_, { number }) => {
      if (number === 1) throw new Error('planted')
      heard.push(number)
    })

    for (const number of [0, 1, 2]) a.cluster.remoting.post(b.cluster.self, protocol, { number })
    await cluster.clock.advance('100ms')

    expect(heard).toEqual([0, 2])
    expect(b.cluster.metrics.dropped.get('ServiceFailed')).toBe(1)
  })

  it('expire during a partition and are counted as Expired, without becoming dead letters', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes

    cluster.network.breakLinks(a, b)
    await cluster.clock.advance('100ms')
    cluster.network.partition([a], [b])
    await cluster.clock.advance('10s')

    expect(a.cluster.metrics.dropped.get('Expired')).toBeGreaterThan(0)
    expect(a.system.deadLetters.total).toBe(0)
  })
})
