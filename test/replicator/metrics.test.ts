import { encodeState } from '@troupe/crdt'
import { GCounterKey, LWWMapKey } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Prices = LWWMapKey.create<string, number>('prices')

it('metrics report the number of keys, entries and bytes, and how long a partitioned peer has been behind', async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  const data = dataOf(a)
  void data.update(Prices, (map) => {
    for (let i = 0; i < 5_000; i++) map.put(`key-${1_000 + i}`, i)
  })
  await cluster.clock.advance('1s')
  const { keys, entries, bytes, peers } = data.metrics
  expect([keys, entries]).toEqual([1, 5_000])
  const exact = encodeState(data.read(Prices) as never).length
  expect(Math.abs(bytes - exact) / exact).toBeLessThan(0.1)
  expect(peers.map(({ keysBehind, oldestMs }) => [keysBehind, oldestMs])).toEqual([
    [0, 0],
    [0, 0],
  ])
  expect(Math.max(...peers.map(({ acknowledgedInMs }) => acknowledgedInMs))).toBeLessThan(50)

  cluster.network.partition([a, b], [c])
  for (let i = 0; i < 30; i++) {
    void data.update(Prices, (map) => map.put('apple', i))
    await cluster.clock.advance('100ms')
  }
  const behind = data.metrics.peers.filter(({ keysBehind }) => keysBehind > 0)

  expect(behind).toEqual([expect.objectContaining({ address: c.address, keysBehind: 1 })])
  expect(behind[0]?.oldestMs).toBeGreaterThan(2_900)
  expect(behind[0]?.oldestMs).toBeLessThan(3_100)
})

it('metrics report no lag in an idle cluster, even after a node has restarted and another has left', async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  const lags = async () => {
    await cluster.clock.advance('30s')
    return [a, b].flatMap((node) => dataOf(node).metrics.peers.map(({ oldestMs }) => oldestMs))
  }
  expect(await lags()).toEqual([0, 0, 0, 0])

  void dataOf(a).update(Prices, (map) => map.put('apple', 1))
  void dataOf(a).update(GCounterKey.create('empty'), () => {})
  expect(await lags()).toEqual([0, 0, 0, 0])

  await b.restart()
  expect(await lags()).toEqual([0, 0, 0, 0])
  expect(dataOf(b).read(Prices)?.get('apple')).toBe(1)

  void dataOf(a).update(Prices, (map) => map.put('apple', 2))
  c.cluster.leave()
  expect(await lags()).toEqual([0, 0])
})

it('the convergenceMs metric is low in a healthy cluster, grows during a partition, and drops after it heals', async () => {
  await using cluster = await replicatedCluster({ replicator: { probeIntervalMs: 1_000 } })
  const [a, b, c] = cluster.nodes
  await cluster.clock.advance('5s')
  const { convergenceMs = Infinity } = dataOf(a).metrics
  expect(convergenceMs).toBeGreaterThan(0)
  expect(convergenceMs).toBeLessThan(50)
  cluster.network.partition([a, b], [c])
  await cluster.clock.advance('10s')

  expect(dataOf(a).metrics.convergenceMs).toBeGreaterThan(8_000)
  cluster.network.heal()
  await cluster.clock.until(() => (dataOf(a).metrics.convergenceMs ?? Infinity) < 50, '30s')
})

it('the convergenceMs metric stops growing soon after a partition heals, even with a probe interval of 60 s', async () => {
  await using cluster = await replicatedCluster({
    replicator: { probeIntervalMs: 60_000 },
    arbiter: false,
  })
  const [a, b, c] = cluster.nodes
  await cluster.clock.advance('50s')
  cluster.network.partition([a, b], [c])
  await cluster.clock.advance('15s')
  cluster.network.heal()
  await cluster.clock.advance('20s')

  expect(dataOf(a).metrics.convergenceMs).toBeGreaterThan(5_000)
  expect(dataOf(a).metrics.convergenceMs).toBeLessThan(20_000)
})

it('the convergenceMs metric is measured even when the node is at its keysMax limit', async () => {
  await using cluster = await replicatedCluster({
    replicator: { keysMax: 1, probeIntervalMs: 30_000 },
  })
  const [a] = cluster.nodes
  await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 1)))
  expect(dataOf(a).metrics.convergenceMs).toBeUndefined()
  await cluster.clock.advance('40s')

  expect(dataOf(a).metrics.convergenceMs).toBeLessThan(50)
})

it('a node at its keysMax limit refuses to create more keys with TOO_MANY_KEYS, but still accepts keys from other nodes', async () => {
  await using cluster = await replicatedCluster({
    replicator: ({ name }) => ({ keysMax: name.startsWith('a') ? 2 : 100 }),
  })
  const [a, b] = cluster.nodes.map(dataOf)
  const count = (data = a, name = '') =>
    cluster.run(
      (data as NonNullable<typeof a>).update(GCounterKey.create(name), (views) =>
        views.increment(),
      ),
    )
  await count(a, 'one')
  await count(a, 'two')
  await expect(count(a, 'three')).rejects.toMatchObject({ code: 'TOO_MANY_KEYS' })
  await count(b, 'four')
  await cluster.clock.advance('50ms')

  expect([...(a?.keys() ?? [])].toSorted()).toEqual(['four', 'one', 'two'])
  expect(await count(a, 'one')).toMatchObject({ type: 'UpdateSuccess' })
  expect(a?.metrics.refused.get('TooManyKeys')).toBe(1)
})
