import { defineApp, depsOf, entity, type NodeContext } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { memoryStore } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const IDS = Array.from({ length: 30 }, (_, i) => `cart-${i}`)
const cart = entity('cart', { state: 0, methods: { add: (self) => ++self.state } })

describe("a node that is still running the app's setup()", () => {
  it('gets no shards while another node is ready', async () => {
    let setupMs = 0
    const app = defineApp({
      name: 'shop',
      entities: { cart },
      async setup() {
        if (setupMs > 0) await sleep(setupMs)
      },
    })
    await using t = await testApp(app, { nodes: 2 })
    const owners = async (): Promise<readonly string[]> => {
      await Promise.all(IDS.map((id) => t.client.cart(id).add()))
      const inspections = await Promise.all(IDS.map((id) => t.inspect('cart', id)))
      return [...new Set(inspections.map(({ node }) => node))].sort()
    }
    await t.nodes[1].leave()

    setupMs = 40_000
    const restarted = t.nodes[1].restart()
    await t.clock.advance('30s')
    expect(t.nodes[0].cluster.state.members).toHaveLength(2)
    expect(await owners()).toEqual(['a'])

    await t.run(restarted)
    await t.clock.advance('30s')
    expect(await owners()).toEqual(['a', 'b'])
  })

  it('can call entities when all nodes start together', async () => {
    const app = defineApp({
      name: 'shop',
      entities: { cart },
      async setup({ client }) {
        await Promise.all(IDS.map((id) => client.cart(id).add()))
      },
    })

    await using t = await testApp(app, { sharding: { hostsMin: 3 } })

    expect(await t.client.cart('cart-0').add()).toBe(4)
  })
})

describe("an app's setup() that waits for a reminder to run", () => {
  let hasRates = false
  let failingWrites = 0
  const board = entity('board', { state: 0, methods: { post: () => void (hasRates = true) } })
  const fetcher = entity('fetcher', {
    state: 0,
    methods: { begin: (self, delayMs: number) => self.remind('fetch', delayMs, { every: '1h' }) },
    queries: { read: (self) => self.state },
    reminders: { fetch: (self) => self.send(board, 'a').post() },
  })
  const app = defineApp({ name: 'rates', entities: { board, fetcher } })
  async function waitForRates(): Promise<void> {
    for (let i = 0; i < 40; i++) if (!hasRates) await sleep(1_000)
    expect(hasRates).toBe(true)
  }

  it.each([
    { nodes: 1, delayMs: 0, failures: 0 },
    { nodes: 3, delayMs: 15_000, failures: 0 },
    { nodes: 1, delayMs: 500, failures: 2 },
  ])(
    "completes if setup() first calls a method of the reminder's entity: %j",
    async ({ nodes, delayMs, failures }) => {
      hasRates = false
      const store = memoryStore({
        fault: ({ type }) => (type === 'Write' && failingWrites-- > 0 ? 'FailsBefore' : undefined),
      })
      const setup: typeof app.setup = async ({ client }) => {
        await client.fetcher('a').begin(delayMs)
        failingWrites = failures
        await waitForRates()
      }
      await using t = await testApp({ ...app, setup }, { nodes, store })
      expect(t.nodes).toHaveLength(nodes)
    },
  )

  it("completes if setup() first queries the reminder's entity", async () => {
    hasRates = false
    await using t = await testApp(app, { nodes: 1 })
    await t.client.fetcher('a').begin(20_000)
    const setup: typeof app.setup = ({ client }) => client.fetcher('a').read().then(waitForRates)
    await t.deploy({ ...app, setup })
    expect(hasRates).toBe(true)
  })
})

it("depsOf returns the node's dependencies, both in an actor behavior and in the factory of a later dependency", async () => {
  type Deps = { first: string; second: string }
  const greeter = EntityType.create<{ replyTo: ActorRef<string> }>('greeter', () =>
    Behaviors.setup(({ system }) =>
      Behaviors.receive(({ replyTo }) => {
        replyTo.tell(depsOf<Deps>(system).second)
        return Behaviors.same
      }),
    ),
  )
  const deps = {
    first: () => 'real',
    second: ({ system }: NodeContext) => `${depsOf<Deps>(system).first} and second`,
  }
  const app = defineApp({ name: 'deps', entities: { greeter }, deps })
  await using t = await testApp(app, { deps: { first: 'fake' } })
  expect(
    await t.client.greeter('g').ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 5_000 }),
  ).toBe('fake and second')
})
