import {
  type ActorRef,
  askAgain,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
} from '@troupe/actor'
import { ClusterSingleton, type SingletonOptions } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster, type TestClusterOptions } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { type Order, SingletonWatch } from './singleton-watch.ts'

async function singletons(
  nodes: number,
  options: TestClusterOptions & {
    readonly role?: string
    readonly stopsAfterMs?: number
    readonly bufferSize?: number
  } = {},
) {
  const { role, stopsAfterMs, bufferSize, ...rest } = options
  const watch = new SingletonWatch()
  const cluster = new TestCluster({
    ...rest,
    nodes,
    start: (node) =>
      watch.initOn(node, {
        ...(role === undefined ? {} : { role }),
        ...(stopsAfterMs === undefined ? {} : { stopsAfterMs }),
        ...(bufferSize === undefined ? {} : { bufferSize }),
      }),
  })
  await cluster.form()
  // As old as their names say: the stories build on it.
  const ages = cluster.nodes.map((node) => node.cluster.selfMember?.upNumber ?? 0)
  expect(ages).toEqual(ages.toSorted((a, b) => a - b))
  await cluster.clock.advance('1s')
  const answers = (node: SimulatedNode): Promise<string> => cluster.run(watch.where(node))
  return Object.assign(cluster, { watch, answers })
}

describe('a singleton (ClusterSingletonManagerSpec)', () => {
  it('runs on the oldest node, and replies to requests from all nodes', async () => {
    await using cluster = await singletons(4)

    for (const node of cluster.nodes) expect(await cluster.answers(node)).toBe('a')
    expect(cluster.watch.started).toEqual(['a'])
  })

  it('is listed with its host node in ClusterSingleton.locations, and is not listed while it is not running', async () => {
    await using cluster = await singletons(3, { arbiter: false })
    const { clock, nodes, watch } = cluster
    const [a, b, c] = nodes
    const places = () =>
      [b, c].map(({ system }) => ClusterSingleton.get(system).locations.get('boss')?.address)

    expect(places()).toEqual([a.address, a.address])
    a.crash()
    await clock.until(() => b.cluster.state.members.length === 2)
    expect(places()).toEqual([undefined, undefined])
    await clock.until(() => watch.live === 'b')
    await clock.advance('1s')
    expect(places()).toEqual([b.address, b.address])
  })

  it('with a role, runs on the oldest node that has the role, and also replies to requests from other nodes', async () => {
    await using cluster = await singletons(4, {
      role: 'worker',
      settings: ({ name }) => ({ roles: name === 'c' || name === 'd' ? ['worker'] : [] }),
    })

    for (const node of cluster.nodes) expect(await cluster.answers(node)).toBe('c')
    expect(cluster.watch.started).toEqual(['c'])
  })

  it('moves to the next-oldest node after a crashed node is removed and the removal margin has passed', async () => {
    await using cluster = await singletons(3, { arbiter: false })
    const { clock, nodes, watch } = cluster
    const [a, b, c] = nodes
    a.crash()
    await clock.until(() => b.cluster.state.members.length === 2)
    const removedAt = clock.now
    await clock.until(() => watch.live === 'b')

    expect(clock.now - removedAt).toBeGreaterThan(b.cluster.removalMarginMs - 1_500)
    await clock.advance('1s')
    for (const node of [b, c]) expect(await cluster.answers(node)).toBe('b')
    expect(watch.violations).toEqual([])
  })

  it('moves without waiting for the removal margin if its node restarts at the same address', async () => {
    await using cluster = await singletons(3)
    const { clock, nodes, watch } = cluster
    const [a, b] = nodes
    await a.restart()
    await clock.until(() => cluster.isFormed())
    await clock.advance('2s')

    expect(watch.live).toBe('b')
    expect(await cluster.answers(a)).toBe('b')
    expect(clock.now).toBeLessThan(30_000)
    expect(await cluster.answers(b)).toBe('b')
  })

  it("moves without waiting for the removal margin, even if the successor learns of the host's restart only from a third node", async () => {
    await using cluster = await singletons(3)
    const { clock, network, nodes, watch } = cluster
    const [a, b] = nodes
    network.partition([a], [b])
    const restarted = a.restart()
    await clock.until(() => b.cluster.state.members.length === 2)
    network.heal()
    await clock.advance('1s')

    expect(watch.live).toBe('b')
    await cluster.run(restarted)
    expect(watch.violations).toEqual([])
  })

  it('moves to the oldest surviving node as crashed nodes are downed manually', async () => {
    await using cluster = await singletons(5, { settings: { downing: { strategy: 'Manual' } } })
    const { clock, nodes, watch } = cluster
    const [a, b, c, d] = nodes
    a.crash()
    b.crash()
    for (const node of [a, b]) c.cluster.down(node.address)
    await clock.until(() => watch.live === 'c')
    c.crash()
    d.cluster.down(c.address)
    await clock.until(() => watch.live === 'd')

    expect(watch.started).toEqual(['a', 'c', 'd'])
    expect(watch.violations).toEqual([])
  })

  it('restarts on the same node with a higher epoch after it fails', async () => {
    await using cluster = await singletons(2)
    const { clock, nodes, watch } = cluster
    const [, b] = nodes
    watch.tell(b, { type: 'Fail' })
    await clock.advance('3s')

    expect(watch.started).toEqual(['a', 'a'])
    expect(await cluster.answers(b)).toBe('a')
    expect(watch.violations).toEqual([])
  })
})

