import { describe, expect, it } from 'vitest'
import { type Any, failInSetup, release, run, storeWith } from './releases.ts'

const identity = (state: Any) => state

describe('an added field', () => {
  it('is filled at any depth, in rows and entries, and around a migrate that does not mention it', async () => {
    const parts = (item: object, more = {}) => ({
      collections: { items: item },
      streams: { log: item },
      indexes: { all: () => [1] },
      ...more,
    })
    await using t = await run(release({ settings: { theme: 'dark' } }, parts({ size: { kg: 1 } })))
    await t.client.wallet('idle').put('items', { size: { kg: 5 } })
    await t.client.wallet('idle').append('log', { size: { kg: 5 } })
    const [settings, item] = [
      { theme: 'dark', wantsMail: true },
      { size: { kg: 1, cm: 2 }, sold: 0 },
    ]

    for (const [state, more] of [
      [{ settings }, {}],
      [
        { settings, points: 10 },
        { version: 2, migrate: identity },
      ],
      [
        { settings, points: 10 },
        { version: 3, migrate: (old: Any) => ({ ...old }) },
      ],
    ]) {
      const { wallet } = await t.deploy(release(state, parts(item, more)))

      const row = { size: { kg: 5, cm: 2 }, sold: 0 }
      expect(await Array.fromAsync(wallet.find('all'))).toMatchObject([{ state }])
      expect([await wallet('idle').get(), await wallet('idle').row('items')]).toEqual([state, row])
      expect(await Array.fromAsync(wallet.stream('idle', 'log'))).toMatchObject([{ entry: row }])
    }
  })

  it('keeps the value with which it took effect, while new entities get the latest', async () => {
    const withValue = (n: number, more = {}) =>
      release(
        { due: 0, plan: { name: '', days: n }, commission: n },
        { collections: { fees: { cents: 0, tax: n } }, ...more },
      )
    await using t = await run(
      release({ due: 0, plan: { name: '' } }, { collections: { fees: { cents: 0 } } }),
    )
    await t.client.wallet('idle').put('fees', { cents: 1 })
    await t.deploy(withValue(15))

    for (const next of [withValue(20), withValue(20, { version: 2, migrate: identity })]) {
      const { wallet } = await t.deploy(next)

      expect(await wallet('idle').get()).toMatchObject({ plan: { days: 15 }, commission: 15 })
      expect(await wallet('idle').row('fees')).toEqual({ cents: 1, tax: 15 })
      expect(await wallet('new').get()).toMatchObject({ plan: { days: 20 }, commission: 20 })
    }
  })

  it.each([{}, { version: 2, migrate: identity }])(
    'does not keep the mistyped value of a pod that failed: %j',
    async (parts) => {
      const store = await storeWith()
      await using t = await run(release({ due: 0 }), { store })
      await t.client.wallet('idle').set({ due: 1 })
      await failInSetup(release({ due: 0, commission: 1500 }), store)

      await t.deploy(release({ due: 0, commission: 15 }, parts))

      expect(await t.client.wallet('idle').get()).toEqual({ due: 1, commission: 15 })
    },
  )

  it('keeps the value that defaults has corrected, also once that line is gone', async () => {
    await using t = await run(release({ due: 0 }))
    await t.client.wallet('idle').set({ due: 1 })
    await t.deploy(release({ due: 0, commission: 1500 }))

    for (const parts of [{ defaults: { commission: 15 } }, {}]) {
      await t.deploy(release({ due: 0, commission: 20 }, parts))
      expect(await t.client.wallet('idle').get()).toEqual({ due: 1, commission: 15 })
    }
  })

  it('is filled before migrate in a record that is older than the record of shapes', async () => {
    const store = await storeWith({ idle: { cents: 5 } })
    await using t = await run(release({ cents: 0, points: 100 }), { store })
    const migrate = ({ points, ...rest }: Any) => ({ ...rest, credits: points })

    await t.deploy(release({ cents: 0, credits: 0 }, { version: 2, migrate }))

    expect(await t.client.wallet('idle').get()).toEqual({ cents: 5, credits: 100 })
  })

  it('is not given to an old step whose state was a dictionary, and is filled into an object that the step creates', async () => {
    await using t = await run(release({}))
    await t.client.wallet('idle').set({ ann: 11 })
    const migrate = (old: Any, from: number) => (from < 2 ? { game: { scores: old } } : old)
    const later = { game: { scores: {}, level: 2 }, round: 1 }
    await t.deploy(release({ game: { scores: {} } }, { version: 2, migrate }))
    await t.deploy(release(later, { version: 2, migrate }))

    await t.deploy(release(later, { version: 3, migrate }))

    expect(await t.client.wallet('idle').get()).toEqual({
      game: { scores: { ann: 11 }, level: 2 },
      round: 1,
    })
  })

  it('is filled after an old step of migrate that builds a new object', async () => {
    await using t = await run(release({ euros: 0 }))
    await t.client.wallet('idle').set({ euros: 2 })
    const migrate = (old: Any, from: number) => (from === 1 ? { cents: old.euros * 100 } : old)
    await t.deploy(release({ cents: 0 }, { version: 2, migrate }))
    await t.deploy(release({ cents: 0, points: 7 }, { version: 2, migrate }))

    await t.deploy(release({ cents: 0, points: 9 }, { version: 3, migrate }))

    expect(await t.client.wallet('idle').get()).toEqual({ cents: 200, points: 7 })
  })

  it('is not filled into a dictionary or a row that was declared as {}', async () => {
    const v1 = release({ coupons: {} }, { collections: { lines: {} } })
    const v2 = release(
      { coupons: { WELCOME: 1 } },
      { collections: { lines: { cents: 5, note: 'an example' } } },
    )
    await using t = await run(v1)
    await t.client.wallet('ann').put('lines', { cents: 1 })

    for (const next of [v2, v1, v2]) {
      const { wallet } = await t.deploy(next)
      expect([await wallet('ann').get(), await wallet('ann').row('lines')]).toEqual([
        { coupons: {} },
        { cents: 1 },
      ])
    }
  })
})

