import { ActorTestKit, BehaviorTestKit } from '@troupe/testkit'
import * as troupe from 'troupe'
import {
  actor,
  type ActorRef,
  type Behavior,
  Behaviors,
  defineApp,
  EntityType,
  GCounterKey,
  refOf,
  request,
  SupervisorStrategy,
} from 'troupe'
import * as actorLayer from 'troupe/actor'
import * as replicatorLayer from 'troupe/replicator'
import * as shardingLayer from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { afterEach, describe, expect, it, vi } from 'vitest'

type Echo = { type: 'Echo'; value: unknown; replyTo: ActorRef<unknown> }
const echo = Behaviors.handle<Echo>({ Echo: ({ value }) => value })

afterEach(() => void vi.restoreAllMocks())

describe('Behaviors.handle', () => {
  it.each([
    0,
    '',
    null,
    undefined,
    { tag: 'stopped' },
    { tag: 'receive', onMessage() {}, mark: 'troupe.behavior' },
  ])(
    "sends a handler's return value as the reply, and keeps the current behavior: %j",
    async (value) => {
      await using kit = ActorTestKit.create()
      const ref = kit.spawn(echo)
      expect(await request(ref, { type: 'Echo', value })).toBe(value)
      expect(await request(ref, { type: 'Echo', value: 2 })).toBe(2)
    },
  )

  it('awaits a returned promise or thenable before it replies and handles the next message', async () => {
    await using kit = ActorTestKit.create()
    const [ref, probe] = [kit.spawn(echo), kit.createProbe<unknown>()]
    // oxlint-disable-next-line unicorn/no-thenable -- query builders return such objects
    const thenable = { then: (resolve: (value: number) => void) => setTimeout(resolve, 1, 1) }
    for (const value of [thenable, Promise.resolve(2), 3])
      ref.tell({ type: 'Echo', value, replyTo: probe.ref })
    for (const value of [1, 2, 3]) await probe.expectMessage(value)
  })

  const second = Behaviors.handle<Echo>({ Echo: () => 'second' })
  it.each<[string, Behavior<Echo>]>([
    ['handle', second],
    ['setup', Behaviors.setup(() => second)],
    ['supervise', Behaviors.supervise(second).onFailure(SupervisorStrategy.resume)],
    ['orElse', Behaviors.orElse(Behaviors.empty, second)],
    ['withResource', Behaviors.withResource({ open() {}, close() {} }, () => second)],
    ['logMessages', Behaviors.logMessages(second)],
  ])(
    'switches to a behavior that a handler returns or resolves to, and sends no reply (behavior: %s)',
    async (_, next) => {
      await using kit = ActorTestKit.create()
      for (const value of [next, Promise.resolve(next)]) {
        const [ref, probe] = [kit.spawn(echo), kit.createProbe<unknown>()]
        ref.tell({ type: 'Echo', value, replyTo: probe.ref })
        ref.tell({ type: 'Echo', value: 'first', replyTo: probe.ref })
        await probe.expectMessage('second')
      }
    },
  )

  it('treats the result of context.delegate as a behavior, not as a reply', async () => {
    await using kit = ActorTestKit.create()
    const pair = Behaviors.orElse(Behaviors.empty, second)
    const [ref, probe] = [
      kit.spawn(
        Behaviors.handle<Echo>({ Echo: (message, context) => context.delegate(pair, message) }),
      ),
      kit.createProbe<unknown>(),
    ]
    ref.tell({ type: 'Echo', value: 1, replyTo: probe.ref })
    await probe.expectMessage('second')
    await probe.expectNoMessage(5)
  })

  it.each([
    { type: 'Other' },
    { type: 'toString' },
    { type: 'constructor' },
    { type: '__proto__' },
    { type: ['Echo'] },
    {},
    'Echo',
    null,
  ])('returns Behaviors.unhandled for a message without a matching handler: %j', (message) => {
    const kit = BehaviorTestKit.create(echo)
    kit.run(message as never)
    expect(kit.returnedBehavior).toBe(Behaviors.unhandled)
  })

  it('accepts a class instance as the handlers object, binds `this`, and even calls a handler named valueOf', async () => {
    type Get = { type: 'Get' | 'valueOf'; replyTo: ActorRef<number> }
    class Handlers {
      readonly #value = 7
      readonly valueOf = () => 8
      Get() {
        return this.#value
      }
    }
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(Behaviors.handle<Get>(new Handlers()))
    expect([await request(ref, { type: 'Get' }), await request(ref, { type: 'valueOf' })]).toEqual([
      7, 8,
    ])
  })

  it('treats a replyTo that is not an actor ref as an ordinary field', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.handle<{ type: 'Mail'; replyTo: string }>({ Mail() {} }),
    )
    kit.run({ type: 'Mail', replyTo: 'help@example.com' })
    expect(kit.returnedBehavior).toBe(Behaviors.same)
  })

  it('passes signals such as PostStop to the function given as its second argument', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(
      Behaviors.handle<{ type: 'Stop' }>(
        { Stop: () => Behaviors.stopped },
        ({ type }) => (probe.ref.tell(type), Behaviors.same),
      ),
    )
    ref.tell({ type: 'Stop' })
    await probe.expectMessage('PostStop')
  })

  it('rejects a function in place of the handlers object, and suggests Behaviors.receive', () => {
    expect(() => Behaviors.handle<Echo>((() => 1) as never)).toThrow('use Behaviors.receive')
  })
})

