import { defineApp, entity, GCounterKey, LWWMapKey, writeMajority } from 'troupe'
import { BoundedCounterKey, decrementOnDemand, grantOnDemand } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Prices = LWWMapKey.create<string, number>('prices')

describe('durableKeys', () => {
  it('stores the keys that it lists as objects or as names, and no others', async () => {
    const keys = [
      Prices,
      ...['flags', 'unlisted'].map((name) => LWWMapKey.create<string, number>(name)),
    ]
    await using t = await testApp(defineApp({ name: 'shop', durableKeys: [Prices, 'flags'] }), {
      nodes: 1,
    })
    for (const key of keys) await t.run(t.nodes[0].data.update(key, (map) => map.put('tea', 1)))
    await t.restart()

    expect(keys.map((key) => t.nodes[0].data.read(key)?.get('tea'))).toEqual([1, 1, undefined])
  })

  it('refuses a star before the end of a pattern, and suggests the pattern up to it', () => {
    expect(() => defineApp({ name: 'shop', durableKeys: ['cart-*-items'] })).toThrow(
      "'cart-*-items' would match no key; use 'cart-*'",
    )
  })

  it.each([
    ['a function that creates keys', (id: string) => GCounterKey.create(id)],
    ['an entity type', entity('cart', { state: {}, methods: { open() {} } })],
    ['undefined', undefined],
  ])('refuses %s', (_, entry) => {
    expect(() => defineApp({ name: 'shop', durableKeys: [entry as never] })).toThrow(
      'durableKeys must be an array of keys or their names',
    )
  })
})

describe("an entity's self.data", () => {
  const Stock = BoundedCounterKey.create('stock')
  const shop = entity('shop', {
    state: {},
    methods: {
      async price(self, timeoutMs: number | null) {
        const consistency = timeoutMs === null ? writeMajority() : writeMajority({ timeoutMs })
        return self.data
          .update(Prices, (prices) => prices.put('tea', 1), { consistency })
          .then(
            ({ type }) => type,
            ({ message }: Error) => message,
          )
      },
      drop: (self) =>
        self.data.delete(Prices, { consistency: writeMajority() }).then(
          ({ type }) => type,
          ({ message }: Error) => message,
        ),
      sell: (self) => decrementOnDemand(self.data, Stock, 1, { timeoutMs: 1_000 }),
    },
  })
  const app = defineApp({
    name: 'shop',
    entities: { shop },
    setup: ({ data }) => void grantOnDemand(data, Stock),
  })

  it('refuses a majority write without a timeout, and changes nothing', async () => {
    await using t = await testApp(app, { nodes: 1 })
    const refusal = /prices was not changed: in an entity, writeMajority needs a timeoutMs/

    expect(await t.client.shop('1').price(null)).toMatch(refusal)
    expect(t.nodes[0].data.read(Prices)).toBeUndefined()
    expect(await t.client.shop('1').price(800)).toBe('UpdateSuccess')
    expect(await t.client.shop('1').drop()).toMatch(refusal)
    expect(t.nodes[0].data.read(Prices)?.get('tea')).toBe(1)
  })

  it('sells out a stock with decrementOnDemand from entities on all nodes', async () => {
    await using t = await testApp(app)
    await t.nodes[0].data.update(Stock, (stock) => stock.increment(6))
    await t.clock.advance('100ms')
    const sales = Array.from({ length: 9 }, (_, id) => t.client.shop(`${id}`).sell())

    expect((await Promise.all(sales)).filter(Boolean)).toHaveLength(6)
  })
})
