import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import app, { ledgerOf, ordersOf } from './app.ts'
import { openReports } from './reports.ts'

/** Three nodes on virtual time. Ada has placed the orders 1 to 25, each for that many cents. */
async function shopWithOrders() {
  const t = await testApp(app)
  onTestFinished(() => t.stop())
  for (let i = 1; i <= 25; i++) {
    await t.client.order(`${i}`).setLine('pin', i, 1)
    await t.client.order(`${i}`).place('ada')
    await t.clock.advance('1s')
  }
  await t.client.order('other').place('bob')
  return t
}

it('ordersOf pages through open orders, newest first, while other orders are placed and paid', async () => {
  const { client } = await shopWithOrders()
  const first = await ordersOf(client, 'ada', 'open')
  await client.order('26').place('ada')
  await client.order('3').pay()
  const second = await ordersOf(client, 'ada', 'open', first.next)

  expect(first.orders.map(({ cents }) => cents)).toEqual(
    Array.from({ length: 20 }, (_, i) => 25 - i),
  )
  expect(second.orders.map(({ id }) => id)).toEqual(['5', '4', '2', '1'])
  expect(second.next).toBeUndefined()
  expect((await ordersOf(client, 'ada', 'paid')).orders).toMatchObject([{ id: '3' }])
})

it("a customer's ledger records each order and payment once, even after all nodes crash", async () => {
  const t = await shopWithOrders()
  await t.client.order('25').pay()
  await t.restart()
  await t.clock.advance('1m')
  const latest = await ledgerOf(t.client, 'ada')
  const earlier = await ledgerOf(t.client, 'ada', latest[0]?.seq)

  expect(latest.at(-1)).toMatchObject({ seq: 26, entry: { cents: -25, owedCents: 300 } })
  expect(earlier.map(({ entry }) => entry.owedCents)).toEqual([1, 3, 6, 10, 15, 21])
})

it("an order's total follows changes to its lines, and a negative quantity is rejected", async () => {
  await using t = await testApp(app)
  const order = t.client.order('1')
  await order.setLine('mug', 1, 900)
  await order.setLine('pin', 5, 100)
  await order.setLine('mug', 2, 900)
  await order.setLine('pin', 0, 100)
  await expect(order.setLine('mug', -1, 900)).rejects.toMatchObject({ code: 'INVALID_NUMBER' })

  expect(await order.lines()).toEqual([['mug', { quantity: 2, cents: 1800 }]])
  expect((await t.inspect('order', '1')).state).toMatchObject({ cents: 1800 })
})

it("the back office's HTTP routes return ledgers and orders, and respond with 400 to invalid queries", async () => {
  await using t = await testApp(app, {
    deps: { reports: openReports(undefined) },
  })
  const get = async (path: string) => {
    const response = await t.fetch(path)
    return [response.status, await response.json()]
  }
  await t.client.order('1').place('ada')
  await t.settled()

  expect(await get('/ledger?customer=ada')).toMatchObject([200, [{ seq: 1 }]])
  expect(await get('/orders?customer=ada')).toMatchObject([200, { orders: [{ id: '1' }] }])
  expect(await get('/orders?customer=ada&after=nonsense')).toMatchObject([400, {}])
  expect(await get('/ledger?customer=ada&before=x')).toMatchObject([400, {}])
  expect(await get('/totals?status=x')).toMatchObject([400, { code: 'UNKNOWN_STATUS' }])
  expect(await get('/totals')).toMatchObject([501, { code: 'NO_DATABASE' }])
})

// The test creates a database on this server, and drops it again.
const server = process.env['TEST_DATABASE_URL']

it.skipIf(!server)(
  'reports.totals() sums the lines of open orders by SKU in PostgreSQL',
  async () => {
    const url = await newDatabase(server as string)
    await using reports = openReports(url)
    await using t = await testApp(app, {
      real: true,
      nodes: 1,
      store: url,
      deps: { reports },
    })
    for (const id of ['1', '2', '3']) {
      await t.client.order(id).setLine('mug', 2, 900)
      await t.client.order(id).setLine('pin', Number(id), 100)
      await t.client.order(id).place('ada')
    }
    await t.client.order('2').pay()

    expect(await reports.totals('open')).toEqual([
      { sku: 'mug', quantity: 4, cents: 3600 },
      { sku: 'pin', quantity: 4, cents: 400 },
    ])
    expect(await reports.totals("' or true --")).toEqual([])
  },
)

async function newDatabase(server: string): Promise<string> {
  const admin = new pg.Pool({ connectionString: server })
  const name = `test_${randomUUID().slice(0, 8)}`
  await admin.query(`create database ${name}`)
  onTestFinished(() => admin.query(`drop database ${name}`).then(() => admin.end()))
  return Object.assign(new URL(server), { pathname: name }).href
}
