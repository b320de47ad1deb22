import { TestCluster } from '@troupe/testkit/cluster'
import { defineApp, entity, UserError } from 'troupe'
import { type ActorRef, type Behavior, Behaviors } from 'troupe/actor'
import { tracerOf } from '@troupe/actor/spi'
import { ClusterSingleton } from 'troupe/cluster'
import { ClusterSharding, EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import type { MessageTools, SimulatedNode } from 'troupe/testkit/cluster'
import { runSimulation } from 'troupe/testkit/simulator'
import { describe, expect, it } from 'vitest'

type Command =
  | { type: 'Ping'; replyTo: ActorRef<string> }
  | { type: 'Throw' | 'Stop'; replyTo?: ActorRef<string> }
  | { type: 'Unknown' | 'Passivate' }

/** Replies after an await. */
const Echo = EntityType.create<Command>('echo', (shard) =>
  Behaviors.receive(async (command) => {
    await Promise.resolve()
    if (command.type === 'Throw') throw new Error('price is undefined')
    if (command.type === 'Stop') return Behaviors.stopped
    if (command.type === 'Ping') command.replyTo.tell('Pong')
    if (command.type === 'Passivate') shard.passivate()
    return command.type === 'Unknown' ? Behaviors.unhandled : Behaviors.same
  }),
)
const start = ({ system }: SimulatedNode) => void ClusterSharding.get(system).start(Echo)
const echo = ({ system }: Pick<SimulatedNode, 'system'>, id = '1') =>
  ClusterSharding.get(system).entityRef(Echo, id)
const lines = (t: MessageTools, filter = {}) =>
  t
    .messages(filter)
    .map(({ from, to, message, outcome }) => `${from} ${to} ${message.type ?? message} ${outcome}`)

/** An actor that pings an entity when it starts, and gets the reply in this way. */
function pinger(target: ReturnType<typeof echo>, way: string): Behavior<unknown> {
  return Behaviors.setup((context) => {
    const ping = (replyTo: ActorRef<string>): Command => ({ type: 'Ping', replyTo })
    if (way === 'self') target.tell(ping(context.self))
    if (way === 'adapter') target.tell(ping(context.messageAdapter((reply) => ({ reply }))))
    if (way === 'ask') target.ask(ping, { timeoutMs: 5_000 }).catch(() => {})
    return Behaviors.ignore
  })
}

describe('message recording in TestCluster', () => {
  it.each(['self', 'adapter', 'ask'])(
    'records the sender of a message across nodes, and lets intercept hold the reply (reply target: %s)',
    async (way) => {
      await using t = await TestCluster.start({ start })
      for (const node of t.nodes) {
        const reply = t.intercept({ from: 'echo', to: `pinger-${node.name}`, type: 'Pong' })
        node.system.systemActorOf(pinger(echo(node, 'ä/1'), way), `pinger-${node.name}`)
        const held = await reply
        expect(held).toMatchObject({ node: node.name, from: 'echo/ä/1', message: 'Pong' })
        held.deliver()
        await t.clock.settle()
      }
      expect(lines(t)).toEqual(
        ['a', 'b', 'c'].flatMap((node) => [
          `pinger-${node} echo/ä/1 Ping Handled`,
          `echo/ä/1 pinger-${node} Pong Handled`,
        ]),
      )
      expect(t.messages({ to: 'pinger' })).toEqual([])
    },
  )

  it('records the outcome of each message, and no sender for messages sent by the test', async () => {
    await using t = await TestCluster.start({ nodes: 1, start })
    for (const type of ['Unknown', 'Throw', 'Stop', 'Passivate'] as const)
      echo(t.nodes[0]).tell({ type })
    await t.clock.advance('5s')
    expect(t.messages().map(({ outcome }) => outcome)).toEqual([
      'Unhandled',
      'Failed',
      'Handled',
      'Dropped',
    ])
    expect(t.messages().filter((each) => 'from' in each)).toEqual([])
  })

  it('records a stashed message only once, and records a timer message as sent by the actor to itself', async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const { system } = t.nodes[0]
    const slow = Behaviors.setup<Command | 'Ready'>((context) => {
      context.timers.startSingleTimer('ready', 'Ready', 3_000)
      return Behaviors.receive((message) => {
        if (message === 'Ready') return context.stash(9).unstashAll(Behaviors.empty)
        return (context.stash(9).stash(message), Behaviors.same)
      })
    })
    const proxy = ClusterSingleton.get(system).init({ name: 'slow', behavior: () => slow })
    system.systemActorOf(pinger(proxy as never, 'self'), 'pinger')
    await t.clock.advance('10s')
    expect(lines(t).map((line) => line.replaceAll(/\/instance-\d+/g, ''))).toEqual([
      'pinger singleton-slow Ping Unhandled',
      'singleton-slow singleton-slow Ready Handled',
    ])
  })

  it('keeps only the latest messages, up to 10,000 messages and about 64 MiB', async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const sink = t.nodes[0].system.systemActorOf<unknown>(Behaviors.ignore, 'sink')
    for (let i = 0; i < 21_000; i++) sink.tell(i)
    await t.clock.settle()
    expect([t.messages().length, t.messages()[0]?.message]).toEqual([10_000, 11_000])
    const bytes = new Uint8Array(2 ** 20)
    for (let i = 0; i < 100; i++) sink.tell(bytes)
    await t.clock.settle()
    expect(t.messages()).toHaveLength(64)
    expect(() => t.messages({ too: 'sink' } as never)).toThrow('too')
  })

  it('counts bytes inside class instances toward its memory limit, and tolerates huge or unreadable messages', async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const sink = t.nodes[0].system.systemActorOf<unknown>(Behaviors.ignore, 'sink')
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const text = 'x'.repeat(1e5)
    for (const rows of [proxy, [text, ...Array(1_000).fill('y')], Array(1_000).fill(text)])
      sink.tell({ rows })
    await t.clock.settle()
    expect(t.messages().map(({ outcome }) => outcome)).toEqual(Array(3).fill('Handled'))
    const upload = new (class {
      parts = new Map([[1, new ArrayBuffer(2 ** 20)]])
    })()
    for (let i = 0; i < 100; i++) sink.tell(upload)
    await t.clock.settle()
    expect(t.messages()).toHaveLength(63)
  })

  it('records the reply to context.ask with the outcome Failed if the asking actor throws while handling it', async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const shop = t.createProbe<ActorRef<object>>('shop')
    const buyer = Behaviors.setup<object>((context) => {
      context.ask(
        shop.ref,
        (replyTo: ActorRef<object>) => replyTo,
        { timeoutMs: 5_000 },
        (reply) => reply,
        () => ({}),
      )
      return Behaviors.receive(() => {
        throw new Error('too expensive')
      })
    })
    t.nodes[0].system.systemActorOf(buyer, 'buyer')
    const replyTo = await shop.receiveMessage()
    replyTo.tell({ type: 'Price' })
    await t.clock.settle()
    expect(lines(t, { to: 'buyer' })).toEqual(['shop buyer Price Failed'])
  })

  it('does not change the trace hash or the step count of a simulation', async () => {
    const hashOf = async (isRecorded: boolean) => {
      const begin = (node: SimulatedNode) => {
        if (!isRecorded) Reflect.get(node.system, 'tap').tracer = undefined
        start(node)
      }
      const result = await runSimulation(7, { start: begin, drawsTurns: true }, async (t) => {
        for (const node of t.nodes)
          for (const way of ['self', 'adapter', 'ask'])
            node.system.systemActorOf(pinger(echo(node, way), way), way)
        await t.clock.advance('5s')
        expect([!!tracerOf(t.nodes[0].system), t.messages().length]).toEqual([
          isRecorded,
          isRecorded ? 18 : 0,
        ])
      })
      expect(result.error).toBeUndefined()
      return [result.traceHash, result.steps]
    }
    expect(await hashOf(true)).toEqual(await hashOf(false))
  })
})

