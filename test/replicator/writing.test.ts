import {
  GCounterKey,
  LWWMapKey,
  LWWRegisterKey,
  ORSetKey,
  readMajority,
  writeAll,
  writeLocal,
  writeMajority,
  writeTo,
} from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const timeoutMs = 800

describe('an update in a cluster', () => {
  it('is readable on the writing node synchronously', async () => {
    await using cluster = await replicatedCluster()
    const [a] = cluster.nodes
    void dataOf(a).update(Prices, (map) => map.put('apple', 3))

    expect(dataOf(a).read(Prices)?.get('apple')).toBe(3)
  })

  it('replicates to all nodes for a map, a counter, a register and a set', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    const views = GCounterKey.create('views')
    const leader = LWWRegisterKey.create<string>('leader')
    const tags = ORSetKey.create<string>('tags')
    const data = dataOf(a)
    void data.update(Prices, (map) => map.put('apple', 3))
    void data.update(views, (counter) => counter.increment(2))
    void data.update(leader, (register) => register.set('a'))
    void data.update(tags, (set) => set.add('new'))
    void dataOf(b).update(views, (counter) => counter.increment(5))
    await cluster.clock.advance('50ms')

    for (const node of [a, b, c]) {
      const replica = dataOf(node)
      expect([
        replica.read(Prices)?.toJSON(),
        replica.read(views)?.value,
        replica.read(leader)?.value,
        replica.read(tags)?.toJSON(),
      ]).toEqual([{ apple: 3 }, 7, 'a', ['new']])
    }
    expect(areEqual(cluster)).toBe(true)
  })

  it.each([
    ['writeLocal', writeLocal],
    ['writeTo 2', writeTo(2, { timeoutMs })],
    ['writeTo 3', writeTo(3, { timeoutMs })],
    ['writeMajority', writeMajority({ timeoutMs })],
    ['writeAll', writeAll({ timeoutMs })],
  ])('succeeds with %s', async (_, consistency) => {
    await using cluster = await replicatedCluster()
    const update = dataOf(cluster.nodes[0]).update(Prices, (map) => map.put('apple', 3), {
      consistency,
    })

    expect(await cluster.run(update)).toEqual({ type: 'UpdateSuccess', key: Prices })
  })

  it('is on at least two nodes when writeTo(2) succeeds, and on all three when writeAll succeeds', async () => {
    await using cluster = await replicatedCluster()
    const holders = (): number =>
      cluster.nodes.filter((node) => dataOf(node).read(Prices)?.has('apple')).length
    const promised: number[] = []
    for (const consistency of [writeTo(2, { timeoutMs }), writeAll({ timeoutMs })]) {
      const update = dataOf(cluster.nodes[0])
        .update(Prices, (map) => map.put('apple', 3), { consistency })
        .then(() => promised.push(holders()))
      await cluster.run(update)
    }

    expect(promised[0]).toBeGreaterThanOrEqual(2)
    expect(promised[1]).toBe(3)
  })

  it('succeeds with writeMajority but times out with writeAll while one of three nodes is partitioned', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a, b], [c])
    const write = (consistency: ReturnType<typeof writeAll>) =>
      cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 3), { consistency }))

    expect(await write(writeMajority({ timeoutMs }))).toMatchObject({ type: 'UpdateSuccess' })
    const before = cluster.clock.now
    expect(await write(writeAll({ timeoutMs }))).toEqual({
      type: 'UpdateTimeout',
      key: Prices,
      reason: 'Timeout',
    })
    expect(cluster.clock.now - before).toBeCloseTo(timeoutMs, 0)
  })

  it('wins over an unseen write from a node whose clock is ahead only if the update uses the readFirst option', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    const consistency = writeMajority({ timeoutMs })
    const readFirst = readMajority({ timeoutMs })
    a.jumpWall(5_000)
    for (const name of ['apple', 'pear']) {
      cluster.network.partition([c], [a, b])
      const putting = dataOf(a).update(Prices, (map) => map.put(name, 3), { consistency })
      expect((await cluster.run(putting)).type).toBe('UpdateSuccess')
      a.crash()
      cluster.network.heal()
      const removing = dataOf(c).update(Prices, (map) => map.remove(name), {
        consistency,
        ...(name === 'pear' && { readFirst }),
      })
      expect((await cluster.run(removing)).type).toBe('UpdateSuccess')
      await a.start()
      await cluster.form()
      await cluster.clock.advance('5s')
    }

    expect([a, b, c].map((node) => dataOf(node).read(Prices)?.toJSON())).toEqual(
      [a, b, c].map(() => ({ apple: 3 })),
    )
  })

  it('writes nothing, and rejects with READ_FAILED, when its readFirst read times out', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a], [b, c])
    const update = dataOf(a).update(Prices, (map) => map.put('apple', 3), {
      readFirst: readMajority({ timeoutMs }),
    })

    await expect(cluster.run(update)).rejects.toMatchObject({ code: 'READ_FAILED' })
    cluster.network.heal()
    await cluster.clock.advance('5s')
    for (const node of [a, b, c]) expect(dataOf(node).read(Prices)).toBeUndefined()
  })

  it('is not rolled back after a timeout, and replicates once the partition heals', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a], [b, c])
    const update = dataOf(a).update(Prices, (map) => map.put('apple', 3), {
      consistency: writeMajority({ timeoutMs }),
    })
    expect(await cluster.run(update)).toMatchObject({ type: 'UpdateTimeout', reason: 'Timeout' })
    expect(dataOf(a).read(Prices)?.get('apple')).toBe(3)
    cluster.network.heal()
    await cluster.clock.until(() => dataOf(c).read(Prices)?.get('apple') === 3, '10s')

    expect(dataOf(b).read(Prices)?.get('apple')).toBe(3)
  })

  it('fails at once with NotEnoughReplicas when writeTo asks for more nodes than exist, but still replicates', async () => {
    await using cluster = await replicatedCluster()
    const [a, , c] = cluster.nodes
    const before = cluster.clock.now
    const update = dataOf(a).update(Prices, (map) => map.put('apple', 3), {
      consistency: writeTo(4, { timeoutMs }),
    })

    expect(await cluster.run(update)).toMatchObject({
      type: 'UpdateTimeout',
      reason: 'NotEnoughReplicas',
    })
    expect(cluster.clock.now - before).toBeLessThan(1)
    await cluster.clock.advance('50ms')
    expect(dataOf(c).read(Prices)?.get('apple')).toBe(3)
  })

  it('counts unreachable members in the size of a majority, so writeMajority times out on the minority side', async () => {
    await using cluster = await replicatedCluster({
      nodes: 5,
      settings: { stableAfterMs: 3_600_000 },
    })
    const [a, b, c, d, e] = cluster.nodes
    cluster.network.partition([a, b], [c, d, e])
    await cluster.clock.until(() => a.cluster.state.unreachable.length === 3, '60s')
    const write = (node: typeof a) =>
      cluster.run(
        dataOf(node).update(Prices, (map) => map.put('apple', 3), {
          consistency: writeMajority({ timeoutMs }),
        }),
      )

    expect(await write(a)).toMatchObject({ type: 'UpdateTimeout' })
    expect(await write(c)).toMatchObject({ type: 'UpdateSuccess' })
  })
})

