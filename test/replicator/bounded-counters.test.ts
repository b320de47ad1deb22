import { BoundedCounter, encodeState, HybridClock, mergeState } from '@troupe/crdt'
import { ByteWriter } from '@troupe/crdt/wire'
import {
  BoundedCounterKey,
  decrementOnDemand,
  grantOnDemand,
  writeMajority,
} from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Seats = BoundedCounterKey.create('seats')

describe('a replicated BoundedCounter', () => {
  it('transfers decrement rights on demand, so that only one of two nodes can subtract 6 from a value of 10', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    for (const node of cluster.nodes) grantOnDemand(dataOf(node), Seats)
    void dataOf(a).update(Seats, (seats) => seats.increment(10))
    await cluster.clock.advance('100ms')

    const sold = [b, c].map((node) =>
      decrementOnDemand(dataOf(node), Seats, 6, { timeoutMs: 1_000 }),
    )
    await cluster.clock.advance('2s')

    expect((await Promise.all(sold)).filter(Boolean)).toHaveLength(1)
    expect(cluster.nodes.map((node) => dataOf(node).read(Seats)?.value)).toEqual([4, 4, 4])
  })

  it('decrementOnDemand returns false at once if the value is too low, and after its timeout if no node grants decrement rights', async () => {
    const logs = new CapturedLogs()
    await using cluster = await replicatedCluster({ logger: () => logs.logger })
    const [a, b] = cluster.nodes
    void dataOf(a).update(Seats, (seats) => seats.increment(1))
    await cluster.clock.advance('100ms')

    expect(await decrementOnDemand(dataOf(b), Seats, 2, { timeoutMs: 1_000 })).toBe(false)
    const unanswered = decrementOnDemand(dataOf(b), Seats, 1, { timeoutMs: 1_000 })
    await cluster.clock.advance('2s')

    expect(await unanswered).toBe(false)
    expect(logs.records.filter(({ phrase }) => phrase.includes('run grantOnDemand'))).toMatchObject(
      [{ level: 'warn', fields: { key: 'seats', amount: 1 } }],
    )
    await expect(decrementOnDemand(dataOf(b), Seats, -1, { timeoutMs: 1_000 })).rejects.toThrow(
      'must be an integer',
    )
  })

  it.each([
    [100, 30],
    [20, 20],
  ])(
    'allows 30 concurrent decrements only as far as the value permits (initial value: %i, successful: %i)',
    async (stock, sold) => {
      await using cluster = await replicatedCluster()
      const [a, b] = cluster.nodes
      for (const node of cluster.nodes) grantOnDemand(dataOf(node), Seats)
      await cluster.run(dataOf(a).update(Seats, (counter) => counter.increment(stock)))
      await cluster.clock.advance('1s')

      const sales = Array.from({ length: 30 }, () =>
        decrementOnDemand(dataOf(b), Seats, 1, { timeoutMs: 20 }),
      )
      expect((await cluster.run(Promise.all(sales))).filter(Boolean)).toHaveLength(sold)
      expect(dataOf(b).read(Seats)).toMatchObject({ value: stock - sold, rights: 0 })
    },
  )

  it('decrementOnDemand still succeeds if the node that it asked has transferred its decrement rights to a third node', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = cluster.nodes
    grantOnDemand(dataOf(a), Seats)
    await cluster.run(dataOf(c).update(Seats, (stock) => stock.increment(100)))
    await cluster.clock.advance('1s')

    const sale = decrementOnDemand(dataOf(b), Seats, 5, { timeoutMs: 5_000 })
    void dataOf(c).update(Seats, (stock) => stock.transfer(dataOf(a).self, 100))
    expect(await cluster.run(sale)).toBe(true)
  })

  it(
    'is decremented all the way to 0 by three competing nodes, without any decrementOnDemand call timing out',
    { tags: 'long' },
    async () => {
      for (let seed = 1; seed <= 20; seed++) {
        await using cluster = await replicatedCluster({ nodes: 4, seed })
        for (const node of cluster.nodes) grantOnDemand(dataOf(node), Seats)
        await cluster.run(dataOf(cluster.nodes[0]).update(Seats, (seats) => seats.increment(50)))
        await cluster.clock.advance('1s')
        const startedAt = cluster.clock.now
        const buy = async (node: SimulatedNode): Promise<number> =>
          (await decrementOnDemand(dataOf(node), Seats, 1, { timeoutMs: 10_000 }))
            ? 1 + (await buy(node))
            : 0
        const sold = await cluster.run(
          Promise.all(cluster.nodes.slice(1).flatMap((node) => [buy(node), buy(node)])),
        )

        expect(sold.reduce((sum, each) => sum + each)).toBe(50)
        expect(cluster.clock.now - startedAt).toBeLessThan(10_000)
      }
    },
  )

  it("passes on a crashed node's decrement rights, minus the decrements that the node had confirmed with writeMajority", async () => {
    await using cluster = await replicatedCluster({ replicator: { pruneAfterMs: 30_000 } })
    const [a, , c] = cluster.nodes
    await cluster.run(
      dataOf(a).update(Seats, (seats) => {
        seats.increment(10)
        seats.transfer(dataOf(c).self, 5)
      }),
    )
    await cluster.clock.advance('100ms')
    const consistency = writeMajority({ timeoutMs: 800 })
    const sell = (by: number) =>
      cluster.run(dataOf(c).update(Seats, (seats) => seats.decrement(by), { consistency }))
    expect(await sell(2)).toMatchObject({ type: 'UpdateSuccess' })
    cluster.network.isolate(c, cluster.nodes)
    expect(await sell(3)).toMatchObject({ type: 'UpdateTimeout' })
    c.crash()
    await cluster.clock.until(() => dataOf(a).read(Seats)?.rights === 8, '5m')

    expect(dataOf(a).read(Seats)?.value).toBe(8)
  })
})

