import type pg from 'pg'
import { type AppNode, defineApp, entity, start } from 'troupe'
import { postgresPool } from '../processes/support/postgres-pool.ts'
import { logger } from './accounts.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { ratioAtLeast, ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { type Kind, newStore, storeKinds } from './stores.ts'

/** What collections and streams cost, on one node with default settings. */
export const suite: Suite = ({ quick }) => {
  const [items, rows, calls] = quick ? [100, 2_000, 20] : [10_000, 1_000_000, 2_000]
  return storeKinds().flatMap((kind) => [
    ...(kind === 'postgres' ? [itemChange(items, 2 * calls)] : []),
    append(kind, rows, calls / 4),
    firstCall(kind, rows),
  ])
}

const newItem = (i: number) => ({ sku: `sku-${i}`, title: 'x'.repeat(60), hits: 0 })

const shop = entity('shop', {
  state: { hits: 0 },
  collections: { items: newItem(0) },
  streams: { sales: newItem(0) },
  methods: {
    fill(self, from: number, to: number) {
      for (let i = from; i < to; i++) {
        self.collection('items').set(`${i}`, newItem(i))
        self.append('sales', newItem(i))
      }
    },
    async hit(self, i: number) {
      const item = (await self.collection('items').get(`${i}`))!
      self.collection('items').set(`${i}`, { ...item, hits: item.hits + 1 })
      return item.hits + 1
    },
    async total(self) {
      let total = 0
      for await (const [, { hits }] of self.collection('items').entries()) total += hits
      return total
    },
    sell: (self) => self.append('sales', newItem(0)),
  },
})
const app = defineApp({ name: 'shops', entities: { shop } })

/** A node whose entities have these numbers of rows, in both the collection and the stream. */
function shops(kind: Kind, sizes: Record<string, number>) {
  let place: Awaited<ReturnType<typeof newStore>>
  let node: AppNode<typeof app.entities>
  return {
    shop: (id: string) => node.client.shop(id),
    url: () => place.store,
    async open() {
      place = await newStore(kind)
      node = await start(app, { store: place.store, logger })
      for (const [id, size] of Object.entries(sizes)) {
        for (let i = 0; i < size; i += 5_000)
          await node.client.shop(id).fill(i, Math.min(i + 5_000, size))
      }
    },
    async restart() {
      await node.stop()
      node = await start(app, { store: place.store, logger })
    },
    async close() {
      await node.stop()
      await place.remove()
    },
  }
}

/** Four catalogs with one caller each, so that no two changes of an entity share a write. */
function itemChange(items: number, count: number): BenchCase {
  const ids = ['a', 'b', 'c', 'd']
  const node = shops('postgres', Object.fromEntries(ids.map((id) => [id, items])))
  let pool: pg.Pool
  const contender = (
    hit: (id: string, i: number) => Promise<unknown>,
    total: () => Promise<number>,
  ) => {
    let done = 0
    return async () => {
      const startedAt = performance.now()
      await Promise.all(
        ids.map(async (id) => {
          for (let i = 0; i < count / ids.length; i++) await hit(id, ((done + i) * 7_919) % items)
        }),
      )
      const ms = performance.now() - startedAt
      verify('changes', await total(), (done += count))
      return (count * 1_000) / ms
    }
  }
  const transaction = async (id: string, i: number) => {
    const client = await pool.connect()
    const query = (name: string, text: string, ...values: unknown[]) =>
      client.query({ name, text, values: [id, i, ...values] })
    await client.query('begin')
    const [{ item }] = (await query('get', `select item from items where ${ROW} for update`)).rows
    await query('set', `update items set item = $3 where ${ROW}`, { ...item, hits: item.hits + 1 })
    await client.query('commit')
    client.release()
  }
  return {
    name: 'item-change-postgres',
    unit: 'changes/s',
    async open() {
      await node.open()
      pool = postgresPool(node.url())
      await pool.query(
        'create table items (id text, place int, item jsonb, primary key (id, place))',
      )
      const rows = 'select id, i, $3 from unnest($1::text[]) as id, generate_series(0, $2 - 1) as i'
      await pool.query(`insert into items ${rows}`, [ids, items, newItem(0)])
    },
    ours: contender(
      (id, i) => node.shop(id).hit(i),
      async () =>
        (await Promise.all(ids.map((id) => node.shop(id).total()))).reduce((a, b) => a + b),
    ),
    rawName: 'a transaction with pg',
    raw: contender(transaction, async () =>
      Number((await pool.query(`select sum((item->'hits')::int) from items`)).rows[0].sum),
    ),
    goals: [ratioAtLeast(1)],
    close: () => pool.end().then(() => node.close()),
  }
}

/** One call at a time. The stream of the small entity grows by the appends, as the other does. */
function append(kind: Kind, rows: number, count: number): BenchCase {
  const sizes = { large: rows, small: 1_000 }
  const node = shops(kind, sizes)
  const cost = async (id: keyof typeof sizes) => {
    const startedAt = performance.now()
    let seq = 0
    for (let i = 0; i < count; i++) seq = await node.shop(id).sell()
    const ms = performance.now() - startedAt
    verify('sequence number', seq, (sizes[id] += count))
    return (ms * 1e3) / count
  }
  return {
    name: `append-${kind}`,
    unit: 'us/call',
    open: () => node.open(),
    ours: () => cost('large'),
    rawName: 'at 1,000 rows',
    raw: () => cost('small'),
    goals: [ratioAtMost(1.5)],
    close: () => node.close(),
  }
}

/** A new owner loads the entity, reads a row and changes it. `heapKb` is what the call leaves on the heap. */
function firstCall(kind: Kind, rows: number): BenchCase {
  const node = shops(kind, { large: rows, small: 1_000, other: 1 })
  const hits = { large: 0, small: 0 }
  const heap = () => (globalThis.gc?.(), process.memoryUsage().heapUsed)
  const cost = async (id: keyof typeof hits) => {
    await node.restart()
    for (let i = 0; i < 50; i++) await node.shop('other').hit(0)
    const before = heap()
    const startedAt = performance.now()
    const hit = await node.shop(id).hit(999)
    const value = (performance.now() - startedAt) * 1e3
    verify('changes', hit, ++hits[id])
    return { value, also: { heapKb: (heap() - before) / 1e3 } }
  }
  return {
    name: `first-call-${kind}`,
    unit: 'us/call',
    nodeOptions: ['--expose-gc'],
    open: () => node.open(),
    ours: () => cost('large'),
    rawName: 'at 1,000 rows',
    raw: () => cost('small'),
    goals: [ratioAtMost(1.5)],
    close: () => node.close(),
  }
}

const ROW = 'id = $1 and place = $2'
