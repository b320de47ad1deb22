import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

describe('passivation', { timeout: 30_000 }, () => {
  it('stops an idle entity, and the next message starts it again', async () => {
    await using sharded = await ShardedCluster.start({ settings: { passivateAfterMs: 10_000 } })
    await sharded.where('a', '42')
    await sharded.cluster.clock.advance('9s')
    expect(sharded.log.liveOf('42')).toHaveLength(1)
    await sharded.cluster.clock.advance('5s')
    expect(sharded.log.liveOf('42')).toHaveLength(0)

    expect((await sharded.where('b', '42')).handled).toBe(1)
    expect(sharded.log.liveOf('42')).toHaveLength(1)
  })

  it('does not stop an entity that receives messages more often than passivateAfterMs', async () => {
    await using sharded = await ShardedCluster.start({ settings: { passivateAfterMs: 10_000 } })
    for (let i = 0; i < 10; i++) {
      await sharded.where('a', '42')
      await sharded.cluster.clock.advance('6s')
    }

    expect((await sharded.where('a', '42')).handled).toBe(11)
  })

  it('does not stop an idle entity when passivateAfterMs is 0', { tags: 'long' }, async () => {
    await using sharded = await ShardedCluster.start({ settings: { passivateAfterMs: 0 } })
    await sharded.where('a', '42')
    await sharded.cluster.clock.advance('3m')

    expect(sharded.log.liveOf('42')).toHaveLength(1)
  })

  it('loses and reorders no messages when an entity passivates repeatedly under load (akka #28957, #24191)', async () => {
    await using sharded = await ShardedCluster.start()
    await sharded.where('a', '42')
    const senders = ['a', 'b', 'c'] as const
    for (let n = 1; n <= 120; n++) {
      for (const name of senders) sharded.ref(name, '42').tell({ type: 'Note', from: name, n })
      if (n % 5 === 0) {
        sharded.ref('b', '42').tell({ type: 'Rest' })
        // It has something to do when it should end, so that messages wait for the next one.
        sharded.ref('b', '42').tell({ type: 'Nap', forMs: 3 })
      }
      if (n % 3 === 0) await sharded.cluster.clock.advance(1)
    }
    await sharded.cluster.clock.advance('1s')

    const inOrder = Array.from({ length: 120 }, (_, i) => i + 1)
    for (const name of senders) expect(sharded.books.of('42', name)).toEqual(inOrder)
    expect(sharded.log.instances.length).toBeGreaterThan(4)
    expect(sharded.log.violations).toEqual([])
  })

  it('buffers up to bufferMax messages while a busy entity stops, and counts the rest as dead letters', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 1, settings: { bufferMax: 10 } })
    await sharded.where('a', '42')
    let finish: () => void = () => {}
    const until = new Promise<void>((resolve) => (finish = resolve))
    sharded.ref('a', '42').tell({ type: 'Work', until })
    sharded.ref('a', '42').tell({ type: 'Rest' })
    await sharded.cluster.clock.settle()
    finish()
    // The wish is in the region's mailbox; the entity is told to end once it is read.
    sharded.ref('a', '42').tell({ type: 'Work', until: new Promise(() => {}) })
    await sharded.cluster.clock.settle()
    for (let n = 1; n <= 15; n++) sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n })
    await sharded.cluster.clock.settle()
    expect(sharded.on('a').state.keptMessages).toBe(10)
    expect(sharded.node('a').system.deadLetters.counts.get('ShardBufferFull')).toBe(5)

    // The handler that hangs is ended by its own timeout.
    await sharded.cluster.clock.advance(sharded.node('a').system.settings.handlerTimeoutMs + 1_000)

    expect(sharded.books.of('42', 'a')).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  })
})

/** LeastRecentlyUsedSpec, CompositeSpec */
describe('the entitiesMax limit', { timeout: 30_000 }, () => {
  it('passivates rarely used entities to stay within the limit, without losing messages', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 1, settings: { entitiesMax: 20 } })
    const { clock } = sharded.cluster
    for (let n = 1; n <= 5; n++) {
      for (let i = 0; i < 100; i++) {
        sharded.ref('a', `visitor-${i}`).tell({ type: 'Note', from: 'a', n })
        sharded.ref('a', `regular-${i % 10}`).tell({ type: 'Note', from: 'a', n: 100 * n + i })
        if (i % 10 === 0) await clock.settle()
      }
      await clock.settle()
      expect(sharded.on('a').state.entities).toBeLessThanOrEqual(20)
    }

    for (let i = 0; i < 100; i++)
      expect(sharded.books.of(`visitor-${i}`, 'a')).toEqual([1, 2, 3, 4, 5])
    expect(sharded.log.instances.filter(({ id }) => id.startsWith('regular')).length).toBeLessThan(
      30,
    )
    expect(sharded.log.violations).toEqual([])
    expect(sharded.drops).toEqual([])
  })
})

describe('an entity with a stop message', { timeout: 30_000 }, () => {
  it('handles all messages sent before and after its passivation in order', async () => {
    await using sharded = await ShardedCluster.start({
      settings: { passivateAfterMs: 10_000 },
      type: { stopMessage: { type: 'Close' } },
    })
    for (let n = 1; n <= 3; n++) sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n })
    sharded.ref('a', '42').tell({ type: 'Rest' })
    sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n: 4 })
    await sharded.cluster.clock.advance('1s')

    expect(sharded.books.of('42', 'a')).toEqual([1, 2, 3, 4])
    expect(sharded.log.violations).toEqual([])
  })

  it('receives the stop message even if its mailbox is full', async () => {
    await using sharded = await ShardedCluster.start({
      settings: { passivateAfterMs: 10_000, handOffTimeoutMs: 60_000, mailboxCapacity: 3 },
      type: { stopMessage: { type: 'Close' } },
    })
    const ref = sharded.ref('a', '42')
    ref.tell({ type: 'Nap', forMs: 20_000 })
    await sharded.cluster.clock.advance('1s')
    for (let n = 1; n <= 5; n++) ref.tell({ type: 'Note', from: 'a', n })

    const shards = sharded.on('a')
    await sharded.cluster.run(shards.stopShards(shards.state.shards, { timeoutMs: 20_000 }))

    expect(sharded.books.of('42', 'a')).toEqual([1, 2, 3])
    expect(sharded.log.liveOf('42')).toEqual([])
  })

  it('is force-stopped if it ignores the stop message, and its next incarnation receives the buffered messages', async () => {
    await using sharded = await ShardedCluster.start({
      settings: { handOffTimeoutMs: 2_000 },
      type: { stopMessage: { type: 'Note', from: 'stop', n: 0 } },
    })
    await sharded.where('a', '42')
    sharded.ref('a', '42').tell({ type: 'Rest' })
    await sharded.cluster.clock.settle()
    await sharded.cluster.clock.advance(100)
    sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n: 1 })
    await sharded.cluster.clock.advance('1s')
    expect(sharded.books.of('42', 'a')).toEqual([])

    await sharded.cluster.clock.advance('3s')

    expect(sharded.books.of('42', 'a')).toEqual([1])
    expect(sharded.log.violations).toEqual([])
  })
})
