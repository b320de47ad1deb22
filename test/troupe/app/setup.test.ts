import { defineApp, depsOf, entity, type NodeContext } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const IDS = Array.from({ length: 30 }, (_, i) => `cart-${i}`)
const cart = entity('cart', { state: 0, methods: { add: (self) => ++self.state } })

describe('a node in setup', () => {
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

it('gives behaviors and later factories the dependencies of their node', async () => {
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
