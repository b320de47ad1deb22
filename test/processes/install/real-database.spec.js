// npm-install.long.test.ts runs this file in a project that has installed troupe and Drizzle, beside a real PostgreSQL.
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgTable, text } from 'drizzle-orm/pg-core'
import { defineApp, entity } from 'troupe'
import { exploreApp, testApp } from 'troupe/test'
import { afterAll, describe, expect, it, vi } from 'vitest'
import manualApp from './manual-app.ts'

vi.setConfig({ testTimeout: 120_000 })
const pool = manualApp.deps.db()
await pool.query('create table seat as select null::text as owner')
afterAll(() => pool.end())
const seat = pgTable('seat', { owner: text() })
const warn = vi.spyOn(process, 'emitWarning')

async function inTransaction(db, id, locks, between) {
  const client = await db.connect()
  await client.query('begin')
  const { rows } = await client.query(`select owner from seat ${locks ? 'for update' : ''}`)
  await between?.()
  if (rows[0].owner === null) await client.query('update seat set owner = $1', [id])
  await client.query('commit')
  client.release()
  return rows[0].owner === null
}

const STYLES = {
  'an imported pg pool': ({ id }, locks) => inTransaction(pool, id, locks),
  "each node's pg pool": ({ id, deps }, locks) => inTransaction(deps.db, id, locks),
  'a transaction that waits for a timer': ({ id }, locks) =>
    inTransaction(pool, id, locks, () => new Promise((resolve) => setTimeout(resolve, 1))),
  Drizzle: ({ id }, locks) =>
    drizzle(pool).transaction(async (tx) => {
      const query = tx.select().from(seat)
      const [{ owner }] = await (locks ? query.for('update') : query)
      if (owner === null) await tx.update(seat).set({ owner: id })
      return owner === null
    }),
}

function explore(buy, options, scenario = sellOnce) {
  const entities = { buyer: entity('buyer', { state: {}, methods: { buy } }) }
  const app = defineApp({ ...manualApp, entities })
  return exploreApp(app, { nodes: 1, faults: [], randomRuns: 12, ...options }, async (t) => {
    await pool.query('update seat set owner = null')
    await scenario(t)
  })
}

async function sellOnce(t) {
  const ann = t.client.buyer('ann').buy()
  await t.clock.advance(5)
  const sales = await Promise.all([ann, t.client.buyer('bob').buy()])
  if (sales[0] === sales[1]) throw new Error(`sold: ${sales.join()}`)
}

describe.each(Object.entries(STYLES))('through %s', (_, buy) => {
  it('finds the race, repeats it by its id, and prints no password', async () => {
    const { message, id } = await explore((self) => buy(self, false)).catch((error) => error)
    expect(message).toMatch(/random run.*sold: true,true/s)
    expect(message).not.toContain('hunter2')
    await expect(explore((self) => buy(self, false), { only: id })).rejects.toThrow(
      'sold: true,true',
    )
  })

  it('passes with a row lock, without a warning', async () => {
    expect(await explore((self) => buy(self, true))).toEqual({ runs: 12 })
    expect(warn).not.toHaveBeenCalled()
  })
})

it('holds nothing with delaySockets: false', async () => {
  expect(
    await explore(({ id }) => inTransaction(pool, id, false), { delaySockets: false }),
  ).toEqual({ runs: 12 })
})

it('leaves no transaction open when a scenario ends during a hold', async () => {
  await explore(
    ({ id }) => inTransaction(pool, id, true),
    {},
    async (t) => {
      t.client
        .buyer('ann')
        .buy()
        .catch(() => {})
      await t.clock.advance(30)
    },
  )
  expect(pool.idleCount).toBe(pool.totalCount)
})

it('lets the holder of a contended lock wait for a timer, also without a hold', async () => {
  const pause = () => new Promise((resolve) => setTimeout(resolve, 20))
  expect(
    await explore(({ id }) => inTransaction(pool, id, true, pause), { randomRuns: 1 }),
  ).toEqual({ runs: 1 })
  expect(warn).not.toHaveBeenCalled()
})

it("frees the lock of a handler that the test's end has cut short", async () => {
  const t = await testApp(manualApp, { nodes: 1 })
  await (await t.nodes[0].deps.db.connect()).query('begin; select from seat for update')
  await t.stop()
  expect((await pool.query('update seat set owner = null')).rowCount).toBe(1)
})

it("closes the connections of the manual's app after each test", async () => {
  for (let n = 0; n < 3; n++) {
    const t = await testApp(manualApp)
    const pools = t.nodes.map(({ deps }) => deps.db)
    expect(await t.client.report('a').sum(n)).toBe(n + 1)
    await t.stop()
    expect(pools.map(({ ended }) => ended)).toEqual([true, true, true])
  }
})
