import { type ActorRef, Behaviors } from '@troupe/actor'
import type { MessageType, StandardSchema } from '@troupe/cluster'
import { registerWireValue } from '@troupe/cluster/spi'
import { encodeState, GCounter, LWWMap, mergeState, ORMap, ORSet } from '@troupe/crdt'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

interface Order {
  readonly type: string
  readonly amount?: unknown
  readonly note?: unknown
}

/** What an actor on `node` has heard, and its ref as `from` knows it. */
function listenerOn(node: SimulatedNode, from: SimulatedNode) {
  const heard: unknown[] = []
  const listener = node.system.systemActorOf<Order>(
    Behaviors.receive((message) => {
      heard.push(message)
      return Behaviors.same
    }),
    'listener',
  )
  return { heard, ref: node.refFor(from, listener) as ActorRef<Order> }
}

const schemaOf = (validate: (value: Order) => unknown): StandardSchema => ({
  '~standard': {
    version: 1,
    vendor: 'by hand',
    validate: (value) => validate(value as Order) as { readonly value: unknown },
  },
})
const positive = schemaOf((order) =>
  typeof order.amount === 'number' && order.amount > 0
    ? { value: { type: order.type, amount: order.amount } }
    : { issues: [{ message: 'amount must be above 0' }, { message: 'and a number' }] },
)

describe('a message whose type has a schema', () => {
  const types: readonly MessageType[] = [
    { type: 'Pay', schema: positive },
    { type: 'Slow', schema: schemaOf(() => new Promise(() => {})) },
    {
      type: 'Buggy',
      schema: schemaOf(() => {
        throw new Error('planted')
      }),
    },
  ]

  it("is delivered as the schema's output, and dropped with a log entry if validation fails", async () => {
    const logs = new CapturedLogs()
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { messageTypes: types },
      logger: () => logs.logger,
    })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)

    ref.tell({ type: 'Pay', amount: 5, note: 'not in the schema' })
    ref.tell({ type: 'Pay', amount: -1 })
    ref.tell({ type: 'Slow' })
    ref.tell({ type: 'Buggy' })
    ref.tell({ type: 'Free', note: 'nobody has registered it' })
    await cluster.clock.advance('2s')

    expect(heard).toEqual([
      { type: 'Pay', amount: 5 },
      { type: 'Free', note: 'nobody has registered it' },
    ])
    expect(b.cluster.metrics.dropped.get('InvalidMessage')).toBe(3)
    const lines = logs.withPhrase('message refused').map(({ fields }) => fields)
    expect(lines.map((fields) => [fields['messageType'], fields['detail']])).toEqual([
      ['Pay', 'amount must be above 0; and a number'],
      ['Slow', 'its validator failed'],
      ['Buggy', 'its validator failed'],
    ])
  })

  it('keeps its order among other messages when the validator is asynchronous', async () => {
    let calls = 0
    const schema = schemaOf(async (order) => {
      calls++
      if (order.amount === 0) throw new Error('rejected')
      return positive['~standard'].validate(order)
    })
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { messageTypes: [{ type: 'Pay', schema }] },
    })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)
    const sent = [1, -1, 2, 0, 3].flatMap((amount) => [
      { type: 'Pay', amount },
      { type: 'Free', amount: 9 },
    ])

    for (const message of sent) ref.tell(message)
    await cluster.clock.advance('500ms')

    expect(heard).toEqual(sent.filter(({ amount }) => amount > 0))
    expect(calls).toBe(5)
    expect(b.cluster.metrics.dropped.get('InvalidMessage')).toBe(2)
  })

  it('makes an ask reject with INVALID_MESSAGE if validation fails, and the path of the invalid field is logged', async () => {
    const logs = new CapturedLogs()
    const schema = schemaOf(() => ({ issues: [{ message: 'must be above 0', path: ['amount'] }] }))
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { messageTypes: [{ type: 'Pay', schema }] },
      logger: () => logs.logger,
    })
    const [a, b] = cluster.nodes
    const { ref } = listenerOn(b, a)
    const pay = (replyTo: ActorRef<string>) => ({ type: 'Pay', amount: -1, replyTo })

    const paid = ref.ask(pay, { timeoutMs: 60_000 }).catch((error: unknown) => error)

    expect(await cluster.run(paid)).toMatchObject({ code: 'INVALID_MESSAGE' })
    expect(logs.withPhrase('message refused')[0]?.fields['detail']).toBe('amount: must be above 0')
  })

  it('causes only 10 log entries when 500 such messages fail validation', async () => {
    const logs = new CapturedLogs()
    await using cluster = await TestCluster.start({
      nodes: 2,
      settings: { messageTypes: types },
      logger: () => logs.logger,
    })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)

    for (let i = 0; i < 500; i++) ref.tell({ type: 'Pay', amount: -1 })
    ref.tell({ type: 'Pay', amount: 1 })
    await cluster.clock.advance('1s')

    expect(heard).toEqual([{ type: 'Pay', amount: 1 }])
    expect(logs.withPhrase('message refused')).toHaveLength(10)
    expect(b.cluster.metrics.dropped.get('InvalidMessage')).toBe(500)
  })

  it('is not validated if the sender and the receiver are on the same node', async () => {
    await using cluster = await TestCluster.start({ nodes: 1, settings: { messageTypes: types } })
    const [a] = cluster.nodes
    const { heard, ref } = listenerOn(a, a)

    ref.tell({ type: 'Pay', amount: -1 })
    await cluster.clock.settle()

    expect(heard).toEqual([{ type: 'Pay', amount: -1 }])
  })
})