describe('decrementOnDemand on a node that is cut off', () => {
  async function cutOffSeller() {
    const cluster = await replicatedCluster({ replicator: { pruneAfterMs: 30_000 } })
    const [a, b, c] = cluster.nodes
    for (const node of cluster.nodes) grantOnDemand(dataOf(node), Seats)
    await dataOf(a).update(Seats, (seats) => seats.increment(10))
    await cluster.clock.advance('100ms')
    cluster.network.partition([a], [b, c])
    return cluster
  }

  it('waits a second for a majority, then returns false and gives the amount back', async () => {
    await using cluster = await cutOffSeller()
    const startedAt = cluster.clock.now
    const sale = decrementOnDemand(dataOf(cluster.nodes[0]), Seats, 4, { timeoutMs: 1 })
    expect(await cluster.run(sale)).toBe(false)
    expect(cluster.clock.now - startedAt).toBeCloseTo(1_000, -1)
    cluster.network.heal()
    await cluster.clock.advance('5s')

    expect(cluster.nodes.map((node) => dataOf(node).read(Seats)?.value)).toEqual([10, 10, 10])
  })

  it('sells nothing that the others sell again after its crash', async () => {
    await using cluster = await cutOffSeller()
    const [a, b, c] = cluster.nodes
    const sell = (node: SimulatedNode) =>
      cluster.run(decrementOnDemand(dataOf(node), Seats, 10, { timeoutMs: 500 }))
    const before = await sell(a)
    a.crash()
    cluster.network.heal()
    await cluster.clock.until(() => [b, c].some((node) => dataOf(node).read(Seats)?.rights), '5m')
    await cluster.clock.advance('100ms')

    expect([before, await sell(b), await sell(c)]).toEqual([false, true, false])
  })

  it('sends the decrement with its refund, so that a peer that missed it gains no stock', async () => {
    await using cluster = await cutOffSeller()
    const data = dataOf(cluster.nodes[0])
    const peer = BoundedCounter.create(new HybridClock('peer', { wallMs: () => 1 }))
    const counter = data.read(Seats) as BoundedCounter
    mergeState(peer, encodeState(counter))
    const sale = decrementOnDemand(data, Seats, 4, { timeoutMs: 500 })
    const decrementedAt = counter.changes
    await cluster.run(sale)
    const writer = new ByteWriter()
    counter.writeChanges(writer, decrementedAt, Infinity)
    mergeState(peer, writer.finish())

    expect([counter.changes > decrementedAt, peer.value]).toEqual([true, 10])
  })
})
