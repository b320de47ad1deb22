import { WaitingBytes } from '@troupe/actor/spi'
import { type CrdtType, GCounter } from '@troupe/crdt'
import {
  type DistributedData,
  GCounterKey,
  keyOf,
  LWWMapKey,
  ORSetKey,
  Replicate,
  type WriteConsistency,
  writeLocal,
  writeMajority,
} from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import { describe, expect, expectTypeOf, it, vi } from 'vitest'
import { WaitingWrites } from '../../packages/replicator/src/quorum/waiting-writes.ts'
import { dataOf, replicatedCluster } from './fixture.ts'
import { three } from './machines.ts'

const Orders = GCounterKey.create('orders')
const untimed = { consistency: writeMajority() }
const NO_EVICTION = { arbiter: false, settings: { stableAfterMs: 3_600_000 } }

/** Follows a call: `state` is `waiting`, the type of its reply, or the code of its error. */
function follow(call: Promise<{ readonly type: string }>): { state: string } {
  const followed = { state: 'waiting' }
  call.then(
    ({ type }) => (followed.state = type),
    (error: { code: string }) => (followed.state = error.code),
  )
  return followed
}
const count = (data: DistributedData) =>
  follow(data.update(Orders, (orders) => orders.increment(), untimed))

describe('a majority write without a timeout', () => {
  it('has no other reply than a success in its type', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    const updated = await cluster.run(data.update(Orders, (orders) => orders.increment(), untimed))
    const deleted = await cluster.run(data.delete(Orders, untimed))

    expectTypeOf(updated.type).toEqualTypeOf<'UpdateSuccess'>()
    expectTypeOf(deleted.type).toEqualTypeOf<'DeleteSuccess' | 'DataDeleted'>()
    expect([updated.type, deleted.type]).toEqual(['UpdateSuccess', 'DeleteSuccess'])
  })

  it('waits through a partition, shows in the metrics, and counts once', async () => {
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a], [b, c])
    const calls = [count(dataOf(a)), count(dataOf(a))]
    await cluster.clock.advance('40s')
    expect(calls).toEqual([{ state: 'waiting' }, { state: 'waiting' }])
    expect(dataOf(a).metrics.waitingWrites).toBe(2)
    cluster.network.heal()
    await cluster.clock.until(() => calls.every(({ state }) => state !== 'waiting'), '10s')

    expect(calls).toEqual([{ state: 'UpdateSuccess' }, { state: 'UpdateSuccess' }])
    expect([b, c].map((node) => dataOf(node).read(Orders)?.value)).toContain(2)
    expect(dataOf(a).metrics.waitingWrites).toBe(0)
  })

  it('is confirmed by the remaining member once two crashed ones are evicted', async () => {
    await using cluster = await replicatedCluster({ arbiter: true })
    const [a, b, c] = cluster.nodes
    for (const node of [b, c]) node.crash()
    const call = count(dataOf(a))
    await cluster.clock.until(() => call.state !== 'waiting', '1m')

    expect([call.state, dataOf(a).replicaCount]).toEqual(['UpdateSuccess', 1])
  })

  it('waits until a durable key is stored', async () => {
    await using cluster = await replicatedCluster({
      replicator: (node) => ({ durable: { keys: ['orders'], store: new MemoryStore(node.disk) } }),
    })
    const [a] = cluster.nodes
    const repairDisk = a.troubleDisk({ type: 'Full' })
    const call = count(dataOf(a))
    await cluster.clock.advance('5s')
    expect(call.state).toBe('waiting')
    repairDisk()
    await cluster.clock.until(() => call.state !== 'waiting', '1m')

    expect([call.state, dataOf(a).read(Orders)?.value]).toEqual(['UpdateSuccess', 1])
  })

  it('rejects with NOT_CONFIRMED once its node is evicted, and so does a later one', async () => {
    await using cluster = await replicatedCluster({ arbiter: true })
    const [a, b, c] = cluster.nodes
    const data = dataOf(c)
    cluster.network.partition([a, b], [c])
    const call = count(data)
    await cluster.clock.until(() => call.state !== 'waiting', '1m')

    expect(call.state).toBe('NOT_CONFIRMED')
    await expect(data.update(Orders, () => {}, untimed)).rejects.toThrow('this node has left')
  })

  it('rejects with NOT_CONFIRMED if the others refuse it', async () => {
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a], [b, c])
    await dataOf(b).update(ORSetKey.create('orders'), (orders) => orders.add(1))
    const call = count(dataOf(a))
    await cluster.clock.advance('5s')
    cluster.network.heal()
    await cluster.clock.until(() => call.state !== 'waiting', '1m')

    expect(call.state).toBe('NOT_CONFIRMED')
  })

  it('is not confirmed by peers that have refused it between two rounds, and so have no backlog', () => {
    const { nodes, a, b } = three()
    nodes.loses = (from, to) => from === a || to === a
    b.update(GCounterKey.create('prices'), (counter) => counter.increment())
    nodes.deliver()
    const results = a.put('apple', 1, writeMajority())
    for (let attempt = 0; attempt < 5; attempt++) nodes.advance(200)
    const { dissemination } = a.replicator.parts
    nodes.loses = (from, _to, { type }) => from !== a && type !== 'Refused'
    dissemination.requeueOverdue(Infinity)
    a.flush()
    nodes.deliver()
    expect([results, dissemination.isAllAcknowledged]).toEqual([[], true])
    nodes.advance(250)

    expect(results).toEqual([{ type: 'Shortfall', reason: 'NotEnoughReplicas' }])
  })

  it('confirms an earlier local deletion before it replies DataDeleted', async () => {
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    cluster.network.partition([a], [b, c])
    await dataOf(a).delete(Orders)
    const call = follow(dataOf(a).delete(Orders, untimed))
    await cluster.clock.advance('5s')
    expect(call.state).toBe('waiting')
    cluster.network.heal()
    await cluster.clock.until(() => call.state !== 'waiting', '1m')

    expect(call.state).toBe('DataDeleted')
  })

  it('works through the replicator actor, with a level that has passed through JSON', async () => {
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    const level = JSON.parse(JSON.stringify(writeMajority())) as WriteConsistency
    const probe = a.createProbe<{ readonly type: string }>()
    cluster.network.partition([a], [b, c])
    dataOf(a).replicator.tell(Replicate.update(Orders, (all) => all.increment(), level, probe.ref))
    await cluster.clock.advance('2s')
    cluster.network.heal()

    expect(await probe.receiveMessages(1)).toMatchObject([{ type: 'UpdateSuccess' }])
  })

  it('is refused, counted and not applied while too many wait, unlike a write at another level', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const [a] = cluster.nodes
    const data = dataOf(a)
    const probe = a.createProbe<{ readonly type: string }>()
    using _full = vi.spyOn(WaitingWrites.prototype, 'isFull', 'get').mockReturnValue(true)
    const calls = [count(data), follow(data.delete(Orders, untimed))]
    data.replicator.tell(Replicate.delete(Orders, writeMajority(), probe.ref))
    await data.update(Orders, (orders) => orders.increment(10), { consistency: writeLocal })

    expect(await probe.receiveMessages(1)).toMatchObject([{ reason: 'TooManyWaiting' }])
    expect(calls).toEqual([{ state: 'TOO_MANY_WAITING' }, { state: 'TOO_MANY_WAITING' }])
    expect([data.read(Orders)?.value, data.metrics.refused.get('TooManyWaiting')]).toEqual([10, 3])
  })
})