describe('a reply of undefined', () => {
  type Ping = { type: 'Ping'; replyTo: ActorRef<void> }
  const Pinged = actor<Ping>('pinged', () => Behaviors.handle({ Ping() {} }), { singleton: true })

  it('reaches a request, a message adapter and a test probe, from the same node or another node', async () => {
    const Pinger = actor<
      { type: 'Go'; replyTo: ActorRef<string> } | { type: 'Done'; replyTo: ActorRef<string> }
    >('pinger', () =>
      Behaviors.handle({
        Go({ replyTo }, context) {
          refOf(context, Pinged).tell({
            type: 'Ping',
            replyTo: context.messageAdapter(() => ({ type: 'Done', replyTo })),
          })
          return Behaviors.same
        },
        Done: () => 'adapted',
      }),
    )
    await using t = await testApp(defineApp({ name: 'pings', actors: [Pinged, Pinger] }), {
      nodes: 2,
    })
    const probe = t.createProbe<void>()
    for (const node of t.nodes) {
      expect(await request(refOf(node, Pinged), { type: 'Ping' })).toBeUndefined()
      expect(await request(refOf(node, Pinger), { type: 'Go' })).toBe('adapted')
      const own = node.createProbe<void>()
      refOf(node, Pinged).tell({ type: 'Ping', replyTo: own.ref })
      expect(await own.receiveMessage()).toBeUndefined()
    }
    refOf(t.nodes[0], Pinged).tell({ type: 'Ping', replyTo: probe.ref })
    await t.clock.advance('1s')
    await expect(probe.expectNoMessage()).rejects.toThrow('undefined')
  })

  it("is dropped with a warning if replyTo is an ordinary actor's ref", async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {})
    const Sink = actor<void>('sink', () => Behaviors.ignore)
    await using t = await testApp(defineApp({ name: 'pings', actors: [Pinged, Sink] }), {
      nodes: 1,
    })
    refOf(t.nodes[0], Pinged).tell({ type: 'Ping', replyTo: refOf(t.nodes[0], Sink) })
    await t.clock.advance('1s')
    expect(printed.mock.calls).toEqual([[expect.stringContaining('a mailbox cannot carry it')]])
    expect(t.errors.splice(0)).toHaveLength(1)
  })
})

describe('the main entry point of the troupe package', () => {
  it('re-exports Behaviors, EntityType, key factories and consistency levels as the same objects as the underlying packages', () => {
    const replicated = Object.entries(replicatorLayer).filter(([name]) =>
      /Key$|^(read|write|keyOf|Replicate$)/.test(name),
    )
    const { Behaviors: behaviors, request: ask, SupervisorStrategy: strategies } = actorLayer
    const expected = {
      Behaviors: behaviors,
      request: ask,
      SupervisorStrategy: strategies,
      EntityType: shardingLayer.EntityType,
    }
    expect(replicated.length).toBeGreaterThan(25)
    for (const [name, value] of [...Object.entries(expected), ...replicated])
      expect(Reflect.get(troupe, name), name).toBe(value)
  })

  it("provides an EntityType whose factory receives the node's replicated data", async () => {
    const Views = GCounterKey.create('views')
    const Page = EntityType.create<{ type: 'View'; replyTo: ActorRef<string> }>(
      'page',
      ({ data }) =>
        Behaviors.handle({
          View: async () => (await data.update(Views, (views) => views.increment())).type,
        }),
    )
    await using t = await testApp(defineApp({ name: 'pages', entities: { page: Page } }), {
      nodes: 1,
    })
    expect(await request(t.client.page('a'), { type: 'View' })).toBe('UpdateSuccess')
    expect(t.nodes[0].data.read(Views)?.value).toBe(1)
  })

  it('provides an EntityType whose context has an enumerable `data` field', async () => {
    const Page = EntityType.create<{ type: 'Fields'; replyTo: ActorRef<string[]> }>(
      'page',
      (entity) =>
        Behaviors.handle({ Fields: () => (entity.data.isComplete ? Object.keys(entity) : []) }),
    )
    await using t = await testApp(defineApp({ name: 'pages', entities: { page: Page } }), {
      nodes: 1,
    })
    expect(await request(t.client.page('a'), { type: 'Fields' })).toEqual([
      'id',
      'typeName',
      'shard',
      'epoch',
      'passivate',
      'data',
    ])
  })
})
