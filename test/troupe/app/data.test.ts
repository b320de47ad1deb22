import { defineApp, entity } from 'troupe'
import { memoryStore, type Write } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { all } from './conformance/backend.ts'
import { range, sleep, watchedStore } from './watched-store.ts'

const shop = entity('shop', {
  state: { calls: 0 },
  collections: { items: '' },
  streams: { sales: '' },
  methods: {
    fill(self, from: number, count: number, length = 1) {
      for (let i = from; i < from + count; i++) {
        self.collection('items').set(`k${i}`, 'x'.repeat(length))
        self.append('sales', `secret ${i}`)
      }
    },
    async sell(self, key: string) {
      const items = self.collection('items')
      items.set(key, `${await items.get(key)}y`)
      const seq = self.append('sales', key)
      return seq
    },
    keepLast: (self, count: number) => self.trim('sales', self.append('sales', '') - count),
    async forgiving(self) {
      self.state.calls++
      const value = self.collection('items').get('k0')
      return [await value.catch(() => 'missing'), self.state.calls]
    },
    async gather(self, count: number) {
      const values = await Promise.all(
        range(count).map((i) => self.collection('items').get(`k${i}`)),
      )
      return values.join('')
    },
    careless: (self) => void self.collection('items').get('k0'),
    count: (self) => ++self.state.calls,
    size: async (self) => (await all(self.collection('items').entries())).length,
    remove: (self) => self.delete(),
  },
})
let node: RunningNode
const app = defineApp({
  name: 'shops',
  entities: { shop },
  setup: (each) => void (node = each as unknown as RunningNode),
})
const NOTHING_LEFT = { revision: 0, format: undefined, others: 0, text: '' }

async function filled(count: number, before?: (write: Write) => unknown) {
  const watched = watchedStore(before)
  const t = await testApp(app, { store: watched.store, nodes: 1 })
  for (let i = 0; i < count; i += 5_000) await t.client.shop('s').fill(i, Math.min(count, 5_000))
  const data = { from: 'd/', to: 'd0', limit: 1e6, bytesMax: Infinity }
  const rows = async () => (await watched.inner.rows!.range('shop|s', data)).length
  return Object.assign(t, { watched, rows })
}

it('a call on a newly loaded entity reads and writes about as many bytes whether its collection has 10 or 5,000 entries', async () => {
  const cost = async (count: number) => {
    await using t = await filled(count)
    await t.restart()
    const { counts } = t.watched
    Object.assign(counts, { bytesRead: 0, bytesWritten: 0, writes: 0 })
    expect(await t.client.shop('s').sell('k5')).toBe(count + 1)
    expect(counts.writes).toBe(1)
    return counts.bytesRead + counts.bytesWritten
  }
  expect((await cost(5_000)) / (await cost(10))).toBeLessThan(1.1)
})

it('an entity caches a collection entry after the first read, and drops the cache when the entity is deleted', async () => {
  await using t = await filled(1)
  await t.restart()
  expect(await t.client.shop('s').forgiving()).toEqual(['x', 1])
  const get = vi.spyOn(t.watched.inner.rows!, 'get')
  await t.client.shop('s').sell('k0')
  expect([await t.client.shop('s').forgiving(), get.mock.calls]).toEqual([['xy', 2], []])
  await t.client.shop('s').remove()
  await t.client.shop('s').fill(1, 1)
  expect(await t.client.shop('s').forgiving()).toEqual([undefined, 1])
})

describe('the leftover rows of a deleted entity or trimmed stream', () => {
  it('are erased after a deletion in writes of at most 1,000 rows, until nothing of the entity is left', async () => {
    const sizes: number[] = []
    await using t = await filled(3_000, ({ rows = [] }) => sizes.push(rows.length))
    sizes.length = 0
    await t.client.shop('s').remove()
    await t.clock.advance('5s')
    expect([await t.rows(), sizes[0], Math.max(...sizes)]).toEqual([0, 0, 1_000])
    await t.clock.advance('5m')
    expect(await t.watched.contentOf('shop|s')).toEqual(NOTHING_LEFT)
  })

  it(
    'are erased after a restart without a call to the entity, and the rows of the recreated entity remain',
    { tags: 'long' },
    async () => {
      let delayMs = 0
      await using t = await filled(5_000, () => sleep(delayMs))
      delayMs = 100
      await t.client.shop('s').remove()
      await t.client.shop('s').fill(0, 3)
      await t.restart()
      expect(await t.rows()).toBeGreaterThan(1_000)
      await t.clock.advance('30s')
      expect([await t.rows(), await t.client.shop('s').size()]).toEqual([6, 3])
    },
  )

  it('are erased in the same write as the trim if there are few rows, and in the background if there are many', async () => {
    await using t = await filled(2_500)
    await t.client.shop('s').keepLast(10)
    await t.clock.advance('1s')
    expect(await t.rows()).toBe(2_510)
    const { writes } = t.watched.counts
    await t.client.shop('s').keepLast(10)
    await t.clock.advance('1s')
    expect([await t.rows(), t.watched.counts.writes - writes]).toEqual([2_510, 1])
  })
})

