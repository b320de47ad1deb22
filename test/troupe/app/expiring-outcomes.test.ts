import { defineApp, entity, UserError } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { formatCallId } from '../../../packages/troupe/src/client/call-ids.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { complaints } from './watched-store.ts'

it('the stored result of a client call is erased once it expires, even if the entity gets no further call', async () => {
  const store = memoryStore()
  const key = entity('key', { state: 0, methods: { issue: (self) => `secret-${++self.state}` } })
  let node!: RunningNode
  const app = defineApp({
    name: 'keys',
    entities: { key },
    setup: (each) => void (node = each as never),
  })
  await using t = await testApp(app, { nodes: 1, store })
  const attempt = {
    callId: formatCallId({ session: 'a'.repeat(32), sequence: 1, floor: 1 }),
    isRetry: false,
  }
  await t.run(node.callEncoded({ type: 'key', id: 'a', method: 'issue', args: [], attempt }))
  const record = async () => Buffer.from((await store.peek!('key|a')).state!.bytes).toString()

  await t.clock.advance('90s')
  expect(await record()).toContain('secret-1')
  await t.clock.advance('10m')
  await t.clock.advance('15s')
  expect(await record()).not.toContain('secret-1')
})

/** The first purchase is debited, refunded and refused. Later ones succeed. */
function shopApp() {
  let runs = 0
  const wallet = entity('wallet', {
    state: 100,
    methods: { debit: (self) => (self.state -= 10), refund: (self) => (self.state += 10) },
  })
  const shop = entity('shop', {
    state: 0,
    keepsFailures: true,
    methods: {
      async buy(self) {
        await self.call(wallet, 'ann').debit()
        if (++runs > 1) return ++self.state
        await self.call(wallet, 'ann').refund()
        throw new UserError('SOLD_OUT')
      },
    },
  })
  const agent = entity('agent', {
    state: 0,
    keepsFailures: false,
    methods: { buy: (self) => self.call(shop, 's').buy() },
  })
  const order = entity('order', {
    state: 0,
    methods: { place: (self, name: 'shop' | 'agent') => self.start(name) },
    tasks: {
      shop: {
        run: async (task) =>
          void (await task.call(shop, 's', { idempotencyKey: task.taskId }).buy()),
      },
      agent: {
        run: async (task) =>
          void (await task.call(agent, 's', { idempotencyKey: task.taskId }).buy()),
      },
    },
  })
  return testApp(defineApp({ name: 'shop', entities: { wallet, shop, agent, order } }), {
    nodes: 1,
    logger: complaints().logger,
  })
}

const booksOf = async (t: Awaited<ReturnType<typeof shopApp>>) => ({
  sold: (await t.inspect('shop', 's')).state,
  cents: (await t.inspect('wallet', 'ann')).state,
})

it.each(['shop', 'agent'] as const)(
  "a task's call with an idempotency key gets the stored failure on retries for a day, and then runs again (called entity type: %s)",
  { tags: 'long' },
  async (name) => {
    await using t = await shopApp()
    await t.client.order('1').place(name)
    await t.clock.advance('23h')
    expect(await booksOf(t)).toEqual({ sold: 0, cents: 100 })
    await t.clock.advance('2h')
    expect(await booksOf(t)).toEqual({ sold: 1, cents: 90 })
  },
)

it.each(['shop', 'agent'] as const)(
  'a failed call with an idempotency key runs only once more when retries continue after its stored failure expires (called entity type: %s)',
  async (name) => {
    await using t = await shopApp()
    const buy = () =>
      t.client[name]('s', { idempotencyKey: 'k' })
        .buy()
        .catch(() => {})
    await buy()
    await t.clock.advance('1439m')
    for (let i = 0; i < 25; i++, await t.clock.advance('1m')) await buy()

    expect(await booksOf(t)).toEqual({ sold: 1, cents: 90 })
  },
)
