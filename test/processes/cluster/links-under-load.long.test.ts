import {
  type ActorRef,
  ActorSystem,
  Behaviors,
  type Link,
  type Network,
  nodePlatform,
  type Observer,
} from '@troupe/actor'
import { internal, type LocalRef } from '@troupe/actor/spi'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { ByteReader } from '@troupe/crdt/wire'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { freePorts, type RealNode, startNode, until, upMembers } from '../support/real-nodes.ts'

interface Numbered {
  readonly type: 'Numbered'
  readonly number: number
  readonly padding?: string
  readonly replyTo?: ActorRef<Numbered>
}

/** Counts what it hears and answers who wants an answer. */
function counterOn(node: RealNode) {
  const numbers: number[] = []
  const ref = node.spawn(
    Behaviors.receive<Numbered>((message) => {
      numbers.push(message.number)
      message.replyTo?.tell({ type: 'Numbered', number: message.number })
      return Behaviors.same
    }),
    'counter',
  )
  return { numbers, ref }
}

async function pairOf(network?: Network, settings = {}): Promise<readonly [RealNode, RealNode]> {
  const ports = await freePorts(2)
  const seeds = ports.map((port) => `127.0.0.1:${port}`)
  const [first = 0, second = 0] = ports
  const nodes = await Promise.all([
    startNode({ port: first, seeds, ...settings }, 'test', network),
    startNode({ port: second, seeds, ...settings }, 'test'),
  ])
  await until(() => nodes.every((node) => upMembers(node).length === 2), 10_000)
  return nodes
}

describe('a link to a peer that has stopped reading', () => {
  it('buffers at most 32 MiB and drops further messages (actor-ts #931)', async () => {
    const slow = stallable()
    const [a, b] = await pairOf(slow.network)
    await using _a = a
    await using _b = b
    const { numbers, ref } = counterOn(b)
    const toB = a.refTo(b, ref)
    toB.tell({ type: 'Numbered', number: 0 })
    await until(() => numbers.length === 1, 2_000)
    slow.stall()

    const padding = 'x'.repeat(1_000)
    for (let number = 1; number <= 50_000; number++) {
      toB.tell({ type: 'Numbered', number, padding })
    }
    const heartbeats = a.cluster.metrics.messagesReceived
    await new Promise((resolve) => setTimeout(resolve, 4_000))

    const [association] = a.cluster.associations()
    const ordinary = association?.streams.find(({ name }) => name === 'ordinary')
    const { queued = 0, queuedBytes = 0, bufferedBytes = 0 } = ordinary ?? {}
    expect(queuedBytes + bufferedBytes).toBeLessThanOrEqual(32 * 1_024 * 1_024)
    expect(queuedBytes + bufferedBytes).toBeGreaterThan(33_000_000)
    // Longer than it takes to be suspected: they know of each other that they live.
    expect(a.cluster.metrics.messagesReceived).toBeGreaterThan(heartbeats)
    expect([...a.cluster.state.unreachable, ...b.cluster.state.unreachable]).toEqual([])
    const dropped = association?.dropped.get('LinkQueueFull') ?? 0
    expect(dropped).toBe(a.system.deadLetters.counts.get('LinkQueueFull'))
    expect(dropped).toBeGreaterThan(17_000)
    expect(queued).toBeGreaterThan(500)

    slow.goOn()
    await until(() => numbers.length === 50_001 - dropped, 10_000)
    expect(numbers).toEqual(Array.from(numbers, (_, i) => i))
  }, 30_000)

  /** A network whose links for ordinary messages can be made to take nothing. */
  function stallable() {
    const network = webSocketNetwork()
    const held: (() => void)[] = []
    let isStalled = false
    let bytes = 0
    const drains: (() => void)[] = []
    const connect: Network['connect'] = (host, port, handlers) => {
      const link = network.connect(host, port, handlers)
      const send = link.send.bind(link)
      let stream: number | undefined
      const wrapped: Link = {
        attach: (to) => link.attach(to),
        close: (code, reason) => link.close(code, reason),
        get remote() {
          return link.remote
        },
        get bufferedBytes() {
          return link.bufferedBytes + (stream === ORDINARY ? bytes : 0)
        },
        send: (frame) => {
          stream ??= streamOf(frame)
          if (!isStalled || stream !== ORDINARY) send(frame)
          else {
            bytes += frame.length
            held.push(() => send(frame))
          }
        },
      }
      drains.push(() => handlers.onDrain())
      return wrapped
    }
    return {
      network: { ...network, connect },
      stall: () => {
        isStalled = true
      },
      goOn: () => {
        isStalled = false
        bytes = 0
        for (const each of held.splice(0)) each()
        for (const each of drains) each()
      },
    }
  }

  /** The stream of a link, from its Hello. */
  function streamOf(hello: Uint8Array): number {
    const reader = new ByteReader(hello)
    reader.uint()
    reader.raw('troupe'.length)
    reader.uint()
    reader.uint()
    reader.string()
    return reader.uint()
  }
  const ORDINARY = 1
})