describe('a field that the code has left out', () => {
  it('does not return in a state, after a release that lacked it', async () => {
    const v1 = release({ trial: true, coupons: { WELCOME: 1, SHIP: 1 } })
    await using t = await run(v1)
    await t.client.wallet('ann').replace({ coupons: { SHIP: 1 } })
    await (await t.deploy(release({ coupons: { SHIP: 1 } }))).wallet('ann').set({ n: 1 })

    await t.deploy(v1)

    expect(await t.client.wallet('ann').get()).toEqual({ coupons: { SHIP: 1 }, n: 1 })
  })

  it('does not return in a row or an entry', async () => {
    const parts = (row: object) => ({ collections: { lines: row }, streams: { log: row } })
    await using t = await run(release({}, parts({ cents: 0 })))
    const { wallet } = await t.deploy(release({}, parts({ cents: 0, coupon: 'W' })))

    await wallet('ann').put('lines', { cents: 1 })
    await wallet('ann').append('log', { cents: 1 })

    expect(await wallet('ann').row('lines')).toEqual({ cents: 1 })
    expect(await Array.fromAsync(wallet.stream('ann', 'log'), ({ entry }: Any) => entry)).toEqual([
      { cents: 1 },
    ])
  })

  it('does not return in a row after a failed pod that lacked it, and is no key of that row', async () => {
    const store = await storeWith()
    await using t = await run(release({}, { collections: { lines: { cents: 0, coupon: 'W' } } }), {
      store,
    })
    await t.client.wallet('ann').put('lines', { cents: 5 })
    await failInSetup(release({}, { collections: { lines: { cents: 0 } } }), store)

    await t.restart()

    expect(await t.client.wallet('ann').row('lines')).toStrictEqual({ cents: 5 })
  })

  it('is no key of its row for a later release, which rowDefaults fills, while an explicit undefined stays', async () => {
    const lines = (sample: object, more = {}) =>
      release({}, { collections: { lines: sample }, ...more })
    await using t = await run(lines({ cents: 0, quantity: 1, due: 0 }))
    await t.client.wallet('ann').put('lines', { cents: 5, due: undefined })

    await t.deploy(lines({}))
    expect(await t.client.wallet('ann').row('lines')).toStrictEqual({ cents: 5, due: undefined })
    await t.deploy(
      lines({ cents: 0, quantity: 1, due: 0 }, { rowDefaults: { lines: { quantity: 2 } } }),
    )
    expect(await t.client.wallet('ann').row('lines')).toStrictEqual({
      cents: 5,
      due: undefined,
      quantity: 2,
    })
  })

  it('does not return in a row that a release without the field has changed', async () => {
    const first = release({}, { collections: { lines: { cents: 0, coupon: 'W' } } })
    const add = async (self: Any) => {
      const row = await self.collection('lines').get('a')
      self.collection('lines').set('a', { ...row, cents: row.cents + 1 })
    }
    await using t = await run(first)
    await t.client.wallet('ann').put('lines', { cents: 5 })
    await (
      await t.deploy(release({}, { collections: { lines: { cents: 0 } }, methods: { add } }))
    )
      .wallet('ann')
      .add()

    await t.deploy(first)

    expect(await t.client.wallet('ann').row('lines')).toStrictEqual({ cents: 6 })
  })

  it('does not return in data that is older than the record of shapes', async () => {
    const store = await storeWith({ ann: { coupons: {} } })
    await using t = await run(release({ coupons: { WELCOME: 1, SHIP: 1 } }), { store })
    await failInSetup(release({ coupons: { SHIP: 1 } }), store)

    await t.restart()

    expect(await t.client.wallet('ann').get()).toEqual({ coupons: {} })
  })

  it('does not return if its name looks like a path', async () => {
    await using t = await run(release({ '.env.local': 1, '.a.100%': 1 }))

    await t.client.wallet('ann').replace({})
    await t.restart()

    expect(await t.client.wallet('ann').get()).toEqual({})
  })

  it('does not return after migrate has dropped it', async () => {
    await using t = await run(release({ orders: 0 }))
    await t.deploy(release({ orders: 0, coupon: 'W' }))
    await Promise.all([
      t.client.wallet('ann').set({ orders: 5 }),
      t.client.wallet('bob').set({ orders: 1 }),
    ])
    const migrate = ({ coupon, orders }: Any) => (orders > 1 ? { orders } : { orders, coupon })
    await t.deploy(release({ orders: 0, coupon: 'W' }, { version: 2, migrate }))

    await t.client.wallet('ann').set({ orders: 6 })
    await t.restart()

    expect(await t.client.wallet('ann').get()).toEqual({ orders: 6 })
    expect(await t.client.wallet('bob').get()).toEqual({ orders: 1, coupon: 'W' })
  })
})

