import { AssertionError } from 'node:assert'
import { pino } from 'pino'
import { defineApp, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { type DistributedData, type LWWMap, LWWMapKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { exploreApp, simulateApp, testApp, type Harness } from 'troupe/test'
import { beforeEach, describe, expect, it, vi } from 'vitest'

class Money {
  cents = 5
  euros() {
    return this.cents / 100
  }
}
class Price extends Money {}
class Line {
  price: unknown = 5
}

const Cart = LWWMapKey.create<string, number>('cart-1')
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
const app = defineApp({ name: 'shop', entities: { till, session } })
const strict = 'warnings'

type Tools = Pick<Harness, 'clock' | 'errors'> & {
  nodes: readonly { data: DistributedData }[]
}
const taken = (t: Tools) => t.errors.splice(0).map(({ message }) => message)
async function putTea(t: Tools) {
  await t.nodes[0]!.data.update(Cart, (cart) => cart.put('tea', 1))
  await t.clock.advance(100)
}
async function changeTea(t: Tools) {
  await putTea(t)
  ;(t.nodes[0]!.data.read(Cart) as LWWMap<string, number>).put('tea', 2)
}
/** Starts an update that throws, and does not await it. */
async function failUpdate(t: Tools, error: Error) {
  void t.nodes[0]!.data.update(Cart, () => {
    throw error
  })
  await t.clock.advance(1)
}

let printed: string[]
beforeEach(() => {
  printed = []
  const spy = vi.spyOn(console, 'error').mockImplementation((text) => void printed.push(text))
  return () => spy.mockRestore()
})

describe('a replicated value that is changed outside data.update', () => {
  const report = /changed outside an update.*\s+key: cart-1/

  it.each(['running', 'deployed', 'gone'])(
    'makes stop() reject in a strict test (node state: %s)',
    async (state) => {
      const t = await testApp(app, { strict, nodes: 2, arbiter: true })
      await changeTea(t)
      if (state !== 'running') await (state === 'gone' ? t.nodes[0].leave() : t.deploy(app))
      await expect(t.stop()).rejects.toThrow(report)
    },
  )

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

  it('is logged and counted once, by the node on which the change happened', async () => {
    const lines: string[] = []
    const logger = pino({ level: 'warn' }, { write: (line) => void lines.push(line) })
    await using t = await testApp(app, { strict, logger })
    await changeTea(t)
    await t.clock.advance('1m')
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ key: 'cart-1' }])
    expect(t.nodes.map(({ data }) => data.metrics.changedInPlace)).toEqual([1, 0, 0])
    expect(taken(t)).toEqual([expect.stringMatching(report)])
  })
})

describe('an error of a listener, or of an update that nothing awaits', () => {
  it("is printed and added to t.errors once per distinct error, even after the log's rate limit is reached", async () => {
    await using t = await testApp(app, { strict, nodes: 1 })
    for (let i = 0; i < 20; i++) await failUpdate(t, new Error('no price'))
    expect(taken(t)).toEqual([expect.stringMatching(/nothing awaits it.*Error: no price/s)])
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

  it('is reported once if serialization would lose an inherited method, even when it is nested in another instance', async () => {
    const amount = [new Line(), Object.assign(new Line(), { price: new Price() })]
    expect(await warningsOf({ type: 'Pay', amount })).toEqual([
      expect.stringContaining('value.amount[1].price loses its class Price'),
    ])
  })

  it('is reported if it is sent as a reply and serialization would lose a method', async () => {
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