describe('majority writes that wait for a majority', () => {
  /** Starts 1,000 writes in each of three bursts, on a node whose heap of 8 MB is nearly full. Returns their states. */
  async function writeOnShortHeap(isCutOff: boolean): Promise<string[]> {
    const { extension } = WaitingBytes
    using heap = vi.spyOn(extension, 'create')
    heap.mockImplementation(() => new WaitingBytes(8_000_000, () => 7_000_000))
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    if (isCutOff) cluster.network.partition([a], [b, c])
    const calls: { state: string }[] = []
    for (let burst = 0; burst < 3; burst++) {
      for (let i = 0; i < 1_000; i++) calls.push(count(dataOf(a)))
      await cluster.clock.advance('1500ms')
    }
    cluster.network.heal()
    await cluster.clock.until(() => dataOf(a).metrics.waitingWrites === 0, '1m')
    calls.push(count(dataOf(a)))
    await cluster.clock.advance('1s')
    const states = calls.map(({ state }) => state)
    expect(dataOf(b).read(Orders)?.value).toBe(states.filter((s) => s === 'UpdateSuccess').length)
    return states
  }

  it('make later ones fail with TOO_MANY_WAITING while the heap is short, until the partition heals', async () => {
    const states = await writeOnShortHeap(true)

    expect([states[0], states.at(-2), states.at(-1)]).toEqual([
      'UpdateSuccess',
      'TOO_MANY_WAITING',
      'UpdateSuccess',
    ])
  })

  it('are all confirmed on a short heap if no round fails', async () => {
    expect(new Set(await writeOnShortHeap(false))).toEqual(new Set(['UpdateSuccess']))
  })

  it('send each change of a burst to a silent peer about once', async () => {
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b, c] = cluster.nodes
    const Names = LWWMapKey.create<string, string>('names')
    let written = 0
    async function bytesOfBurst(): Promise<number> {
      const before = dataOf(a).metrics.bytesSent
      for (let i = 0; i < 200; i++)
        follow(
          dataOf(a).update(
            Names,
            (names) => names.put(`name-${written++}`, 'x'.repeat(500)),
            untimed,
          ),
        )
      await cluster.clock.advance('1s')
      return dataOf(a).metrics.bytesSent - before
    }
    const healthy = await bytesOfBurst()
    cluster.network.partition([a, b], [c])
    const silent: number[] = []
    for (let second = 0; second < 8; second++) silent.push(await bytesOfBurst())

    // The silent peer's growing backlog is also sent again.
    expect(Math.max(...silent)).toBeLessThan(3 * healthy)
  })
})

describe('a majority write to a key that cannot be encoded', () => {
  it('is not confirmed, even if it changes nothing, until the key can be encoded again', async () => {
    let isBroken = true
    const type: CrdtType<GCounter> = {
      typeName: GCounter.typeName,
      create(replica) {
        const counter = GCounter.create(replica)
        const writeChanges = counter.writeChanges.bind(counter)
        counter.writeChanges = (...args) => {
          if (isBroken) throw new Error('cannot')
          return writeChanges(...args)
        }
        return counter
      },
    }
    const Fragile = keyOf<GCounter, GCounter>('fragile', type)
    await using cluster = await replicatedCluster(NO_EVICTION)
    const [a, b] = cluster.nodes
    const timed = { consistency: writeMajority({ timeoutMs: 1_000 }) }
    const calls = [follow(dataOf(a).update(Fragile, (counter) => counter.increment(), timed))]
    for (const options of [timed, untimed]) {
      await cluster.clock.advance('2s')
      calls.push(follow(dataOf(a).update(Fragile, () => {}, options)))
    }
    await cluster.clock.advance('5s')
    expect(calls.map(({ state }) => state)).toEqual(['UpdateTimeout', 'UpdateTimeout', 'waiting'])
    isBroken = false
    await cluster.clock.until(() => calls[2]?.state === 'UpdateSuccess', '1m')

    expect(dataOf(b).read(Fragile)?.value).toBe(1)
  })
})