describe('a removed field', () => {
  const first = release(
    { points: 0, limits: { day: 100, used: 0 } },
    { collections: { holds: { cents: 0, fee: 0 } } },
  )
  const second = release({ limits: { day: 100 } }, { collections: { holds: { cents: 0 } } })

  it('is filled before migrate if it returns with a new version', async () => {
    await using t = await run(release({ n: 0, fee: 15 }))
    await (await t.deploy(release({ n: 0 }))).wallet('bob').set({ n: 1 })

    await t.deploy(
      release({ n: 0, fee: 15 }, { accepts: ['fee: number'], version: 2, migrate: identity }),
    )

    expect(await t.client.wallet('bob').get()).toEqual({ n: 1, fee: 15 })
  })

  it('keeps its stored values', async () => {
    await using t = await run(first)
    await t.client.wallet('ann').set({ points: 5 })

    await t.deploy(second)

    expect(await t.client.wallet('ann').get()).toMatchObject({ points: 5 })
  })

  it.each(['a rollback', 'the end of a canary'])(
    'is filled after %s into what the removing release has stored',
    async (end) => {
      await using t = await run(first, { nodes: 2 })
      await t.deploy(second, end === 'a rollback' ? {} : { nodes: ['b'] })
      const ids = Array.from({ length: 12 }, (_, i) => `w${i}`)
      for (const id of ids) {
        const { limits } = await t.client.wallet(id).get()
        await t.client
          .wallet(id)
          .put('holds', 'used' in limits ? { cents: 1, fee: 0 } : { cents: 1 })
      }

      await (end === 'a rollback' ? t.deploy(first) : t.nodes[1].leave())

      for (const id of ids) {
        expect(await t.client.wallet(id).get()).toEqual({
          points: 0,
          limits: { day: 100, used: 0 },
        })
        expect(await t.client.wallet(id).row('holds')).toEqual({ cents: 1, fee: 0 })
      }
    },
  )
})
