import {
  type App,
  type Client,
  defineApp,
  type Entities,
  entity,
  type Entity,
  type EntityClient,
  refOf,
  type RequiredDeps,
  type Shape,
} from 'troupe'
import {
  type Harness,
  exploreApp,
  type ExploreOptions,
  testApp,
  type TestAppOptions,
} from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'
import { type ActorRef, Behaviors } from 'troupe/actor'
import type { RemoteClient } from 'troupe/client'
import { EntityType } from 'troupe/sharding'

const counter = entity('counter', {
  state: 0,
  methods: { add: (self, amount: number) => (self.state += amount) },
})
const till = entity('till', {
  deps: {} as { rate: number },
  state: 0,
  methods: { rate: (self) => self.deps.rate },
})
const app = defineApp({ name: 'shop', entities: { counter } })
const priced = defineApp({ name: 'shop', entities: { till }, deps: { rate: () => 2 } })
type Shop = typeof app.entities
const Echo = EntityType.create<{ type: 'Ping'; replyTo: ActorRef<string> }>('echo', () =>
  Behaviors.receive(({ replyTo }) => (replyTo.tell('pong'), Behaviors.same)),
)
const entities = { counter }
const base = defineApp({ name: 'base', entities, deps: { rate: () => 2 } })
type Base = App<typeof entities, { rate: number }>

it('generic helpers that derive one app from another with defineApp compile and run', async () => {
  const checked = <A extends App>(base: A): App => defineApp(base)
  const renamed = <A extends App>(base: A): App => defineApp({ ...base, name: 'shop' })
  const extended = <O extends Partial<Pick<App, 'settings' | 'actors'>>>(extra: O): App<Shop> =>
    defineApp({ name: 'shop', entities: { counter }, ...extra })
  const withDeps = <E extends Entities, D extends RequiredDeps<E>>(
    base: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => defineApp<E, D>(base)
  const inferred = <E extends Entities, D extends RequiredDeps<E>>(
    base: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => base
  const wrapped: typeof defineApp = (base) => defineApp(base)
  const either = (isLarge: boolean): App<Shop> =>
    defineApp(
      isLarge
        ? { name: 'shop', entities: { counter }, workConcurrency: 9 }
        : { name: 'shop', entities: { counter } },
    )
  const options: Parameters<typeof defineApp>[0] = { name: 'shop', entities: {} }
  const apps: App[] = [
    checked(app),
    renamed(app),
    extended({}),
    withDeps<Shop, unknown>(app),
    inferred<Shop, unknown>(app),
    wrapped(app),
    either(true),
    options,
    defineApp<Shop>(app),
    ...[app].map(defineApp),
  ]
  expect(new Set(apps.map(({ name }) => name))).toEqual(new Set(['shop']))
  expect(defineApp(app)).toBe(app)

  const cheaper = defineApp({ ...priced, deps: { rate: () => 1 } })
  await using t = await testApp(cheaper, { nodes: 1 })
  expect(await t.client.till('a').rate()).toBe(1)
})

it("an app's setup hook can use `this`, the client and the resolved dependencies", async () => {
  const seen: string[] = []
  const hooked = defineApp({
    name: 'shop',
    entities: { counter },
    deps: { city: async ({ system }) => system.name.length, rate: () => 2 },
    setup({ client, deps }) {
      seen.push(this.name, this.entities.counter.name, deps.rate.toFixed(), typeof client.counter)
    },
  })
  await using _ = await testApp(hooked, { nodes: 1 })
  expect(seen).toEqual(['shop', 'counter', '2', 'function'])
})

it('helpers that derive their parameter types from testApp compile and run', async () => {
  const small = (options: Parameters<typeof testApp>[1]) => testApp(app, { ...options, nodes: 1 })
  const start = <O extends TestAppOptions>(options: O): Promise<Harness<Shop>> =>
    testApp(app, options)
  const add = (t: Awaited<ReturnType<typeof testApp<Shop, unknown>>>) =>
    t.client.counter('a').add(1)
  const handleOf = <M>(t: Harness<Shop>, type: Entity<M>) => refOf(t.nodes[0], type, 'a')

  await using t = await small({})
  await using other = await start({ nodes: 1 })
  expect([await add(t), await handleOf(other, counter).add(2)]).toEqual([1, 2])
})

it('a generic helper can pass its options and scenario on to exploreApp', async () => {
  const search = <E>(
    of: App<E>,
    options: Omit<ExploreOptions, 'deps'>,
    scenario: (t: Harness<E>) => Promise<void>,
  ) => exploreApp(of, { nodes: 1, ...options }, scenario)
  const { runs } = await search(
    app,
    { faults: [], randomRuns: 2 },
    async (t) => void (await t.client.counter('a').add(1)),
  )
  expect(runs).toBe(2)
})

it('generic helper functions over App, Client and RequiredDeps compile and run', async () => {
  const appOf = <M>(main: Entity<M>) => defineApp({ name: 'generic', entities: { main } })
  const widened = <E extends Entities>(app: App<E>): App => app
  const local = <M, D, S extends Shape>(
    client: Client<{ main: Entity<M, D, S> }>,
  ): EntityClient<M, S> => client.main
  const remote = <M, D, S extends Shape>(
    client: RemoteClient<{ main: Entity<M, D, S> }>,
  ): EntityClient<M, S> => client.main
  const depsOf = <M, D>(deps: RequiredDeps<{ main: Entity<M, D> }>): D => deps
  expectTypeOf(remote).toBeFunction()
  expect(depsOf<unknown, { rate: number }>({ rate: 2 }).rate).toBe(2)
  expect(widened(appOf(counter)).name).toBe('generic')

  await using t = await testApp(appOf(counter), { nodes: 1 })
  expect(await local(t.client)('a').add(2)).toBe(2)
})

it("code can read an entity's name from App.entities, whether the entry is a plain entity or a `{ type }` object", () => {
  const namesOf = ({ entities }: App): string[] =>
    Object.values(entities).map((entry) => ('type' in entry ? entry.type.name : entry.name))
  const entities = { counter, echo: { type: Echo, role: 'worker' } }
  expect(namesOf(defineApp({ name: 'listed', entities }))).toEqual(['counter', 'echo'])
})

it('Parameters<typeof defineApp> and ReturnType<typeof defineApp> work in helpers that handle any App', () => {
  const untyped = JSON.parse('{ "name": "loaded", "entities": {} }')
  const appWith = (options: Partial<Parameters<typeof defineApp>[0]>): App =>
    defineApp({ name: 'made', entities: {}, ...options })
  const entitiesOf = (app: ReturnType<typeof defineApp>): Entities => app.entities
  const apps: App[] = [defineApp(untyped), appWith({})]

  expect(apps.map(entitiesOf)).toEqual([{}, {}])
})

it('defineApp accepts a configuration whose type has fields that are not app options', () => {
  interface Config extends Base {
    readonly owner?: string
  }
  const config: Config = base
  const loose: Base & Record<string, unknown> = { ...base }
  const untyped = defineApp({ ...JSON.parse('{}'), name: 'base', entities })

  expectTypeOf(defineApp(config)).toEqualTypeOf<Base>()
  expectTypeOf(defineApp(loose)).toEqualTypeOf<Base>()
  expect(untyped.entities['counter']).toBe(counter)
})