describe('ClusterSingleton.init', () => {
  it('returns the same ref when called again with equal options, and throws if the options differ', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const singletons = ClusterSingleton.get(cluster.nodes[0].system)
    const start = (others: Partial<SingletonOptions<unknown>> = {}) =>
      singletons.init<unknown>({
        name: 'office',
        behavior: () => Behaviors.ignore,
        stopMessage: { type: 'Stop' },
        ...others,
      })
    const office = start()

    expect(start({ bufferSize: 50_000, stopMessage: { type: 'Stop' } })).toBe(office)
    const refused = [
      [{ role: 'clerk', bufferSize: 10 }, 'role, bufferSize'],
      [{ stopMessage: { type: 'End' } }, 'stopMessage'],
      [{ behavior: () => Behaviors.empty }, 'behavior'],
    ] as const
    for (const [others, names] of refused) {
      expect(() => start(others)).toThrow(
        expect.objectContaining({
          code: 'SINGLETON_STARTED_OTHERWISE',
          message: `the singleton office was started on this node with other options (${names}); give it the same ones, or another name`,
        }),
      )
    }
  })
})

describe('a singleton on a node that leaves (ClusterSingletonManagerLeaveSpec)', () => {
  it('stops, and starts on the next node within 100 ms after its node has shut down (actor-ts #949)', async () => {
    await using cluster = await singletons(3, { stopsAfterMs: 700 })
    const { clock, nodes, watch } = cluster
    const [a, b, c] = nodes
    await a.stop()
    await clock.until(() => watch.live === 'b', '100ms')
    await clock.until(() => b.cluster.state.members.length === 2)
    await clock.advance('1s')
    for (const node of [b, c]) expect(await cluster.answers(node)).toBe('b')
    await b.stop()
    await clock.until(() => watch.live === 'c', '100ms')
    expect(watch.started).toEqual(['a', 'b', 'c'])
    expect(watch.violations).toEqual([])
  })

  it('moves to the third node if the two oldest leave at the same time (ClusterSingletonManagerLeave2Spec)', async () => {
    await using cluster = await singletons(5, { stopsAfterMs: 700 })
    const { clock, nodes, watch } = cluster
    const [a, b, c] = nodes
    await Promise.all([a.stop(), b.stop()])
    await clock.until(() => watch.live === 'c', '5s')

    await clock.advance('1s')
    expect(await cluster.answers(c)).toBe('c')
    expect(watch.violations).toEqual([])
  })

  it('does not move during a shutdown of the whole cluster (ClusterSingletonManagerPreparingForShutdownSpec)', async () => {
    await using cluster = await singletons(3)
    const { clock, nodes, watch } = cluster
    const [a, b, c] = nodes
    a.cluster.prepareForFullShutdown()
    await clock.until(() => c.cluster.selfMember?.status === 'ReadyForShutdown')
    await a.stop()
    await b.stop()

    expect(watch.started).toEqual(['a'])
    expect(watch.live).toBe('')
  })

  it('handles in order all messages that are sent during the handover', async () => {
    await using cluster = await singletons(3, { stopsAfterMs: 300 })
    const { clock, nodes, watch } = cluster
    const [a, , c] = nodes
    const leaving = a.stop()
    for (let i = 0; i < 50; i++) {
      await clock.advance('100ms')
      watch.tell(c, { type: 'Note', text: `${i}` })
    }
    await leaving
    await clock.advance('2s')

    const heard = watch.notes.map((note) => Number(note.slice(2)))
    expect(heard).toEqual(Array.from({ length: 50 }, (_, i) => i))
  })
})

