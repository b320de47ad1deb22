import { actor, type App, defineApp, type Entities, entity } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'

const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })

it('defineApp accepts an app without entities, and that app runs and has inferred types', async () => {
  const app = defineApp({
    name: 'shop',
    actors: [actor('idle', () => Behaviors.ignore)],
    deps: { rate: () => 5 },
    setup: ({ deps }) => void expectTypeOf(deps.rate).toEqualTypeOf<number>(),
  })
  await using t = await testApp(app, { nodes: 1 })
  expect((await t.inspect('idle'))[0]?.activity).toBe('idle')
  // @ts-expect-error The app has no such type.
  expect(t.client.counter).toBeUndefined()
})

it('defineApp returns a copy with entities: {} if entities is omitted, and otherwise returns the given object', () => {
  const bare: App = defineApp(Object.freeze({ name: 'shop' }))
  expect(bare).toEqual({ name: 'shop', entities: {} })
  expect(defineApp(bare)).toBe(bare)
})

it('defineApp throws if the entities option is explicitly undefined or misspelled', () => {
  expect(() => defineApp({ name: 'shop', entities: undefined as never })).toThrow('expected an app')
  // @ts-expect-error The option is misspelled.
  expect(() => defineApp({ name: 'shop', entites: { counter } })).toThrow('entites')
  // @ts-expect-error The type argument requires an entry.
  defineApp<{ counter: typeof counter }>({ name: 'shop' })
})

it('types can be derived from defineApp, such as Parameters<typeof defineApp>', () => {
  const keysOf = (options: Parameters<typeof defineApp>[0]) => Object.keys(options.entities)
  const app = defineApp({ name: 'shop', entities: { counter } })
  const untyped = defineApp(JSON.parse('{ "name": "loaded", "entities": {} }'))
  expectTypeOf(app.entities).toEqualTypeOf<{ counter: typeof counter }>()
  // oxlint-disable-next-line typescript/no-explicit-any
  expectTypeOf(defineApp(app as App<any, any>)).toEqualTypeOf<App<any, any>>()
  expectTypeOf<App['entities']>().toEqualTypeOf<Entities>()
  expect(keysOf({ name: 'shop', entities: { counter } })).toEqual(['counter'])
  expect(untyped.entities['counter']).toBeUndefined()
})