describe('TestCluster.intercept', () => {
  it('holds one message while later messages pass, and can deliver it more than once, even after the entity is passivated', async () => {
    await using t = await TestCluster.start({ start })
    const probe = t.createProbe<string>('probe')
    const startedAt = t.clock.now
    const next = t.intercept({ to: 'echo' })
    await new Promise((resolve) => setImmediate(resolve))
    expect(t.clock.now).toBe(startedAt)
    echo(t.nodes[0]).tell({ type: 'Ping', replyTo: probe.ref })
    echo(t.nodes[0]).tell({ type: 'Passivate' })
    const held = await next
    await probe.expectNoMessage()
    void t.intercept({ to: 'echo' })
    held.deliver()
    held.deliver()
    expect(await probe.receiveMessages(2)).toEqual(['Pong', 'Pong'])
    held.drop()
    t.nodes.find(({ name }) => name === held.node)?.crash()
    held.deliver()
    expect(lines(t, { to: 'echo/1' }).map((line) => line.slice(17))).toEqual([
      'Passivate Handled',
      'Ping Handled',
      'Ping Handled',
      'Ping Dropped',
      'Ping Dropped',
    ])
  })

  it('rejects if its predicate throws, and still delivers the message', async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const probe = t.createProbe<string>()
    const next = t.intercept(({ message }) => message.order.id === 1)
    probe.ref.tell('Hello')
    await probe.expectMessage('Hello')
    await expect(next).rejects.toThrow('the predicate of intercept threw for Hello to probe-1')
  })
})

