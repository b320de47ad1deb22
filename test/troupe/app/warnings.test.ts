import { AssertionError } from 'node:assert'
import { pino } from 'pino'
import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { type DistributedData, LWWMapKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { exploreApp, simulateApp, testApp, type Harness } from 'troupe/test'
import { beforeEach, describe, expect, it, vi } from 'vitest'

class Money {
  cents = 5
  get euros() {
    return this.cents / 100
  }
}
class Price extends Money {}
class Line {
  price: unknown = 5
}

/** Each line is one byte, because other values are frozen. */
const Cart = LWWMapKey.create<string, Uint8Array>('cart-1')
async function addSlowly(data: DistributedData) {
  const line = data.read(Cart)!.get('tea')!
  line[0]!++
  await new Promise((resolve) => setTimeout(resolve, 2_000))
  await data.update(Cart, (cart) => cart.put('tea', line))
}
const Adder = actor('adder', ({ data }) =>
  Behaviors.receive<'Add'>(async () => {
    await addSlowly(data)
    return Behaviors.same
  }),
)
const clerk = entity('clerk', {
  state: {},
  methods: { add: (self) => addSlowly(self.data) },
})
const till = EntityType.create('till', () =>
  Behaviors.receive<{ type: 'Pay' | 'Quote'; amount?: unknown; replyTo: ActorRef<unknown> }>(
    ({ type, replyTo }) => {
      replyTo.tell(type === 'Quote' ? new Money() : 'paid')
      return Behaviors.same
    },
  ),
)
const session = EntityType.create('session', () =>
  Behaviors.setup<string>(({ timers }) => {
    timers.startTimerWithFixedDelay('ping', 'Ping', 3_600_000)
    return Behaviors.receive(() => Behaviors.same)
  }),
)
const app = defineApp({ name: 'shop', entities: { clerk, till, session }, actors: [Adder] })
const strict = 'warnings'

type Tools = Pick<Harness, 'clock' | 'errors'> & {
  nodes: readonly { data: DistributedData }[]
}
const taken = (t: Tools) => t.errors.splice(0).map(({ message }) => message)
async function putTea(t: Tools) {
  const { data } = t.nodes[0]!
  await data.update(Cart, (cart) => cart.put('tea', Uint8Array.of(1)))
  await t.clock.advance(100)
  return data.read(Cart)!.get('tea')!
}
async function changeTea(t: Tools) {
  const line = await putTea(t)
  line[0]!++
}
const failUpdate = (t: Tools, error: Error) =>
  expect(
    t.nodes[0]!.data.update(Cart, () => {
      throw error
    }),
  ).rejects.toBe(error)

let printed: string[]
beforeEach(() => {
  printed = []
  const spy = vi.spyOn(console, 'error').mockImplementation((text) => void printed.push(text))
  return () => spy.mockRestore()
})

describe('a replicated Uint8Array that is mutated in place, outside data.update', () => {
  const report = /changed in place.*put, set or add.*\s+key: cart-1\s+entry: tea/

  it.each([1, 3])(
    'makes stop() reject in a strict test, even after a deploy (%i nodes)',
    async (nodes) => {
      const t = await testApp(app, { nodes, strict, arbiter: true })
      await t.deploy(app)
      await changeTea(t)
      await expect(t.stop()).rejects.toThrow(report)
    },
  )

  it.each(['busy', 'deployed', 'gone'])(
    'makes a strict test fail even if the node is afterward busy, redeployed or has left (node state: %s)',
    async (state) => {
      const Sleeper = actor('sleeper', () =>
        Behaviors.receive<'Sleep'>(async (message, { self }) => {
          await new Promise((resolve) => setTimeout(resolve, 1_000))
          self.tell(message)
          return Behaviors.same
        }),
      )
      const t = await testApp({ ...app, actors: [Sleeper] }, { strict, nodes: 2, arbiter: true })
      await changeTea(t)
      if (state === 'busy') refOf(t.nodes[0], Sleeper).tell('Sleep')
      else await (state === 'gone' ? t.nodes[0].leave() : t.deploy(app))
      await expect(t.stop()).rejects.toThrow(report)
    },
  )

  it('is not reported if a timer that is pending at the end of the test then saves the value with data.update', async () => {
    const t = await testApp(
      {
        ...app,
        http:
          ({ data }) =>
          (_, response) =>
            void (addSlowly(data), response.end()),
      },
      { strict, nodes: 1 },
    )
    const line = await putTea(t)
    await t.fetch('/')
    await t.stop()
    expect([line[0], printed]).toEqual([2, []])
  })

  it("fails simulateApp and exploreApp under strict: 'warnings'", async () => {
    await expect(
      simulateApp(app, { strict, seeds: 1, shrinkRunsMax: 0 }, changeTea),
    ).rejects.toThrow(report)
    await expect(exploreApp(app, { strict }, changeTea)).rejects.toThrow(report)
  })

  it("is printed but does not fail the test under strict: 'all'", async () => {
    const t = await testApp(app, { strict: 'all' })
    await changeTea(t)
    await t.stop()
    expect(printed).toEqual([expect.stringMatching(report)])
  })

  it('is logged after a minute, only once, and only by the node on which the mutation happened', async () => {
    const lines: string[] = []
    const logger = pino({ level: 'warn' }, { write: (line) => void lines.push(line) })
    await using t = await testApp(app, { strict, logger })
    await changeTea(t)
    await t.clock.advance('59s')
    expect(lines).toEqual([])
    for (let i = 0; i < 3; i++) await t.clock.advance('1m')
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ key: 'cart-1', entry: 'tea' }])
    expect(t.nodes.map(({ data }) => data.metrics.changedInPlace)).toEqual([1, 0, 0])
    expect(taken(t)).toEqual([expect.stringMatching(report)])
    expect(printed).toEqual([])
  })

  it('is found within three minutes by the incremental scan of a map with 12,000 entries', async () => {
    await using t = await testApp(app, { strict, nodes: 1 })
    await t.nodes[0].data.update(Cart, (cart) => {
      for (let count = 0; count < 12_000; count++) cart.put(`item-${count}`, Uint8Array.of(count))
    })
    await changeTea(t)
    const found = []
    for (let i = 0; i < 3; i++) {
      await t.clock.advance('1m')
      found.push(taken(t).length)
    }
    expect(found).toEqual([0, 0, 1])
  })

  it('is not reported once its key is deleted', async () => {
    await using t = await testApp(app, { strict, nodes: 1 })
    await changeTea(t)
    await t.clock.advance('30s')
    await t.nodes[0].data.delete(Cart)
    await t.clock.advance('1m')
    expect(printed).toEqual([])
  })

  it('is not reported if an actor follows each mutation with an await and then saves the value with data.update', async () => {
    const t = await testApp(app, { strict, nodes: 1 })
    await putTea(t)
    for (let i = 0; i < 100; i++) refOf(t.nodes[0], Adder).tell('Add')
    await t.clock.advance('199s')
    expect(t.nodes[0].data.read(Cart)?.get('tea')).toEqual(Uint8Array.of(101))
    await t.stop()
    expect(printed).toEqual([])
  })

  it('is not reported if the test ends while the mutating method is still running', async () => {
    const t = await testApp(app, { strict, nodes: 1 })
    const line = await putTea(t)
    t.client
      .clerk('1')
      .add()
      .catch(() => {})
    await t.clock.until(() => line[0] === 2)
    await t.stop()
    expect(printed).toEqual([])
  })
})

