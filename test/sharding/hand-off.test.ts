import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 100 }, (_, i) => `account-${i}`)

/** Every node notes the next number at every entity, again and again, until told to end. */
class Writers {
  readonly #sharded: ShardedCluster
  readonly #entities: readonly string[]
  n = 0

  constructor(sharded: ShardedCluster, entities: readonly string[]) {
    this.#sharded = sharded
    this.#entities = entities
  }

  /** One round from each of the nodes. */
  write(names: readonly string[]): void {
    this.n++
    for (const id of this.#entities) {
      for (const name of names) {
        this.#sharded.ref(name, id).tell({ type: 'Note', from: name, n: this.n })
      }
    }
  }

  /** Whether everything of `name` was handled, each once, in order. */
  isComplete(name: string): boolean {
    return this.#entities.every((id) => {
      const numbers = this.#sharded.books.of(id, name)
      return numbers.length === this.n && numbers.every((n, i) => n === i + 1)
    })
  }
}

describe('shard rebalancing', { timeout: 30_000 }, () => {
  it(
    'evens out the shards when a node joins, without losing, duplicating or reordering messages',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ settings: { rebalanceMs: 1_000 } }, [
        'a',
        'b',
      ])
      const { clock } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      expect(sharded.hosted['c']).toBeUndefined()

      await sharded.node('c').start()
      const writers = new Writers(sharded, ids.slice(0, 20))
      for (let i = 0; i < 160; i++) {
        writers.write(['a', 'b'])
        await clock.advance(60)
      }
      await clock.advance('2s')

      const counts = Object.values(sharded.hosted)
      expect(counts).toHaveLength(3)
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
      expect(writers.isComplete('a')).toBe(true)
      expect(writers.isComplete('b')).toBe(true)
      expect(sharded.log.violations).toEqual([])
      expect(sharded.drops).toEqual([])
    },
  )

  it(
    'stops after prepareForFullShutdown, but new shards are still allocated',
    { tags: 'long' },
    async () => {
      const settings = { rebalanceMs: 10_000 }
      await using sharded = await ShardedCluster.start({ settings }, ['a', 'b'])
      for (const id of ids.slice(0, 20)) await sharded.where('a', id)
      await sharded.node('c').start()
      await sharded.formed()
      const before = sharded.hosted
      sharded.node('b').cluster.prepareForFullShutdown()
      await sharded.cluster.clock.advance('15s')
      expect(sharded.hosted).toEqual(before)

      for (const id of ids.slice(20)) await sharded.where('a', id, 1_000)

      expect(sharded.hosted['c']).toBeGreaterThan(before['c'] ?? 0)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it("leaves a node's number of shards unchanged while the other member is unreachable", async () => {
    await using sharded = await ShardedCluster.start({ settings: { rebalanceMs: 500 } }, ['a', 'b'])
    await sharded.formed()
    for (const id of ids) await sharded.where('a', id)
    const before = sharded.hosted
    sharded.cluster.network.partition(['a'], ['b'])
    await sharded.cluster.clock.until(
      () => sharded.node('a').cluster.state.unreachable.length === 1,
      '10s',
    )
    await sharded.cluster.clock.advance('2s')

    expect(sharded.on('a').state.shards).toHaveLength(before['a'] ?? -1)
  })
})

