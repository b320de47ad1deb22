import {
  type Crdt,
  encodeState,
  GCounter,
  HybridClock,
  mergeState,
  type PNCounterMap,
} from '@troupe/crdt'
import { BoundedCounterKey, GCounterKey, PNCounterMapKey } from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const Views = GCounterKey.create('views')
const Stock = BoundedCounterKey.create('stock')
const Likes = PNCounterMapKey.create<string>('likes')

it(
  "pruning removes departed members from a counter's state without ever changing the counter's value",
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({ replicator: { pruneAfterMs: 60_000 } })
    const [a, b, c] = cluster.nodes
    const count = (node: SimulatedNode, by: number) =>
      cluster.run(dataOf(node).update(Views, (counter) => counter.increment(by)))
    const bytes = (node: SimulatedNode) => encodeState(dataOf(node).read(Views) as GCounter).length
    await count(a, 1)
    await count(b, 10)
    await count(c, 100)
    await cluster.clock.advance('1s')
    const before = bytes(a)
    const seen = new Set<number>()
    dataOf(a).subscribe(Views, ({ value }) => seen.add(value.value))
    for (let i = 0; i < 4; i++) {
      await c.restart()
      await cluster.clock.until(() => dataOf(c).isComplete)
      await count(c, 1_000)
      await cluster.clock.advance('50ms')
    }
    await cluster.clock.advance('1s')
    expect(bytes(a)).toBeGreaterThan(1.2 * before)
    await cluster.clock.advance('5m')

    for (const node of cluster.nodes) {
      expect(dataOf(node).read(Views)?.value).toBe(4_111)
      expect(bytes(node)).toBeLessThan(1.2 * before)
    }
    expect([...seen]).toEqual([111, 1_111, 2_111, 3_111, 4_111])
    expect(areEqual(cluster)).toBe(true)
  },
)

it(
  'pruning removes departed members from a PNCounterMap without ever changing its counts',
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({ replicator: { pruneAfterMs: 60_000 } })
    const [a, , c] = cluster.nodes
    const seen = new Set<number | undefined>()
    dataOf(a).subscribe(Likes, ({ value }) => seen.add(value.get('ada')))
    const sizes: number[] = []
    for (let i = 0; i < 3; i++) {
      for (const node of [a, c]) {
        await cluster.run(dataOf(node).update(Likes, (likes) => likes.increment('ada', 100)))
        await cluster.clock.advance('50ms')
      }
      await c.restart()
      await cluster.clock.until(() => dataOf(c).isComplete)
      await cluster.clock.advance('5m')
      sizes.push(encodeState(dataOf(a).read(Likes) as PNCounterMap<string>).length)
    }

    expect([...seen]).toEqual([100, 200, 300, 400, 500, 600])
    expect(dataOf(c).read(Likes)?.toJSON()).toEqual({ ada: 600 })
    expect(sizes[2]).toBeLessThan((sizes[0] ?? 0) + 10)
    expect(areEqual(cluster)).toBe(true)
  },
)

it(
  "a non-member client's replica id stays in a counter until retire() is called, and is then pruned without changing the value",
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({ replicator: { pruneAfterMs: 60_000 } })
    const [a, b] = cluster.nodes
    const client = GCounter.create(new HybridClock('client-7', { wallMs: () => 1 }))
    client.increment(5)
    const state = encodeState(client)
    await cluster.run(dataOf(a).update(Views, (counter) => mergeState(counter, state)))
    await cluster.run(dataOf(b).update(Views, (counter) => counter.increment(10)))
    const names = (node: SimulatedNode) =>
      new TextDecoder().decode(encodeState(dataOf(node).read(Views) as GCounter))
    await cluster.clock.advance('10m')
    expect(names(b)).toContain('client-7')
    dataOf(a).retire('client-7')
    await cluster.clock.advance('5m')

    for (const node of cluster.nodes) {
      expect(dataOf(node).read(Views)?.value).toBe(15)
      expect(names(node)).not.toContain('client-7')
    }
  },
)