describe('an error thrown by a replicated data callback', () => {
  it("is printed and added to t.errors once per distinct error, even after the log's rate limit is reached", async () => {
    await using t = await testApp(app, { strict, nodes: 1 })
    for (let i = 0; i < 20; i++) await failUpdate(t, new Error('no price'))
    expect(taken(t)).toEqual([expect.stringMatching(/callback failed\s+Error: no price/)])
    await failUpdate(t, new Error('no price'))
    t.nodes[0].data.subscribe(Cart, () => {
      throw new Error('no view')
    })
    await putTea(t)
    expect(taken(t)).toEqual([expect.stringContaining('no view')])
    expect(printed).toHaveLength(2)
  })

  it('is added to t.errors after a deploy, even if it has an error code', async () => {
    await using t = await testApp(app, { strict, nodes: 1 })
    await t.deploy(app)
    await failUpdate(t, Object.assign(new Error('no price'), { code: 'INVALID_VALUE' }))
    expect(taken(t)).toEqual([expect.stringContaining('no price')])
  })

  it('is printed but not added to t.errors after an injected fault, and is ignored if it is a timeout', async () => {
    await using t = await testApp(app, { strict })
    t.network.partition(['a'])
    await failUpdate(t, Object.assign(new Error('late'), { code: 'ASK_TIMED_OUT' }))
    await failUpdate(t, new Error('no price'))
    expect(t.errors).toEqual([])
    expect(printed).toEqual([expect.stringContaining('no price')])
  })
})

describe.each([1, 3])('a class instance in a message (%i nodes)', (nodes) => {
  async function warningsOf(message: { type: 'Pay' | 'Quote'; amount?: unknown }) {
    await using t = await testApp(app, { strict, nodes })
    for (const node of t.nodes) await request(refOf(node, till, '1'), message)
    return taken(t)
  }

  it('is not reported if it is a Node.js AssertionError', async () => {
    const amount = new AssertionError({ message: 'no price' })
    expect(await warningsOf({ type: 'Pay', amount })).toEqual([])
  })

  it('is reported once if serialization would lose an inherited getter, even when it is nested in another instance', async () => {
    const amount = [new Line(), Object.assign(new Line(), { price: new Price() })]
    expect(await warningsOf({ type: 'Pay', amount })).toEqual([
      expect.stringContaining('value.amount[1].price loses its class Price'),
    ])
  })

  it('is reported if it is sent as a reply and serialization would lose a getter', async () => {
    expect(await warningsOf({ type: 'Quote' })).toEqual([expect.stringContaining('class Money')])
  })

  it('is not reported if it has only fields, or is an Error, Map, Date or Buffer', async () => {
    class Declined extends Error {}
    const amount = [new Line(), new Declined(), new Map([[1, new Date(0)]]), Buffer.from('a')]
    expect(await warningsOf({ type: 'Pay', amount })).toEqual([])
  })
})

it("strict: 'warnings' reports once per cluster that an actor was passivated before its periodic timer ever fired", async () => {
  await using t = await testApp(app, { strict })
  for (const id of 'abcdef') t.client.session(id).tell('LogIn')
  await t.clock.advance('10m')
  expect(taken(t)).toEqual([expect.stringMatching(/periodic timer.*\s+entityType: session/)])
})