describe('a singleton on a node that is downed (ClusterSingletonManagerDownedSpec)', () => {
  it('stops on the minority side of a partition before it starts on the majority side', async () => {
    await using cluster = await singletons(3)
    const { clock, network, nodes, watch } = cluster
    const [a, b, c] = nodes
    network.partition(['a'], ['b', 'c'])
    await clock.until(() => watch.live !== 'a', '120s')
    expect(watch.live).toBe('')
    await clock.until(() => watch.live === 'b', '120s')

    expect(a.isRunning).toBe(false)
    expect(await cluster.answers(c)).toBe('b')
    expect(b.isRunning).toBe(true)
    expect(watch.violations).toEqual([])
  })
})

describe('a singleton at cluster startup (ClusterSingletonManagerStartupSpec)', () => {
  it('starts once and replies within 7 seconds when all nodes start at the same time', async () => {
    const watch = new SingletonWatch()
    await using cluster = await TestCluster.start({ nodes: 3, start: (node) => watch.initOn(node) })
    await cluster.clock.advance('1s')

    expect(watch.started).toHaveLength(1)
    for (const node of cluster.nodes) expect(await cluster.run(watch.where(node))).toBe(watch.live)
    expect(cluster.clock.now).toBeLessThan(7_000)
  })
})

describe('a singleton whose node crashes repeatedly (ClusterSingletonManagerChaosSpec)', () => {
  it(
    'moves to the next-oldest node after each crash, and never runs on two nodes at once',
    { tags: 'long' },
    async () => {
      await using cluster = await singletons(6, { settings: { stableAfterMs: 3_000 } })
      const { clock, nodes, watch } = cluster
      const [a, b, c, d] = nodes
      a.crash()
      await clock.until(() => watch.live === 'b')
      b.crash()
      await clock.until(() => watch.live === 'c')
      c.crash()
      await clock.until(() => watch.live === 'd')

      await clock.advance('1s')
      expect(await cluster.answers(d)).toBe('d')
      expect(watch.violations).toEqual([])
    },
  )
})

describe('the epoch of a singleton', () => {
  const workers = { settings: ({ name }: SimulatedNode) => ({ roles: name === 'a' ? [] : ['w'] }) }

  it(
    'increases even if the next host has a clock that is behind and never saw the previous instance',
    { tags: 'long' },
    async () => {
      const watch = new SingletonWatch()
      const start = (node: SimulatedNode): void => watch.initOn(node, { role: 'w' })
      await using cluster = new TestCluster({ ...workers, nodes: 3, start })
      const { clock, nodes } = cluster
      const [a, b, c] = nodes
      await Promise.all([a.start(), b.start()])
      await clock.until(() => watch.live === 'b')
      b.crash()
      await clock.until(() => a.cluster.state.members.length === 1)
      c.jumpWall(-3_600_000)
      await c.start()
      await clock.until(() => watch.live === 'c')

      expect(watch.violations).toEqual([])
    },
  )

  it(
    'increases across a full cluster restart, even if the clocks are set back by 5 minutes after 10 minutes of uptime',
    { tags: 'long' },
    async () => {
      await using cluster = await singletons(2)
      const { clock, nodes, watch } = cluster
      await clock.advance('10m')
      await nodes[0].stop()
      await clock.until(() => watch.live === 'b')
      for (const node of nodes) {
        node.crash()
        node.jumpWall(-5 * 60_000)
      }
      await cluster.form()
      await clock.until(() => watch.live !== '')

      expect(watch.started).toEqual(['a', 'b', 'a'])
      expect(watch.violations).toEqual([])
    },
  )

  it('increases if the whole cluster restarts immediately after the instance has moved', async () => {
    await using cluster = await singletons(3)
    const { clock, nodes, watch } = cluster
    await nodes[0].stop()
    await clock.until(() => watch.live === 'b')
    for (const node of nodes) node.crash()
    await cluster.form()
    await clock.until(() => watch.live !== '')

    expect(watch.violations).toEqual([])
  })
})