describe('the modify function of an update', () => {
  it('may change nothing, in which case the update succeeds, creates no key and sends nothing', async () => {
    await using cluster = await replicatedCluster()
    const [a] = cluster.nodes
    const update = dataOf(a).update(Prices, () => undefined, {
      consistency: writeMajority({ timeoutMs }),
    })

    expect(await cluster.run(update)).toMatchObject({ type: 'UpdateSuccess' })
    expect(dataOf(a).metrics).toMatchObject({ keys: 0, deltasSent: 0 })
  })

  it('makes the update reject with its error if it throws, and the changes it made before are still replicated', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const cause = new Error('no price')
    const update = dataOf(a).update(Prices, (map) => {
      map.put('apple', 3)
      throw cause
    })

    await expect(update).rejects.toBe(cause)
    expect(dataOf(a).metrics.refused.get('FunctionFailed')).toBe(1)
    await cluster.clock.advance('50ms')
    expect(dataOf(b).read(Prices)?.get('apple')).toBe(3)
  })

  it('makes the update reject with ASYNC_UPDATE if it is async, and its synchronous changes are still replicated', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const update = dataOf(a).update(Prices, async (map) => {
      map.put('apple', 3)
      await Promise.resolve()
    })

    await expect(update).rejects.toMatchObject({ code: 'ASYNC_UPDATE' })
    await cluster.clock.advance('50ms')
    expect(dataOf(b).read(Prices)?.get('apple')).toBe(3)
  })
})

