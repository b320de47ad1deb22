// Helpers written to the types of release 0.7.0. Each passes and compiles there too.
import {
  type App,
  defineApp,
  type Entities,
  type Entity,
  entity,
  refOf,
  type RequiredDeps,
} from 'troupe'
import {
  type ClusterHarness,
  type expectSteady,
  exploreApp,
  type ExploreOptions,
  type simulateApp,
  testApp,
  type TestAppOptions,
} from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'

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
  const start = <O extends TestAppOptions>(options: O): Promise<ClusterHarness<Shop>> =>
    testApp(app, options)
  const add = (t: Awaited<ReturnType<typeof testApp<Shop, unknown>>>) =>
    t.client.counter('a').add(1)
  const handleOf = <M>(t: ClusterHarness<Shop>, type: Entity<M>) => refOf(t.nodes[0], type, 'a')

  await using t = await small({})
  await using other = await start({ nodes: 1 })
  expect([await add(t), await handleOf(other, counter).add(2)]).toEqual([1, 2])
})

it('the options parameter of testApp is assignable to TestAppOptions', async () => {
  const small = (options: Parameters<typeof testApp>[1]): TestAppOptions => ({
    ...options,
    nodes: 1,
  })
  const strictly: typeof testApp = (of, options) => testApp(of, { strict: true, ...options })

  await using t = await strictly(app, small({ strict: 'all' }))
  expect(t.nodes).toHaveLength(1)

  type Search = typeof exploreApp | typeof simulateApp | typeof expectSteady
  expectTypeOf<Parameters<Search>[1]['strict']>().toEqualTypeOf<TestAppOptions['strict']>()
})

it('a generic helper can pass its options and scenario on to exploreApp', async () => {
  const search = <E>(
    of: App<E>,
    options: Omit<ExploreOptions, 'deps'>,
    scenario: (t: ClusterHarness<E>) => Promise<void>,
  ) => exploreApp(of, { nodes: 1, ...options }, scenario)
  const { runs } = await search(
    app,
    { faults: [], randomRuns: 2 },
    async (t) => void (await t.client.counter('a').add(1)),
  )
  expect(runs).toBe(2)
})