describe('the proxy of a singleton that is not running (ClusterSingletonProxySpec)', () => {
  it('buffers messages up to the bufferSize limit, and then drops the oldest as SingletonBufferFull dead letters', async () => {
    await using cluster = await singletons(2, { role: 'nobody', bufferSize: 10 })
    const [a] = cluster.nodes
    const letters = a.createProbe<DeadLetter>()
    a.system.eventStream.subscribe(DeadLetterEvents, letters.ref)
    for (let i = 0; i < 15; i++) cluster.watch.tell(a, { type: 'Note', text: `${i}` })
    await cluster.clock.advance('5s')

    expect(a.system.deadLetters.counts.get('SingletonBufferFull')).toBe(5)
    expect(letters.received).toMatchObject(
      [0, 1, 2, 3, 4].map((i) => ({ message: { text: `${i}` } })),
    )
    expect(cluster.watch.notes).toEqual([])
  })

  it('rejects an ask with NOT_DELIVERED if its buffer is full, and askAgain retries until the singleton runs', async () => {
    await using cluster = await singletons(3, { bufferSize: 0, arbiter: false })
    const [a, b] = cluster.nodes
    a.crash()
    await cluster.clock.until(() => b.cluster.state.members.length === 2)

    const boss = cluster.watch.proxies.get('b') as ActorRef<Order>
    const where = (replyTo: ActorRef<string>): Order => ({ type: 'Where', replyTo })
    const ask = (attempts: number) => askAgain(boss, where, { timeoutMs: 5_000, attempts })
    const patient = ask(10)
    await expect(cluster.run(ask(1))).rejects.toMatchObject({
      code: 'NOT_DELIVERED',
      message: expect.stringMatching(/^Where was not delivered to .*boss \(SingletonBufferFull\)$/),
    })
    expect(await cluster.run(patient)).toBe('b')
  })

  it('logs a warning if it buffers messages and no member has the role of the singleton', async () => {
    const logs = new CapturedLogs()
    const logger = () => logs.logger
    await using cluster = await singletons(2, { role: 'wroker', logger })
    const spoken = () =>
      logs.withPhrase(
        'no member has the role of a singleton; its messages are buffered. Start a node with that role',
      )
    await cluster.clock.advance('20s')
    expect(spoken()).toEqual([])

    cluster.watch.tell(cluster.nodes[0], { type: 'Note', text: 'hello' })
    await cluster.clock.advance('1m')

    expect(spoken()).toMatchObject([{ level: 'warn', fields: { role: 'wroker', waiting: 1 } }])
  })

  it('logs one warning if the oldest member has not initialized the singleton, and none when another member takes over', async () => {
    const logs = new CapturedLogs()
    const phrase =
      'singleton not responding; its messages are buffered. Start it on every node that may run it'
    const spoken = () => logs.withPhrase(phrase)
    await using cluster = await TestCluster.start({ nodes: 3, logger: () => logs.logger })
    const [a, b, c] = cluster.nodes
    const watch = new SingletonWatch()
    watch.initOn(b)
    watch.initOn(c)
    watch.tell(c, { type: 'Note', text: 'hello' })
    await cluster.clock.advance('1m')
    expect(spoken()).toMatchObject([{ level: 'warn', fields: { node: a.address, waiting: 1 } }])

    a.crash()
    await cluster.clock.until(() => watch.notes.length === 1, '2m')
    expect(spoken()).toHaveLength(1)
  })

  it('delivers the buffered messages in order once the singleton starts', async () => {
    const watch = new SingletonWatch()
    await using cluster = new TestCluster({ nodes: 2, start: (node) => watch.initOn(node) })
    const [a, b] = cluster.nodes
    await b.start()
    for (let i = 0; i < 5; i++) watch.tell(b, { type: 'Note', text: `${i}` })
    await cluster.clock.advance('2s')
    await a.start()
    await cluster.clock.until(() => watch.notes.length === 5)

    expect(watch.notes.map((note) => note.slice(2)).join('')).toBe('01234')
  })
})
