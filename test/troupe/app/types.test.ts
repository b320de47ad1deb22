import { type Client, defineApp, entity } from 'troupe'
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

it('infers the methods of entities that call each other', () => {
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

it('accepts a replacement that has only the declared type of a dependency', async () => {
  const mail = () => Object.assign((_to: string) => {}, { connections: 5 })
  const app = defineApp({ name: 'shop', entities: { order, customer }, deps: { mail } })
  const sent: string[] = []
  await using t = await testApp(app, { nodes: 1, deps: { mail: (to: string) => sent.push(to) } })
  t.nodes[0].deps.mail('c')
  expect(sent).toEqual(['c'])
  // @ts-expect-error mail has another type
  void (() => testApp(app, { deps: { mail: 5 } }))
})

it('refuses a wrong definition and names the mistake', () => {
  expect(() => entity('a|b', { state: 0, methods: {} })).toThrow('"a|b"')
  expect(() => entity('a', { state: 0, methods: {}, version: 2 })).toThrow('needs migrate')
  expect(() => entity('a', { state: { f() {} }, methods: {} })).toThrow('state.f is a function')
  expect(() => defineApp({ name: 'a', entities: { customer, other: customer } })).toThrow(
    'two entity types',
  )
  expect(() => defineApp({ name: 'a', entities: { x: { name: 'x' } } })).toThrow('entities.x')
})