describe('a message whose type has a codec', () => {
  const coin: MessageType<Order> = {
    type: 'Coin',
    codec: {
      encode: ({ amount }) => Uint8Array.of(Number(amount)),
      decode: (bytes) => ({ type: 'Coin', amount: bytes[0] }),
    },
  }

  it('is serialized by that codec, and dropped on a node that has not registered it (actor-ts #450)', async () => {
    await using cluster = await TestCluster.start({
      nodes: 3,
      settings: ({ name }) => ({ messageTypes: name === 'c' ? [] : [coin] }),
    })
    const [a, b, c] = cluster.nodes
    const [atB, atC] = [listenerOn(b, a), listenerOn(c, a)]

    for (const ref of [atB.ref, atC.ref]) {
      ref.tell({ type: 'Coin', amount: 7, note: 'not in the bytes' })
      ref.tell({ type: 'Other' })
    }
    await cluster.clock.advance('1s')

    expect(atB.heard).toEqual([{ type: 'Coin', amount: 7 }, { type: 'Other' }])
    expect(atC.heard).toEqual([{ type: 'Other' }])
    expect(c.cluster.metrics.dropped.get('UnknownMessageType')).toBe(1)
  })
})

describe('the messageTypes setting', () => {
  it('is rejected with INVALID_SETTING if it lists a type twice', async () => {
    const twice = { nodes: 1, settings: { messageTypes: [{ type: 'A' }, { type: 'A' }] } }

    await expect(TestCluster.start(twice)).rejects.toMatchObject({ code: 'INVALID_SETTING' })
  })
})

describe('CRDTs and other registered classes in a remote message', () => {
  const replica = {
    id: 'r1',
    stamp: () => ({ wallMs: 1_000, counter: 0, replica: 'r1' }),
    observe: () => true,
  }

  it('CRDTs arrive as copies of the same class with the state at send time, and put() on a received LWWMap throws', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)
    const counter = GCounter.create(replica)
    counter.increment(41)
    const names = ORSet.create<string>(replica)
    names.add('ada')
    const prices = LWWMap.create<string, number>(replica)
    prices.put('apple', 3)
    const carts = ORMap.of<string, ORSet<string>>(ORSet).create(replica)
    carts.update('ada', (cart) => cart.add('apple'))

    ref.tell({
      type: 'State',
      amount: counter,
      note: [names, new Map([['prices', prices]]), carts],
    })
    counter.increment(1)
    await cluster.clock.advance('1s')

    const [state] = heard as unknown as readonly [
      {
        amount: GCounter
        note: [ORSet<string>, Map<string, unknown>, ORMap<string, ORSet<string>>]
      },
    ]
    expect(state.amount).toBeInstanceOf(GCounter)
    expect(state.amount.value).toBe(41)
    expect([...state.note[0].values()]).toEqual(['ada'])
    expect(state.note[2].toJSON()).toEqual({ ada: ['apple'] })
    const copy = state.note[1].get('prices') as LWWMap<string, number>
    expect(copy.get('apple')).toBe(3)
    expect(() => copy.put('apple', 4)).toThrow(/a copy without a clock/)
  })

  it('a GCounter that appears twice in a message arrives as two independent copies, whose increments both survive a merge', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)
    const counter = GCounter.create(replica)
    counter.increment(1)
    ref.tell({ type: 'State', amount: [counter, counter] })
    await cluster.clock.advance('1s')

    const [first, second] = (heard[0] as { amount: [GCounter, GCounter] }).amount
    first.increment(1)
    second.increment(1)

    mergeState(first, encodeState(second))
    expect(first.value).toBe(3)
  })

  it('instances of a custom class keep their class if it is registered with registerWireValue (actor-ts #1386)', async () => {
    registerWireValue<Money>({
      name: 'test-money',
      Class: Money,
      write: ({ cents }) => cents,
      read: (cents, system) => new Money(Number(cents), system.name),
    })
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)

    ref.tell({ type: 'Pay', amount: new Money(250, 'nobody') })
    await cluster.clock.advance('1s')

    const { amount } = heard[0] as { readonly amount: Money }
    expect(amount).toBeInstanceOf(Money)
    expect(amount).toMatchObject({ cents: 250, readBy: 'test' })
  })

  it('an ask rejects with NOT_DELIVERED if the receiving node has not registered a class in the request', async () => {
    // All nodes of a test know the same classes. So it is written under a name that nobody knows.
    const names = ['test-ghost']
    registerWireValue<Ghost>({
      get name() {
        return names.shift() ?? 'test-unheard-of'
      },
      Class: Ghost,
      write: () => null,
      read: () => new Ghost(),
    })
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const { heard, ref } = listenerOn(b, a)
    const question = (replyTo: ActorRef<string>) => ({ type: 'Haunt', note: new Ghost(), replyTo })

    const asked = ref.ask(question, { timeoutMs: 60_000 }).catch((error: unknown) => error)

    expect(await cluster.run(asked)).toMatchObject({
      code: 'NOT_DELIVERED',
      message: expect.stringContaining('(UnknownMessageType)'),
    })
    expect(heard).toEqual([])
    expect(b.cluster.metrics.dropped.get('UnknownMessageType')).toBe(1)
  })
})

class Ghost {}

class Money {
  readonly cents: number
  readonly readBy: string

  constructor(cents: number, readBy: string) {
    this.cents = cents
    this.readBy = readBy
  }
}