describe('an ask that follows a burst of 100 messages', () => {
  it("gets its reply without waiting for TCP's delayed acknowledgment (actor-ts)", async () => {
    const [a, b] = await pairOf()
    await using _a = a
    await using _b = b
    const { ref } = counterOn(b)
    const toB = a.refTo(b, ref)
    const tookMs: number[] = []

    for (let round = 0; round < 20; round++) {
      const startedAt = performance.now()
      for (let number = 0; number < 100; number++) toB.tell({ type: 'Numbered', number })
      await toB.ask<Numbered>((replyTo) => ({ type: 'Numbered', number: round, replyTo }), {
        timeoutMs: 5_000,
      })
      tookMs.push(performance.now() - startedAt)
    }

    // With delayed acknowledgements against small writes, every round would take 40 ms.
    tookMs.sort((x, y) => x - y)
    expect(tookMs[5]).toBeLessThan(25)
  })
})

describe('large messages to an actor in largeMessagePaths (LargeMessageClusterSpec)', () => {
  it('arrive over a separate stream, and the peer stays reachable', async () => {
    const settings = { largeMessagePaths: ['/system/counter'] }
    const [a, b] = await pairOf(undefined, settings)
    await using _a = a
    await using _b = b
    const { numbers, ref } = counterOn(b)
    const toB = a.refTo(b, ref)

    for (let number = 0; number < 20; number++) {
      toB.tell({ type: 'Numbered', number, padding: 'x'.repeat(1_500_000) })
      await until(() => numbers.length === number + 1, 5_000)
    }

    expect(numbers).toEqual(Array.from({ length: 20 }, (_, i) => i))
    expect(a.cluster.state.unreachable).toEqual([])
    const [association] = a.cluster.associations()
    const sent = association?.streams.map(({ bytesSent }) => bytesSent > 1_500_000)
    expect(sent).toEqual([false, false, true])
  }, 20_000)
})

describe('the trace context that an Observer attaches to a message', () => {
  const TRACE = { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }

  /** A node whose observer sends `carried` along and writes down what comes. */
  async function observedNode(port: number, seeds: readonly string[], carried: unknown) {
    const seen: unknown[] = []
    const observer: Observer = {
      told: (message) => ((message as Partial<Numbered>).type === 'Numbered' ? carried : undefined),
      handling: (message, _recipient, context, handle) => {
        if ((message as Partial<Numbered>).type === 'Numbered') seen.push(context)
        return handle()
      },
    }
    const system = ActorSystem.create(Behaviors.empty, 'test', {
      logger: new CapturedLogs().logger,
      platform: nodePlatform(),
      observer,
    })
    const cluster = await Cluster.start(system, { ...localClusterSettings(), port, seeds })
    return { system, cluster, seen }
  }

  it.each([
    ['a traceparent is sent', TRACE, TRACE],
    ['an object with a number is not sent', { span: 5 }, { here: 'b' }],
  ])(
    'is sent to a remote node only if its values are strings: %s',
    async (_, carried, expected) => {
      const ports = await freePorts(2)
      const seeds = ports.map((port) => `127.0.0.1:${port}`)
      const [first = 0, second = 0] = ports
      const a = await observedNode(first, seeds, carried)
      const b = await observedNode(second, seeds, { here: 'b' })
      try {
        await until(() => b.cluster.state.members.length === 2, 10_000)
        const numbers: number[] = []
        const counter = b.system.systemActorOf(
          Behaviors.receive<Numbered>(({ number }) => {
            numbers.push(number)
            return Behaviors.same
          }),
          'counter',
        )
        const local = internal(counter) as LocalRef
        local.publish()
        const { remoting } = a.cluster

        remoting
          .remoteRef(b.cluster.self, local.path, local.uid)
          .tell({ type: 'Numbered', number: 1 })
        await until(() => numbers.length === 1, 3_000)

        expect(b.seen.map((each) => ({ ...(each as object) }))).toEqual([expected])
      } finally {
        await Promise.all([a.system.terminate(), b.system.terminate()])
      }
    },
  )
})
