import { type Client, defineApp, entity, type Self } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'

const order = entity('order', {
  state: { cents: 0 },
  deps: {} as { mail: (to: string) => void },
  methods: {
    async place(self, cents: number) {
      self.remind('expire', '30m')
      // @ts-expect-error no such reminder
      self.remind('expired', '30m')
      // @ts-expect-error wrong argument
      self.send(customer, 'c').charge('5')
      self.deps.mail('c')
      return await self.call(customer, 'c').charge(cents)
    },
    total: (self) => self.state.cents,
  },
  reminders: { expire: (self) => self.call(customer, 'c').charge(-self.state.cents) },
})

const customer = entity('customer', {
  state: { owed: 0n },
  methods: {
    charge: (self, cents: number) => (self.state.owed += BigInt(cents)),
    lastTotal: (self) => self.call(order, 'o').total(),
  },
})

it('the client infers the method types of entities that call each other', () => {
  const app = defineApp({
    name: 'shop',
    entities: { order, customer },
    deps: { mail: () => (_to: string) => {} },
  })
  type Shop = Client<typeof app.entities>
  expectTypeOf<ReturnType<Shop['order']>['place']>().toEqualTypeOf<
    (cents: number) => Promise<bigint>
  >()
  expectTypeOf<ReturnType<Shop['customer']>['lastTotal']>().toEqualTypeOf<() => Promise<number>>()
  expectTypeOf<keyof ReturnType<Shop['order']>>().toEqualTypeOf<'place' | 'total'>()
  // @ts-expect-error order needs mail
  defineApp({ name: 'shop', entities: { order } })
  // @ts-expect-error mail has another type
  defineApp({ name: 'shop', entities: { order }, deps: { mail: () => 5 } })
})

it('testApp accepts a stub dependency that has only the members that the entities declare', async () => {
  const mail = () => Object.assign((_to: string) => {}, { connections: 5 })
  const app = defineApp({ name: 'shop', entities: { order, customer }, deps: { mail } })
  const sent: string[] = []
  await using t = await testApp(app, { nodes: 1, deps: { mail: (to: string) => sent.push(to) } })
  t.nodes[0].deps.mail('c')
  expect(sent).toEqual(['c'])
  // @ts-expect-error mail has another type
  void (() => testApp(app, { deps: { mail: 5 } }))
})

it('entity() and defineApp reject invalid definitions with errors that name the mistake', () => {
  expect(() => entity('a|b', { state: 0, methods: {} })).toThrow('"a|b"')
  expect(() => entity('a', { state: 0, methods: {}, version: 2 })).toThrow('needs migrate')
  expect(() => entity('a', { state: { f() {} }, methods: {} })).toThrow('state.f is a function')
  expect(() =>
    defineApp({
      name: 'a',
      entities: { customer, other: entity('customer', { state: 0, methods: {} }) },
    }),
  ).toThrow('two entity types')
  expect(() => defineApp({ name: 'a', entities: { x: { name: 'x' } } })).toThrow('entities.x')
})

const count = (self: Self<{ name: string }>) => self.state.name.length

const shop = entity('shop', {
  state: { name: '' },
  collections: { items: {} as { cents: number } },
  streams: { sales: {} as { sku: string } },
  deps: {} as { mail: (to: string) => void },
  indexes: {
    byName: (state) => [state.name, state.name.length],
    named: (state) => (state.name === '' ? undefined : [true]),
  },
  methods: {
    async sell(self, sku: string) {
      const item = await self.collection('items').get(sku)
      // @ts-expect-error no such collection
      self.collection('sales')
      // @ts-expect-error wrong value
      self.collection('items').set(sku, { cents: '5' })
      // @ts-expect-error wrong entry
      self.append('sales', { sku: 5 })
      // @ts-expect-error no such task
      self.start('restock!')
      self.start('restock', { key: sku })
      self.remind('close', count(self))
      return { seq: self.append('sales', { sku }), cents: item?.cents }
    },
    supplied: (self) => self.call(supplier, 's').firstSale(),
    async first(self) {
      for await (const { entry } of self.stream('sales')) return entry.sku
      return undefined
    },
  },
  reminders: { close: (self) => self.trim('sales', 5) },
  tasks: {
    restock: {
      attempts: 3,
      async run(task) {
        task.deps.mail(task.state.name)
        expectTypeOf(await task.call(supplier, 's').ship(task.key)).toEqualTypeOf<number>()
        const seq = await task.commit((self) => self.append('sales', { sku: task.key }))
        expectTypeOf(seq).toEqualTypeOf<number>()
        // @ts-expect-error no such stream
        task.stream('items')
      },
      failed: (self, error) => void (self.state.name = error.message),
    },
  },
})

const supplier = entity('supplier', {
  state: 0,
  streams: { shipped: '' },
  methods: {
    ship: (self, sku: string) => self.append('shipped', sku),
    firstSale: (self) => self.call(shop, 's').first(),
  },
  tasks: { offer: { run: (task) => task.call(shop, 's').sell('a') } },
})

it('the types of collections, streams, indexes and tasks are inferred, even between entities that call each other', () => {
  const read = async (client: Client<{ shop: typeof shop; customer: typeof customer }>) => {
    // @ts-expect-error no such stream
    client.shop.stream('s', 'items')
    // @ts-expect-error customer has no streams
    client.customer.stream('s', 'sales')
    // @ts-expect-error no such index
    client.shop.find('byAge')
    // @ts-expect-error the first part is a string
    client.shop.find('byName', [5])
    // @ts-expect-error the index has two parts
    client.shop.find('byName', ['a', 1, 2])
    client.shop.find('named', [true])
    for await (const { state } of client.shop.find('byName', ['a'])) return state
    for await (const { entry } of client.shop.stream('s', 'sales')) return entry
    return await client.shop('s').supplied()
  }
  expectTypeOf(read).returns.resolves.toEqualTypeOf<
    { name: string } | { sku: string } | string | undefined
  >()
  expect(shop.name).toBe('shop')
})