describe('a replicated key', () => {
  it('throws KEY_HAS_OTHER_TYPE, and counts the error, when read, subscribe, update, get or delete uses the wrong CRDT type', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    const wrong = GCounterKey.create('prices')
    const refused = { code: 'KEY_HAS_OTHER_TYPE' }
    await cluster.run(data.update(Prices, (map) => map.put('apple', 3)))

    expect(() => data.read(wrong)).toThrow(expect.objectContaining(refused))
    expect(() => data.subscribe(wrong, () => {})).toThrow(expect.objectContaining(refused))
    await expect(data.update(wrong, (counter) => counter.increment())).rejects.toMatchObject(
      refused,
    )
    await expect(data.get(wrong)).rejects.toMatchObject(refused)
    await expect(data.delete(wrong)).rejects.toMatchObject(refused)
    expect(data.metrics.refused.get('OtherType')).toBe(5)
    expect(data.read(Prices)?.toJSON()).toEqual({ apple: 3 })
  })

  it('keeps separate values on two nodes that use different CRDT types for its name, while other keys still replicate', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a, c], [b])
    const wrong = GCounterKey.create('prices')
    void dataOf(a).update(Prices, (map) => map.put('apple', 3))
    void dataOf(b).update(wrong, (counter) => counter.increment())
    await cluster.clock.advance('1s')
    cluster.network.heal()
    await cluster.clock.advance('5s')
    const Stock = LWWMapKey.create<string, number>('stock')
    const update = dataOf(a).update(Stock, (map) => map.put('apple', 100), {
      consistency: writeAll({ timeoutMs }),
    })

    expect(await cluster.run(update)).toMatchObject({ type: 'UpdateSuccess' })
    expect(dataOf(a).read(Prices)?.get('apple')).toBe(3)
    expect(dataOf(b).read(wrong)?.value).toBe(1)
    expect(dataOf(b).metrics.refused.get('OtherType')).toBeGreaterThan(0)
    const write = dataOf(a).update(Prices, (map) => map.put('pear', 4), {
      consistency: writeAll({ timeoutMs }),
    })
    expect(await cluster.run(write)).toMatchObject({
      type: 'UpdateTimeout',
      reason: 'NotEnoughReplicas',
    })
  })

  it('throws INVALID_KEY for an empty name or a name longer than 1,000 characters', () => {
    const invalid = expect.objectContaining({ code: 'INVALID_KEY' })

    expect(() => GCounterKey.create('')).toThrow(invalid)
    expect(() => GCounterKey.create('x'.repeat(1_001))).toThrow(invalid)
  })
})

it('DistributedData.update rejects a misspelled `consistency` option with a suggestion, and writes nothing', async () => {
  await using cluster = await replicatedCluster()
  const data = dataOf(cluster.nodes[0])
  const options = { consistancy: writeAll({ timeoutMs }) } as object

  const write = data.update(Prices, (map) => map.put('apple', 3), options)
  await expect(write).rejects.toThrow('did you mean consistency?')
  expect(data.read(Prices)).toBeUndefined()
})