describe('a shard handoff', { timeout: 30_000 }, () => {
  it('waits for a busy entity, and delivers the messages that arrive meanwhile in order afterwards', async () => {
    await using sharded = await ShardedCluster.start()
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    const other = home === 'a' ? 'b' : 'a'
    let finish: () => void = () => {}
    const until = new Promise<void>((resolve) => (finish = resolve))
    sharded.ref(home, '42').tell({ type: 'Work', until })
    await clock.settle()

    const leaving = sharded.node(home).stop()
    for (let n = 1; n <= 10; n++) {
      sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
      await clock.advance(100)
    }
    expect(sharded.books.of('42', other)).toEqual([])
    finish()
    await sharded.cluster.run(leaving)
    await clock.advance('1s')

    expect(sharded.books.of('42', other)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    expect(sharded.log.violations).toEqual([])
    expect(sharded.drops).toEqual([])
  })

  it('with a stopMessage loses and reorders none of the messages sent before and during the handoff', async () => {
    await using sharded = await ShardedCluster.start({ type: { stopMessage: { type: 'Close' } } })
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    const other = home === 'a' ? 'b' : 'a'
    for (let n = 1; n <= 50; n++) sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
    const leaving = sharded.node(home).stop()
    for (let n = 51; n <= 60; n++) sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
    await sharded.cluster.run(leaving)
    await clock.advance('1s')

    expect(sharded.books.of('42', other)).toEqual(Array.from({ length: 60 }, (_, i) => i + 1))
    expect(sharded.log.violations).toEqual([])
  })

  it('delivers messages buffered for a passivating entity before messages sent later (akka #26957, #29124, actor-ts #893)', async () => {
    await using sharded = await ShardedCluster.start()
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    sharded.ref(home, '42').tell({ type: 'Rest' })
    let finish: () => void = () => {}
    sharded.ref(home, '42').tell({ type: 'Work', until: new Promise((r) => (finish = r)) })
    await clock.settle()
    const note = (n: number): void => sharded.ref(home, '42').tell({ type: 'Note', from: home, n })
    for (let n = 1; n <= 5; n++) note(n)
    await clock.settle()

    const leaving = sharded.node(home).stop()
    await clock.advance(200)
    for (let n = 6; n <= 10; n++) note(n)
    finish()
    await sharded.cluster.run(leaving)
    await clock.advance('1s')

    expect(sharded.books.of('42', home)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    expect(sharded.log.violations).toEqual([])
  })

  it("keeps messages buffered for a passivating entity ahead of messages sent later, even if the old owner's links are slow", async () => {
    await using sharded = await ShardedCluster.start()
    const { clock, network } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    const [other = '', third = ''] = ['a', 'b', 'c'].filter((name) => name !== home)
    await sharded.where(other, '42')
    sharded.ref(home, '42').tell({ type: 'Rest' })
    let finish: () => void = () => {}
    sharded.ref(home, '42').tell({ type: 'Work', until: new Promise((r) => (finish = r)) })
    await clock.settle()
    const note = (n: number): void =>
      sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
    for (let n = 1; n <= 5; n++) note(n)
    await clock.advance(100)
    for (const name of [other, third]) network.delay({ minMs: 100, meanExtraMs: 1 }, home, name)

    const leaving = sharded.node(home).stop()
    await clock.advance(500)
    for (let n = 6; n <= 10; n++) note(n)
    finish()
    await sharded.cluster.run(leaving)
    await clock.advance('1s')

    expect(sharded.books.of('42', other)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    expect(sharded.log.violations).toEqual([])
  })

  it('waits for messages in flight on a slow link, so that later messages do not overtake them', async () => {
    await using sharded = await ShardedCluster.start()
    const { clock, network } = sharded.cluster
    const id = '42'
    const { node: home } = await sharded.where('a', id)
    const [other = '', third = ''] = ['a', 'b', 'c'].filter((name) => name !== home)
    await sharded.where(other, id)
    network.delay({ minMs: 400, meanExtraMs: 1 }, other, home)

    const leaving = sharded.node(home).stop()
    for (let n = 1; n <= 100; n++) {
      for (const name of [other, third]) {
        sharded.ref(name, id).tell({ type: 'Note', from: name, n })
      }
      await clock.advance(20)
    }
    await sharded.cluster.run(leaving)
    await clock.advance('2s')

    const inOrder = Array.from({ length: 100 }, (_, i) => i + 1)
    expect(sharded.books.of(id, other)).toEqual(inOrder)
    expect(sharded.books.of(id, third)).toEqual(inOrder)
  })

  it('force-stops an entity that ignores its stop message (akka #28917, #29385, #32439, akka.net #7500)', async () => {
    await using sharded = await ShardedCluster.start({
      settings: { handOffTimeoutMs: 1_000 },
      type: { stopMessage: { type: 'Note', from: 'stop', n: 0 } },
    })
    const { node: home } = await sharded.where('a', '42')
    const other = home === 'a' ? 'b' : 'a'
    const startedAt = sharded.cluster.world.now
    await sharded.cluster.run(sharded.node(home).stop())

    expect((await sharded.where(other, '42')).handled).toBe(1)
    expect(sharded.cluster.world.now - startedAt).toBeLessThan(8_000)
    expect(sharded.log.violations).toEqual([])
  })

  it('buffers up to bufferMax messages, and counts the rest as dead letters (actor-ts #849, #1219)', async () => {
    await using sharded = await ShardedCluster.start({ settings: { bufferMax: 50 } })
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    const other = home === 'a' ? 'b' : 'a'
    let finish: () => void = () => {}
    sharded.ref(home, '42').tell({ type: 'Work', until: new Promise((r) => (finish = r)) })
    const leaving = sharded.node(home).stop()
    await clock.advance(200)
    for (let n = 1; n <= 80; n++) sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
    await clock.settle()

    expect(sharded.on(other).state.keptMessages).toBe(50)
    expect(sharded.node(other).system.deadLetters.counts.get('ShardBufferFull')).toBe(30)
    finish()
    await sharded.cluster.run(leaving)
    await clock.advance('1s')
    expect(sharded.books.of('42', other)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1))
  })
})

describe('a graceful leave', { timeout: 30_000 }, () => {
  it.each(['a', 'b'])(
    'of node %s moves its shards without losing, duplicating or reordering messages',
    { tags: 'long' },
    async (leaver) => {
      await using sharded = await ShardedCluster.start()
      const { clock } = sharded.cluster
      const others = ['a', 'b', 'c'].filter((name) => name !== leaver)
      const entities = ids.slice(0, 60)
      for (const id of entities) await sharded.where('a', id)
      const writers = new Writers(sharded, entities)

      const leaving = sharded.node(leaver).stop()
      const step = async (): Promise<void> => {
        writers.write(others)
        await clock.advance(20)
      }
      for (let i = 0; i < 150; i++) await step()
      await sharded.cluster.run(leaving)
      await clock.advance('2s')

      for (const name of others) expect(writers.isComplete(name)).toBe(true)
      expect(sharded.log.violations).toEqual([])
      expect(sharded.drops).toEqual([])
    },
  )

  it('does not lose the messages that the leaving node has buffered for a shard that another node is handing off', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 4 })
    const { clock } = sharded.cluster
    const { node: home } = await sharded.where('a', '42')
    const other = ['b', 'c', 'd'].find((name) => name !== home) ?? ''
    let finish: () => void = () => {}
    sharded.ref(home, '42').tell({ type: 'Work', until: new Promise((r) => (finish = r)) })
    const leaving = [sharded.node(home).stop()]
    await clock.advance(200)
    for (let n = 1; n <= 5; n++) sharded.ref(other, '42').tell({ type: 'Note', from: other, n })
    leaving.push(sharded.node(other).stop())
    await clock.advance('3s')
    finish()
    await sharded.cluster.run(Promise.all(leaving))
    await clock.advance('1s')

    expect(sharded.books.of('42', other)).toEqual([1, 2, 3, 4, 5])
    expect(sharded.drops).toEqual([])
  })

  it(
    'of two nodes at once, one of which runs the coordinator, takes less than 3 s and moves their shards (akka #30362)',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start()
      const entities = ids.slice(0, 60)
      for (const id of entities) await sharded.where('a', id)
      const startedAt = sharded.cluster.world.now

      await sharded.cluster.run(Promise.all([sharded.node('a').stop(), sharded.node('b').stop()]))
      const tookMs = sharded.cluster.world.now - startedAt
      for (const id of entities) await sharded.where('c', id, 3_000)

      expect(tookMs).toBeLessThan(3_000)
      expect(sharded.hosted).toEqual({ c: sharded.on('c').state.shards.length })
      expect(sharded.log.violations).toEqual([])
    },
  )

  it.each(['0ms', '500ms', '2s'] as const)(
    "of the last two nodes takes less than 5 s when it starts %s after the coordinator's node has left",
    { tags: 'long' },
    async (later) => {
      await using sharded = await ShardedCluster.start()
      for (const id of ids.slice(0, 60)) await sharded.where('a', id)
      await sharded.cluster.run(sharded.node('a').stop())
      await sharded.cluster.clock.advance(later)
      const startedAt = sharded.cluster.world.now

      await sharded.cluster.run(Promise.all([sharded.node('b').stop(), sharded.node('c').stop()]))

      // The coordinator that has left has to be removed first.
      expect(sharded.cluster.world.now - startedAt).toBeLessThan(5_000)
    },
  )

  it('of all nodes at once takes less than 2 s', async () => {
    await using sharded = await ShardedCluster.start()
    for (const id of ids.slice(0, 60)) await sharded.where('a', id)
    const startedAt = sharded.cluster.world.now

    await sharded.cluster.run(Promise.all(sharded.cluster.nodes.map((node) => node.stop())))

    expect(sharded.cluster.world.now - startedAt).toBeLessThan(2_000)
    expect(sharded.cluster.nodes.every(({ isRunning }) => !isRunning)).toBe(true)
  })

  it("stops the node's shards without waiting if no reachable node can take them", async () => {
    await using sharded = await ShardedCluster.start({ nodes: 2, arbiter: false })
    const { clock } = sharded.cluster
    for (const id of ids.slice(0, 20)) await sharded.where('a', id)
    sharded.node('b').crash()
    await clock.until(() => sharded.node('a').cluster.state.unreachable.length === 1, '10s')
    expect(sharded.on('a').state.shards.length).toBeGreaterThan(0)

    const leaving = sharded.node('a').stop()
    await clock.advance(500)

    expect(sharded.on('a').state.shards).toEqual([])
    await sharded.cluster.run(leaving)
  })

  it('of the last node takes less than 100 ms, even while messages for new remembered entities keep arriving (pekko #3552)', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 1, rememberEntities: true })
    const { clock, world } = sharded.cluster
    for (const id of ids) await sharded.where('a', id)
    const startedAt = world.now
    let endedAt: number | undefined
    for (let n = 1; endedAt === undefined && n < 1_000; n++) {
      // Their ids have to be stored before they can start.
      sharded.ref('a', `new-${n}`).tell({ type: 'Note', from: 'a', n })
      if (n === 1) {
        const stopping = sharded.node('a').stop()
        void stopping.then(() => (endedAt = world.now))
      }
      await clock.advance(5)
    }

    expect(endedAt).toBeLessThan(startedAt + 100)
  })
})

describe('a coordinator change during a handoff', () => {
  it.each([false, true])(
    'keeps messages in order (rememberEntities: %s)',
    { tags: 'long' },
    async (rememberEntities) => {
      await using sharded = await ShardedCluster.start({ nodes: 4, rememberEntities })
      const { clock } = sharded.cluster
      const owners = await Promise.all(ids.map((id) => sharded.where('b', id)))
      const id = ids[owners.findIndex(({ node }) => node === 'd')] ?? ''
      expect(sharded.on('b').state.coordinator).toEqual(sharded.node('a').cluster.self)
      sharded.ref('b', id).tell({ type: 'Nap', forMs: 4_000 })
      await clock.advance(10)

      const stopped = Promise.all([sharded.node('d').stop(), sharded.node('a').stop()])
      const writers = new Writers(sharded, [id])
      for (let i = 0; i < 60; i++) {
        writers.write(['b'])
        await clock.advance(100)
      }
      await sharded.cluster.run(stopped)
      await clock.advance('2s')

      expect(sharded.books.of(id, 'b')).toEqual(Array.from({ length: 60 }, (_, i) => i + 1))
    },
  )
})