it("a durable counter's encoded state does not grow with every restart of the whole cluster", async () => {
  await using cluster = await replicatedCluster({
    nodes: 2,
    replicator: ({ disk }) => ({
      pruneAfterMs: 30_000,
      tombstoneMs: 90_000,
      durable: { keys: ['views'], store: new MemoryStore(disk) },
    }),
  })
  const sizes: number[] = []
  for (let i = 1; i <= 3; i++) {
    for (const node of cluster.nodes) {
      await cluster.run(dataOf(node).update(Views, (counter) => counter.increment(100)))
    }
    await cluster.clock.advance('4m')
    expect(dataOf(cluster.nodes[0]).read(Views)?.value).toBe(i * 200)
    sizes.push(encodeState(dataOf(cluster.nodes[0]).read(Views) as GCounter).length)
    for (const node of cluster.nodes) node.crash()
    await Promise.all(cluster.nodes.map((node) => node.start()))
    await cluster.clock.until(() => cluster.nodes.every((node) => dataOf(node).isComplete))
  }

  // Numbers grow, names do not.
  expect(sizes[2]).toBeLessThan((sizes[0] ?? 0) + 10)
})

it(
  'the counts of a pruned member are not counted twice when a node returns with a store from before the pruning',
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({
      nodes: 5,
      replicator: ({ disk }) => ({
        pruneAfterMs: 30_000,
        durable: { keys: ['views', 'likes'], store: new MemoryStore(disk) },
      }),
    })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(a).update(Views, (counter) => counter.increment(1)))
    await cluster.run(dataOf(c).update(Views, (counter) => counter.increment(100)))
    await cluster.run(dataOf(c).update(Likes, (likes) => likes.increment('ada', 100)))
    await cluster.clock.advance('1s')
    b.crash()
    c.crash()
    await cluster.clock.advance('10m')
    await b.start()
    await cluster.clock.until(() => dataOf(b).isComplete)
    await cluster.clock.advance('10s')

    expect([a, b].map((node) => dataOf(node).read(Views)?.value)).toEqual([101, 101])
    expect([a, b].map((node) => dataOf(node).read(Likes)?.get('ada'))).toEqual([100, 100])
  },
)

it.each(['many keys', 'one map'])(
  'the leader takes over the counts in %s a few thousand at a time, keeps each exact, and delays no rights',
  { tags: 'long' },
  async (shape) => {
    const ids = Array.from({ length: 12_000 }, (_, i) => `post-${i}`)
    await using cluster = await replicatedCluster({ replicator: { pruneAfterMs: 30_000 } })
    const [a, b, c] = cluster.nodes
    const isMap = shape === 'one map'
    for (const id of ids)
      void (isMap
        ? dataOf(c).update(Likes, (likes) => likes.increment(id, 3))
        : dataOf(c).update(GCounterKey.create(id), (views) => views.increment(3)))
    void dataOf(c).update(Stock, (stock) => stock.increment(7))
    await cluster.clock.advance('5s')
    const { uid } = c.cluster.self
    c.crash()
    const counters = (): Crdt[] =>
      isMap
        ? [dataOf(a).read(Likes) as PNCounterMap<string>]
        : ids.map((id) => dataOf(a).read(GCounterKey.create(id)) as GCounter)
    const changes = () => counters().reduce((sum, counter) => sum + counter.changes, 0)
    const batches: number[] = []
    for (
      let seconds = 0;
      seconds < 300 && counters().at(-1)!.activeReplicas!().includes(uid);
      seconds += 5
    ) {
      const before = changes()
      await cluster.clock.advance('5s')
      if (changes() > before) batches.push(changes() - before)
      expect(dataOf(a).read(Stock)?.rights).toBe(batches.length > 0 ? 7 : 0)
    }

    expect(counters().filter((each) => each.activeReplicas!().includes(uid))).toEqual([])
    expect(batches.length).toBeGreaterThan(1)
    expect(Math.max(...batches)).toBeLessThan(16_000)
    const countOn = (id: string) =>
      isMap ? dataOf(b).read(Likes)?.get(id) : dataOf(b).read(GCounterKey.create(id))?.value
    expect(new Set(ids.map(countOn))).toEqual(new Set([3]))
  },
)
