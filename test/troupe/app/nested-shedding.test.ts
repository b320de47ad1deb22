import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { complaints, sleep } from './watched-store.ts'

type Method = 'place' | 'catches' | 'paysFirst' | 'paysMeanwhile' | 'readsCallId' | 'doesNotWait'

/** Offers 60 orders in 10 s, each with a timeout of 3 s, to a stock that serves two calls a second. */
async function flood(method: Method, options: { shedsNestedCalls?: boolean }) {
  let unawaited = 0
  const wallet = entity('wallet', { state: 0, methods: { pay: (self) => ++self.state } })
  const stock = entity('stock', {
    ...options,
    state: 0,
    methods: { reserve: (self) => sleep(500).then(() => ++self.state) },
  })
  const order = entity('order', {
    state: 0 as unknown,
    methods: {
      place: async (self) => (self.state = await self.call(stock, 'tea').reserve()),
      catches: async (self) =>
        (self.state = await self
          .call(stock, 'tea')
          .reserve()
          .catch(() => self.call(wallet, 'ann').pay())
          .catch(() => -1)),
      paysFirst: async (self) =>
        (self.state = [
          await self.call(wallet, 'ann').pay(),
          await self.call(stock, 'tea').reserve(),
        ]),
      paysMeanwhile: async (self) =>
        (self.state = await Promise.all([
          self.call(stock, 'tea').reserve(),
          sleep(5).then(() => self.call(wallet, 'ann').pay()),
        ])),
      readsCallId: async (self) =>
        (self.state = [self.callId, await self.call(stock, 'tea').reserve()]),
      async doesNotWait(self) {
        unawaited++
        self
          .call(stock, 'tea')
          .reserve()
          .catch(() => {})
        await sleep(5)
        self.state = 1
      },
    },
  })
  const { logger, phrases } = complaints()
  await using t = await testApp(defineApp({ name: 'shop', entities: { wallet, stock, order } }), {
    nodes: 1,
    logger,
  })
  let [replies, placed] = [0, 0]
  for (let i = 0; i < 60; i++, await t.clock.advance(167))
    t.client
      .order(`${i}`, { timeout: '3s' })
      [method]()
      .then(
        () => replies++,
        () => {},
      )
  await t.clock.advance('30s')
  for await (const _ of t.client.order.list()) placed++
  const [reserved, paid] = [
    (await t.inspect('stock', 'tea')).state,
    (await t.inspect('wallet', 'ann')).state,
  ]
  const metrics = await (await t.fetch('/_troupe/metrics')).text()
  return {
    unawaited,
    shed: Number(/^troupe_app_shed_total.*"deadline".* (\d+)$/m.exec(metrics)?.[1]),
    replies,
    placed,
    reserved,
    paid,
    warnings: phrases.filter((each) => !each.startsWith('slow call')),
  }
}

it.each(['place', 'catches'] as const)(
  'with shedsNestedCalls, a method changes nothing if its nested call is shed under overload (method: %s)',
  { tags: 'long' },
  async (method) => {
    const { replies, placed, reserved, paid, warnings } = await flood(method, {
      shedsNestedCalls: true,
    })

    expect(replies).toBeGreaterThanOrEqual(20)
    expect([reserved, paid, warnings]).toEqual([placed, 0, []])
  },
)

it.each(['paysFirst', 'readsCallId'] as const)(
  'shedsNestedCalls does not shed a nested call once the calling method has changed another entity or read self.callId (method: %s)',
  { tags: 'long' },
  async (method) => {
    expect(await flood(method, { shedsNestedCalls: true })).toMatchObject({
      placed: 60,
      reserved: 60,
    })
  },
)

it.each(['paysMeanwhile', 'doesNotWait'] as const)(
  'a shed nested call still runs later if the calling method did not await it or made a concurrent call (method: %s)',
  { tags: 'long' },
  async (method) => {
    const { placed, reserved, paid } = await flood(method, { shedsNestedCalls: true })

    expect([reserved, paid]).toEqual([placed, method === 'paysMeanwhile' ? placed : 0])
  },
)

it('an unawaited nested call that was shed under overload is not shed again when it is resent', async () => {
  const { shed, unawaited, placed } = await flood('doesNotWait', { shedsNestedCalls: true })

  // Each other run was ended by one refusal, and the first calls met no backlog.
  expect(shed - (unawaited - placed)).toBeGreaterThan(0)
  expect(shed - (unawaited - placed)).toBeLessThan(placed)
})

it('a node logs one warning that suggests shedsNestedCalls when nested calls pile up, unless shedsNestedCalls is set to false', async () => {
  expect(await flood('place', {})).toMatchObject({
    placed: 60,
    warnings: [expect.stringContaining('shedsNestedCalls')],
  })
  expect(await flood('place', { shedsNestedCalls: false })).toMatchObject({
    placed: 60,
    warnings: [],
  })
})

it('entity() rejects a shedsNestedCalls value that is not a boolean', () => {
  expect(() => entity('stock', { state: 0, methods: {}, shedsNestedCalls: 1 as never })).toThrow(
    'shedsNestedCalls must be true or false',
  )
})
