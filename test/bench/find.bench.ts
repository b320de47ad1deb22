import type pg from 'pg'
import { type AppNode, defineApp, entity, start } from 'troupe'
import { postgresPool } from '../processes/support/postgres-pool.ts'
import type { Definition } from '../../packages/troupe/src/api/entity.ts'
import { entriesOf, storedName, toWrite } from '../../packages/troupe/src/record/index-entries.ts'
import { logger } from './accounts.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { entityItem, importItems, newStore, storeKinds } from './stores.ts'

/** A page of `find` on one node with default settings, against the same page from a table with an index. */
export const suite: Suite = ({ quick }) => {
  const entities = Number(process.env['BENCH_ENTITIES'] ?? (quick ? 2_000 : 1_000_000))
  return storeKinds().includes('postgres') ? [findPage(entities, quick ? 10 : 500)] : []
}

const order = entity('order', {
  state: { customer: '', status: 'new', placedAt: 0, cents: 0 },
  indexes: { byCustomer: (state) => [state.customer, state.status, state.placedAt] },
  methods: {},
})
const app = defineApp({ name: 'orders', entities: { order } })

const PAGE = 20
const SELECT = `select id, state from orders where customer = $1 and status = 'open' order by placed_at desc limit ${PAGE}`

/** Each customer has 100 orders, spread over the table. The later 50 are open. */
function findPage(entities: number, pages: number): BenchCase {
  const customers = Math.ceil(entities / 100)
  let place: Awaited<ReturnType<typeof newStore>>
  let node: AppNode<typeof app.entities>
  let pool: pg.Pool
  const contender = (read: (customer: string) => Promise<{ state: { placedAt: number } }[]>) => {
    let next = 0
    return async () => {
      const startedAt = performance.now()
      for (let i = 0; i < pages; i++) {
        const customer = (next++ * 7_919) % customers
        const page = await read(`c${customer}`)
        verify('orders', page.length, PAGE)
        verify('last order', page[PAGE - 1]?.state.placedAt, (100 - PAGE) * customers + customer)
      }
      return ((performance.now() - startedAt) * 1e3) / pages
    }
  }
  return {
    name: 'find-page-postgres',
    unit: 'us/page',
    async open() {
      place = await newStore('postgres')
      await importItems(place.store, orders(customers))
      pool = postgresPool(place.store)
      await pool.query(`create table orders as
        select id, state->>'customer' as customer, state->>'status' as status,
          (state->'placedAt')::bigint as placed_at, state
        from (select substr(id, 7) as id, convert_from(state, 'UTF8')::jsonb->'state' as state
          from troupe.entities offset 0) as stored;
        create index on orders (customer, status, placed_at)`)
      await pool.query('vacuum analyze')
      node = await start(app, { store: place.store, logger })
    },
    ours: contender(async (customer) => {
      const page = []
      const options = { reverse: true, limit: PAGE }
      for await (const found of node.client.order.find('byCustomer', [customer, 'open'], options))
        page.push(found)
      return page
    }),
    rawName: 'an indexed SELECT with pg',
    raw: contender(async (customer) => (await pool.query(SELECT, [customer])).rows),
    goals: [ratioAtMost(2)],
    async close() {
      await Promise.all([pool.end(), node.stop()])
      await place.remove()
    },
  }
}

function* orders(customers: number) {
  const definition = order as Definition
  for (let i = 0; i < 100 * customers; i++) {
    const status = i < 50 * customers ? 'paid' : 'open'
    const state = JSON.stringify({ customer: `c${i % customers}`, status, placedAt: i, cents: 999 })
    yield { ...entityItem('order', `o${i}`, state), indexes: toWrite(entriesOf(definition, state)) }
  }
  yield { kind: 'index' as const, name: storedName(definition, 'byCustomer') }
}
