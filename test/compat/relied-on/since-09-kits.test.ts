// Tests written for release 0.9.0. Each passes and compiles there too.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { defineApp, entity } from 'troupe'
import { type ActorRef, type Behavior, Behaviors } from 'troupe/actor'
import { type EntityContext, EntityType } from 'troupe/sharding'
import { expectSteady, testApp } from 'troupe/test'
import { BehaviorTestKit, type TestProbe } from 'troupe/testkit'
import { MessageLog } from 'troupe/testkit/cluster'
import 'troupe/testkit/vitest'
import { describe, expect, it, onTestFinished } from 'vitest'

const { fetch: capturedFetch, setTimeout: realTimeout } = globalThis

async function slowMock() {
  const server = createServer((_, response) => setTimeout(() => response.end('420'), 50))
  onTestFinished(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return async () => (await capturedFetch(url)).text()
}

describe.each([undefined, '0.9'] as const)('a test with defaults: %s', (defaults) => {
  const base = { name: 'shop', defaults }

  it('sees no message at a probe when an empty queue replies with undefined', async () => {
    const queue = EntityType.create<ActorRef<string | undefined>>('queue', () => {
      const jobs = ['mail']
      return Behaviors.receive((worker) => {
        worker.tell(jobs.shift())
        return Behaviors.same
      })
    })
    await using t = await testApp(defineApp({ ...base, entities: { queue } }), { nodes: 1 })
    const worker = t.createProbe<string | undefined>()
    for (let i = 0; i < 2; i++) t.client.queue('1').tell(worker.ref)
    expect(await worker.expectMessage()).toBe('mail')
    await worker.expectNoMessage()
  })

  it('gets the reply of a slow mock through a captured fetch, in a method, a send and the test', async () => {
    const price = await slowMock()
    const item = entity('item', {
      state: '',
      methods: { load: async (self) => (self.state = await price()), get: (self) => self.state },
    })
    const cart = entity('cart', {
      state: 0,
      methods: { add: (self) => self.send(item, '2').load() },
    })
    await using t = await testApp(defineApp({ ...base, entities: { item, cart } }), { nodes: 1 })
    expect(await t.client.item('1').load()).toBe('420')
    await t.client.cart('1').add()
    await t.settled()
    expect(await t.client.item('2').get()).toBe('420')
    expect(await price()).toBe('420')
  })

  it('waits for a disposer that hung in an earlier test', { tags: 'long' }, async () => {
    let [hangs, closed] = [true, 0]
    const pool = () => ({
      async [Symbol.asyncDispose]() {
        await new Promise((resolve) => hangs || realTimeout(resolve, 50))
        closed++
      },
    })
    const app = defineApp({ ...base, deps: { pool } })
    await (await testApp(app, { nodes: 2, disposeDeps: true })).stop()
    hangs = false
    await (await testApp(app, { nodes: 2, disposeDeps: true })).stop()
    expect(closed).toBe(2)
  })

  it("uses a probe's matchers in a generic helper, and with not and soft", async () => {
    const echoes = async <M>(probe: TestProbe<M>, message: M) => {
      probe.ref.tell(message)
      await expect(probe).toReceive(message)
    }
    await using t = await testApp(defineApp(base), { nodes: 1 })
    const probe = t.createProbe<{ type: 'Paid' | 'Sent' }>()
    await echoes(probe, { type: 'Paid' } as const)
    expect(probe).not.toHaveReceived({ type: 'Sent' })
    expect.soft(probe).toHaveReceivedExactly([{ type: 'Paid' }])
  })

  it(
    'passes expectSteady with new ids in each round, and more messages than the log keeps',
    { tags: 'long', timeout: 300_000 },
    async () => {
      const visit = EntityType.create<string>('visit', () => Behaviors.ignore)
      const app = defineApp({ ...base, entities: { visit } })
      const steady = expectSteady(app, { nodes: 1 }, async (t, round) => {
        for (let i = 0; i < 200; i++) t.client.visit(`${round}-${i % 10}`).tell('click')
        await t.clock.advance('1s')
      })
      await expect(steady).resolves.toBeDefined()
    },
  )
})

it('wrappers of EntityType.create compile, and accept a context that was built by hand', () => {
  const ids: string[] = []
  const logged: typeof EntityType.create = (name, factory, options) =>
    EntityType.create(name, (context) => (ids.push(context.id), factory(context)), options)
  const factory: (context: EntityContext) => Behavior<string> = () => Behaviors.ignore
  const context: EntityContext = { id: '1', typeName: 'cart', shard: 0, epoch: 1, passivate() {} }
  BehaviorTestKit.create(logged('cart', factory).behavior(context))
  expect(ids).toEqual(['1'])
})

it('MessageLog.hasIntercepted can be assigned', () => {
  const log = new MessageLog(() => 0)
  log.hasIntercepted = true
  expect(log.hasIntercepted).toBe(true)
})