describe('purging an entity', () => {
  const purge = () => node.repair({ action: 'Purge', type: 'shop', id: 's', generation: 0 })

  it(
    'erases 20,000 rows in several writes, and leaves nothing in the store',
    { tags: 'long' },
    async () => {
      await using t = await filled(10_000)
      const { writes } = t.watched.counts
      expect(await t.run(purge())).toEqual({ isApplied: true })
      expect(t.watched.counts.writes - writes).toBeGreaterThan(4)
      expect(await t.watched.contentOf('shop|s')).toEqual(NOTHING_LEFT)
    },
  )

  it(
    'hides the remaining rows and finishes erasing them if the node restarts during the purge',
    { tags: 'long' },
    async () => {
      let isPurging = false
      await using t = await filled(10_000, () => sleep(isPurging ? 1_000 : 0))
      isPurging = true
      void purge().catch(() => {})
      await t.clock.advance(1_500)
      await t.restart()
      isPurging = false
      expect(await t.rows()).toBeGreaterThan(0)
      expect(await all(t.client.shop.stream('s', 'sales'))).toEqual([])
      await t.clock.advance('1m')
      expect(await t.watched.contentOf('shop|s')).toEqual(NOTHING_LEFT)
    },
  )
})

it(
  'an entity delays further calls while 8 MiB of its collection and stream rows are waiting to be written',
  { tags: 'long' },
  async () => {
    const sizes: number[] = []
    await using t = await filled(0, ({ rows = [] }) => (sizes.push(rows.length), sleep(50)))
    await Promise.all(range(40).map((i) => t.client.shop('s').fill(i, 1, 1_000_000)))
    expect([await t.rows(), Math.max(...sizes)]).toEqual([80, 18])
  },
)

it('a call is retried when a collection read fails in the store, even if the method catches the error', async () => {
  const { store, inner } = watchedStore()
  await using t = await testApp(app, { store, nodes: 1 })
  await t.client.shop('s').fill(0, 1)
  await t.restart()
  vi.spyOn(inner.rows!, 'get').mockRejectedValueOnce(new Error('away'))
  expect(await t.client.shop('s').forgiving()).toEqual(['x', 1])
  await t.restart()
  await t.client.shop('s').careless()
  await t.clock.advance('1s')
})

it("an app fails to start on a store without row support, and the error names the app's collections and streams", async () => {
  const store = { ...watchedStore().store, rows: undefined } as never
  await expect(testApp(app, { store, nodes: 1 })).rejects.toMatchObject({
    code: 'START_FAILED',
    message: expect.stringContaining('shop declares collections.items, streams.sales'),
  })
})

it('inspect shows the first 20 entries of each collection and the last 20 entries of each stream', async () => {
  await using t = await filled(30)
  await t.client.shop('s').fill(0, 1, 1_000)
  await t.client.shop('s').keepLast(25)
  const { collections: [items] = [], streams: [sales] = [] } = await t.inspect('shop', 's')
  expect(items).toMatchObject({ name: 'items', hasMore: true, rows: { length: 20 } })
  expect(items!.rows.slice(0, 2)).toEqual([
    { key: 'k0', json: `"${'x'.repeat(199)}…` },
    { key: 'k1', json: '"x"' },
  ])
  expect(sales).toMatchObject({ name: 'sales', trimmed: 7, last: 32, entries: { length: 20 } })
  expect(sales!.entries.at(-2)).toEqual({ seq: 31, at: expect.any(Number), json: '"secret 0"' })
  expect(await t.inspect('shop', 'absent')).toMatchObject({
    collections: [{ rows: [], hasMore: false }],
    streams: [{ last: 0, entries: [] }],
  })
})

it(
  'a method has at most 64 collection reads in flight to the store at once',
  { tags: 'long' },
  async () => {
    const { store } = watchedStore()
    const get = store.rows!.get.bind(store.rows)
    let [open, most] = [0, 0]
    store.rows!.get = async (...args) => {
      most = Math.max(most, ++open)
      await sleep(1)
      open--
      return await get(...args)
    }
    await using t = await testApp(app, { store, nodes: 1 })
    await t.client.shop('a').fill(0, 300)
    await t.restart()
    expect([await t.client.shop('a').gather(1_000), most]).toEqual(['x'.repeat(300), 64])
  },
)

it("a client's stream read returns entries without gaps while concurrent calls keep appending to and trimming the stream", async () => {
  const device = entity('device', {
    state: {},
    streams: { readings: 0 },
    methods: { add: (self) => self.trim('readings', self.append('readings', 1) - 20) },
  })
  const store = memoryStore({ fault: () => sleep(2).then(() => undefined) })
  await using t = await testApp(defineApp({ name: 'sensors', entities: { device } }), {
    store,
    nodes: 1,
  })
  let isWriting = true
  const writers = range(4).map(async () => {
    do await t.client.device('d').add()
    while (isWriting)
  })
  await t.clock.advance(200)

  for (const _ of range(10)) {
    const seqs: number[] = []
    for await (const { seq } of t.client.device.stream('d', 'readings')) seqs.push(seq)
    expect(seqs).toEqual(range(Math.max(seqs.length, 1)).map((i) => seqs[0]! + i))
  }

  isWriting = false
  await Promise.all(writers)
})
