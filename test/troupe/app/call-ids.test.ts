import { defineApp, entity, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { complaints } from './watched-store.ts'

const everyone = () => true

async function start(options: { keepsFailures?: boolean } = {}) {
  const keys: string[] = []
  const wallet = entity('wallet', {
    state: 0,
    methods: {
      add: (self, cents: number) => (self.state += cents),
      charge: (self) => void keys.push(self.callId),
      topUp: (self) => (keys.push(self.callId), ++self.state),
      look: (self) => self.state,
    },
    queries: { cents: (self) => self.state },
  })
  const relay = entity('relay', {
    state: 0,
    methods: { add: (self) => self.call(wallet, 'w').add(1) },
  })
  const soldOut = () => Promise.reject(new UserError('SOLD_OUT'))
  let runs = 0
  const methods = {
    plain: (self) => ++self.state,
    pay: (self) => (keys.push(self.callId), ++self.state),
    payOnly: (self) => void keys.push(self.callId),
    payAndFail: (self) => (keys.push(self.callId), soldOut()),
    onlyChargeNested: (self) => self.call(wallet, 'w').charge(),
    payAndDelete: (self) => (keys.push(self.callId), self.delete()),
    chargeNested: (self) =>
      self
        .call(wallet, 'w')
        .charge()
        .then(() => ++self.state),
    topUpNested: (self) => self.call(wallet, 'w').topUp(),
    failAfterTopUp: (self) => self.call(wallet, 'w').topUp().then(soldOut),
    hangAfterTopUp: (self) =>
      self
        .call(wallet, 'w')
        .topUp()
        .then(() => (runs++ > 0 ? undefined : self.call(stuck, 's').hang())),
    addFarAway: (self) => (runs++, self.call(relay, 'r').add()),
    look: (self) => (runs++, self.call(wallet, 'w').look()),
    failAfterAdd: (self) => (runs++, self.call(wallet, 'w').add(1).then(soldOut)),
    failAfterLook: (self) =>
      self
        .call(wallet, 'w')
        .look()
        .then(() => self.call(wallet, 'w').cents())
        .then(soldOut),
    async throwAfterAdds(self, ids: string[] = []) {
      runs++
      for (const id of ids) await self.call(wallet, id).add(1)
      await self.call(wallet, 'w').look()
      throw new Error('the provider is down')
    },
    async timeOut(self, refunds = false) {
      runs++
      await self.call(wallet, 'w').add(-1)
      await self.call(wallet, 'w').add(-1)
      try {
        await self.call(stuck, 's', { timeout: 500 }).hang()
      } catch (error) {
        if (refunds) await self.call(wallet, 'w').add(2)
        throw error
      }
    },
    failAlone: () => (runs++, soldOut()),
  } satisfies Record<string, (self: import('troupe').Self<number>) => unknown>
  const stuck = entity('stuck', { state: 0, methods: { hang: () => new Promise<void>(() => {}) } })
  const access = Object.fromEntries(Object.keys(methods).map((name) => [name, everyone]))
  const cart = entity('cart', { state: 0, methodTimeout: '2s', methods, access, ...options })
  let node!: RunningNode
  const { logger } = complaints()
  const entities = { wallet, relay, cart, stuck }
  const t = await testApp(
    defineApp({ name: 'shop', entities, setup: (each) => void (node = each as never) }),
    { nodes: 1, logger },
  )
  /** Always with the same call id, unless it has a key. */
  async function callAsUser(method: keyof typeof methods, idempotencyKey?: string) {
    const callId =
      idempotencyKey === undefined ? 'the-same-id-every-time' : `attempt-at-${t.clock.now()}`
    const attempt = { callId, isRetry: false, deadline: t.clock.now() + 1_000 }
    const call = { type: 'cart', id: 'c', method, args: [], attempt }
    const outcome = node
      .callEncoded({ ...call, options: { as: { id: 'eve' }, timeout: 1_000, idempotencyKey } })
      .catch(({ code }) => code)
    await t.clock.advance('5s')
    return await outcome
  }
  return { t, keys, callAsUser, runs: () => runs, [Symbol.asyncDispose]: () => t.stop() }
}

describe("an end user's repeated call", () => {
  it.each([
    'pay',
    'payOnly',
    'payAndFail',
    'onlyChargeNested',
    'payAndDelete',
    'chargeNested',
    'topUpNested',
    'failAfterTopUp',
    'hangAfterTopUp',
  ] as const)(
    'does not rerun code that read self.callId, if the same call id arrives five minutes later (method: %s)',
    async (method) => {
      await using s = await start()
      await s.callAsUser(method)
      await s.t.clock.advance('5m')

      await s.callAsUser(method)

      expect(s.keys).toHaveLength(1)
    },
  )

  it('with the same idempotency key, does not rerun a method that read self.callId but changed no state', async () => {
    await using s = await start()

    for (const _ of [1, 2]) await s.callAsUser('payOnly', 'key')

    expect(s.keys).toHaveLength(1)
  })

  it('with the same call id five minutes later, does not rerun a method that changed an entity through two levels of nested calls', async () => {
    await using s = await start()
    await s.callAsUser('addFarAway')
    await s.t.clock.advance('5m')

    expect([await s.callAsUser('addFarAway'), s.runs()]).toEqual(['1', 1])
  })

  it.each(['plain', 'look'] as const)(
    'with the same call id five minutes later, reruns a method that neither read self.callId nor changed another entity (method: %s)',
    async (method) => {
      await using s = await start()
      await s.callAsUser(method)
      await s.t.clock.advance('5m')

      const second = await s.callAsUser(method)

      expect([second, s.runs()]).toEqual(method === 'plain' ? ['2', 0] : ['0', 2])
    },
  )

  it(
    'is deduplicated for a day if it has an idempotency key, and afterward runs again together with its nested calls',
    { tags: 'long' },
    async () => {
      await using s = await start()
      await s.callAsUser('addFarAway', 'key')

      await s.t.clock.advance(24 * 3_600_000 + 30_000)
      await s.callAsUser('addFarAway', 'key')
      expect(s.runs()).toBe(1)
      await s.t.clock.advance('15m')
      expect(await s.callAsUser('addFarAway', 'key')).toBe('2')
    },
  )
})

describe('a call with an idempotency key that changes nothing', () => {
  it('gets its first result when repeated after a change and a restart', async () => {
    await using s = await start()
    const look = (idempotencyKey: string) => s.t.client.wallet('w', { idempotencyKey }).look()
    await look('k')
    await s.t.client.wallet('w').add(5)
    await s.t.restart()

    expect([await look('k'), await look('other')]).toEqual([0, 5])
  })

  it(
    'runs again a day after its first use, however often a user repeats it',
    { tags: 'long' },
    async () => {
      await using s = await start()
      for (let i = 0; i < 3; i++, await s.t.clock.advance('13h')) await s.callAsUser('look', 'k')

      expect(s.runs()).toBe(2)
    },
  )
})

describe('a call with an idempotency key that fails after its nested call has changed another entity', () => {
  it.each([
    [true, 1],
    [false, 2],
    [undefined, 1],
  ])(
    'gets the same UserError when repeated, unless keepsFailures is false (keepsFailures: %s, runs of the method: %i)',
    async (keepsFailures, runs) => {
      await using s = await start(keepsFailures === undefined ? {} : { keepsFailures })
      const call = () =>
        s.t.client
          .cart('c', { idempotencyKey: 'k' })
          .failAfterAdd()
          .catch(({ code }) => code)

      const first = await call()
      await s.t.restart()

      expect([first, await call(), s.runs()]).toEqual(['SOLD_OUT', 'SOLD_OUT', runs])
      await s.callAsUser('failAfterLook', 'other')
      expect(await s.t.client.wallet('w').cents()).toBe(1)
    },
  )

  it.each([
    [['w'], 2],
    [['w', 'v'], 2],
    [['w', 'w'], 1],
  ])(
    'gets the same unexpected error only if one entity was changed twice (changed: %j, runs of the method: %i)',
    async (ids, runs) => {
      await using s = await start()
      const cart = s.t.client.cart('c', { idempotencyKey: 'k' })

      for (const _ of [1, 2]) await expect(cart.throwAfterAdds(ids)).rejects.toThrow('is down')

      expect(s.runs()).toBe(runs)
      s.t.errors.length = 0
    },
  )

  it.each([
    [true, {}, 1],
    [true, { keepsFailures: true }, 1],
    [true, { keepsFailures: false }, 2],
    [false, {}, 2],
    [false, { keepsFailures: true }, 2],
  ])(
    'gets the timeout of a nested call again only if the method refunded after it (refunds: %s, options: %j, runs of the method: %i)',
    async (refunds, options, runs) => {
      await using s = await start(options)
      const cart = s.t.client.cart('c', { idempotencyKey: 'k' })

      for (const _ of [1, 2])
        await expect(cart.timeOut(refunds)).rejects.toMatchObject({ code: 'CALL_TIMED_OUT' })

      expect(s.runs()).toBe(runs)
    },
  )

  it('returns its stored failure when an end user repeats it, if keepsFailures is true', async () => {
    await using s = await start({ keepsFailures: true })

    for (const _ of [1, 2]) expect(await s.callAsUser('failAfterAdd', 'a')).toBe('SOLD_OUT')
    for (const _ of [1, 2]) await s.callAsUser('failAlone', 'b')

    expect(s.runs()).toBe(3)
  })
})
