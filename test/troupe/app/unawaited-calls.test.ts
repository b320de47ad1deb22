import { defineApp, entity, type Self, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { complaints, sleep } from './watched-store.ts'

const wallet = entity('wallet', {
  state: 100,
  schemas: { debit: [z.int()] },
  methods: {
    debit(self, cents) {
      if (cents > self.state) throw new UserError('NO_FUNDS')
      self.state -= cents
    },
    hang: () => sleep(20_000),
  },
  queries: {
    refuse(_self) {
      throw new UserError('NO')
    },
  },
})

type Way = (self: Self<boolean>) => unknown
const debit = (self: Self<boolean>, cents = 500) => self.call(wallet, 'w').debit(cents)

async function start(way: Way) {
  const pay: Way = (self) => ((self.state = true), way(self))
  const order = entity('order', {
    state: false,
    methods: { pay, payLater: (self) => self.remind('pay', 0) },
    reminders: { pay },
    access: { pay: () => true },
  })
  const app = defineApp({ name: 'shop', entities: { wallet, order } })
  const t = await testApp(app, { nodes: 1, strict: false, logger: complaints().logger })
  return Object.assign(t, { isPaid: async () => (await t.inspect('order', '1')).state })
}

describe('a nested call that nothing awaits', () => {
  it.each<[string, Way]>([
    ['a synchronous method', (self) => void debit(self)],
    ['a method that outlasts it', async (self) => (void debit(self), await sleep(500))],
    ['a chain without catch', (self) => void debit(self).then(String).finally(String)],
    ['the callback of another', (self) => void debit(self, 1).then(() => void debit(self))],
  ])('fails the run with its error (made in: %s)', async (_, way) => {
    await using t = await start(way)

    await expect(t.client.order('1').pay()).rejects.toMatchObject({ code: 'NO_FUNDS' })
    expect(await t.isPaid()).toBe(false)
  })

  it('fails a reminder, which is then retried', async () => {
    await using t = await start((self) => void debit(self))
    await t.client.order('1').payLater()
    await t.clock.advance('1s')

    expect(await t.inspect('order', '1')).toMatchObject({
      state: false,
      reminders: [{ lastError: expect.stringContaining('NO_FUNDS') }],
    })
  })

  it("does not blame a user's arguments for those of the nested call", async () => {
    await using t = await start((self) => void debit(self, 0.5))

    const paying = t.client.order('1', { as: { id: 'ann' } }).pay()

    await expect(paying).rejects.toMatchObject({ name: 'Error' })
  })

  it('is applied before the commit if it succeeds', async () => {
    await using t = await start((self) => void debit(self, 30))
    await t.client.order('1').pay()

    expect([(await t.inspect('wallet', 'w')).state, await t.isPaid()]).toEqual([70, true])
  })
})

it.each<[string, Way]>([
  ['catches it', (self) => void self.call(wallet, 'w').hang().catch(String)],
  ['races it', (self) => Promise.race([self.call(wallet, 'w').hang(), sleep(10)])],
  ['leaves a query unused', (self) => void self.call(wallet, 'w').refuse()],
  [
    'handles its failure later',
    async (self) => {
      const debiting = debit(self)
      await sleep(100)
      await Promise.allSettled([debiting])
    },
  ],
])('a method commits without waiting for a nested call if it %s', async (_, way) => {
  await using t = await start(way)

  await t.client.order('1', { timeout: '1s' }).pay()

  expect(await t.isPaid()).toBe(true)
})
