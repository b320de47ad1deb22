import {
  BoundedCounterKey,
  decrementOnDemand,
  grantOnDemand,
  writeMajority,
} from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Seats = BoundedCounterKey.create('seats')

describe('a counter that never goes below 0, on several nodes', () => {
  it('moves rights to the node that needs them, and sells each seat once', async () => {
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

  it('says no at once when there is not as much, and in time when nobody answers', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    void dataOf(a).update(Seats, (seats) => seats.increment(1))
    await cluster.clock.advance('100ms')

    expect(await decrementOnDemand(dataOf(b), Seats, 2, { timeoutMs: 1_000 })).toBe(false)
    const unanswered = decrementOnDemand(dataOf(b), Seats, 1, { timeoutMs: 1_000 })
    await cluster.clock.advance('2s')

    expect(await unanswered).toBe(false)
    await expect(decrementOnDemand(dataOf(b), Seats, -1, { timeoutMs: 1_000 })).rejects.toThrow(
      'must be an integer',
    )
  })

  it('sells no seat twice when a seller is gone for good that waited for majorities', async () => {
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