it.each<[string, (t: TestCluster) => Promise<unknown>]>([
  [
    'an ask',
    (t) =>
      t.run(
        echo(t.nodes[0], '2').ask((replyTo) => ({ type: 'Throw', replyTo }), { timeoutMs: 5_000 }),
      ),
  ],
  ['a probe', (t) => t.createProbe().receiveMessage('5s')],
  ['clock.until', (t) => t.clock.until(() => false, '5s')],
  ['intercept', (t) => t.intercept({ type: 'Ping' })],
])(
  "a wait that times out in TestCluster reports an actor's exception and the most recent messages (waiting on %s)",
  async (_, wait) => {
    await using t = await TestCluster.start({ nodes: 1, start })
    echo(t.nodes[0]).tell({ type: 'Throw' })
    await expect(wait(t)).rejects.toMatchObject({
      message: expect.stringMatching(
        /have failed:\n.*price is undefined[^]*\(outside\) → echo\/1 on a: Throw \[Failed: price/,
      ),
      cause: { message: 'price is undefined' },
    })
  },
)

it('TestCluster.diagram returns a Mermaid sequence diagram with special characters in names and messages escaped', async () => {
  await using t = await TestCluster.start({ nodes: 1, start })
  echo(t.nodes[0]).tell({ type: 'Passivate' })
  await t.clock.advance('5s')
  echo(t.nodes[0], '<b>;#').tell({ type: 'Unknown', text: 'a;\nend' } as never)
  await t.clock.advance('5s')
  expect(t.diagram({ last: 1 }).split('\n')).toEqual([
    'sequenceDiagram',
    '  participant p0 as (outside)',
    '  box node a',
    '    participant p1 as echo/#60;b#62;#59;#35;',
    '  end',
    "  p0-xp1: Unknown { text: 'a#59;\\nend' } [Unhandled]",
  ])
})

describe('message recording in testApp', () => {
  const account = entity('account', {
    state: 0,
    methods: {
      add: (self, cents: number) => (self.state += cents),
      refuse() {
        throw new UserError('NO')
      },
      async pay(self): Promise<void> {
        await self.call(account, 'b').add(1)
        self.send(account, 'c').add(2)
        self.send(account, 'c').add(3)
      },
    },
  })
  const app = defineApp({ name: 'bank', entities: { account, echo: Echo } })

  const records = async (real: boolean) => {
    await using t = await testApp(app, { real })
    await t.client.account('a').pay()
    await t.settled()
    await t.client
      .account('a')
      .refuse()
      .catch(() => {})
    expect(lines(t)).toEqual([
      'undefined account/a pay Handled',
      'account/a account/b add Handled',
      'account/a account/c add Handled',
      'account/a account/c add Handled',
      'undefined account/a refuse Failed',
    ])
    for (const node of t.nodes) {
      const probe = node.createProbe<string>()
      echo(node).tell({ type: 'Ping', replyTo: probe.ref })
      await probe.expectMessage('Pong')
    }
    expect(t.messages({ from: 'echo/1' }).map(({ node }) => node)).toEqual(['a', 'b', 'c'])
  }
  it('records entity calls, entity sends and the messages of plain behaviors', () => records(false))
  it(
    'records entity calls, entity sends and the messages of plain behaviors when the app runs in real time',
    { tags: 'long', timeout: 60_000 },
    () => records(true),
  )

  it('lets the retry of a call overtake its intercepted first attempt, and applies the call only once', async () => {
    await using t = await testApp(app)
    const next = t.intercept({ to: 'account', type: 'add' })
    const call = t.client.account('a').add(5)
    const held = await next
    expect([held.message, t.messages()]).toEqual([{ type: 'add', args: [5] }, []])
    expect(await call).toBe(5)
    held.deliver()
    expect(await t.client.account('a').add(0)).toBe(5)
    expect(t.messages()).toHaveLength(3)
  })
})
