import { actor, defineApp, depsOf, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { ClusterSingleton } from 'troupe/cluster'
import { GCounterKey } from 'troupe/replicator'
import { type EntityRef, EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { CapturedLogs } from 'troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Command = { type: 'Count'; replyTo: ActorRef<string> } | { type: 'Fail' }

/** Replies with its label and the number of requests so far. */
function counting(label: string) {
  let count = 0
  return Behaviors.receive<Command>((message) => {
    if (message.type === 'Fail') throw new Error('bad message')
    message.replyTo.tell(`${label}${++count}`)
    return Behaviors.same
  })
}

const count = (ref: Pick<EntityRef<Command>, 'ask'>) =>
  ref.ask<string>((replyTo) => ({ type: 'Count', replyTo }), { timeoutMs: 60_000 })

const Local = actor('local', ({ name }) => counting(name))
const Single = actor('single', ({ name }) => counting(name), { singleton: true })
const Sharded = EntityType.create('sharded', ({ id }) => counting(id))
const stored = entity('stored', { state: 0, methods: { add: (self) => ++self.state } })
const app = defineApp({
  name: 'shop',
  entities: { byKey: Sharded, stored },
  actors: [Local, Single],
})

describe('the app runtime', () => {
  it('runs one instance of an actor() on each node by default, and one in the whole cluster with singleton: true', async () => {
    await using t = await testApp(app)
    const replies = []
    for (const definition of [Local, Single])
      for (const node of t.nodes) replies.push(await count(refOf(node, definition)))
    expect(replies).toEqual(['a1', 'b1', 'c1', 'a1', 'a2', 'a3'])
    expect(new Set(t.messages().map(({ to }) => to))).toEqual(new Set(['local', 'single']))
  })

  it.each([
    [{ stopTimeoutMs: 1_000 }, 'stopTimeoutMs of actor jobs applies only to a singleton'],
    [{ bufferSize: 10 }, 'bufferSize of actor jobs applies only to a singleton'],
    [{ singleton: true, stopTimeoutMs: -1 }, 'must be a whole number from 0 to 3600000, got -1'],
    [{ singleton: true, bufferSize: Infinity }, 'from 0 to 1000000, got Infinity'],
  ])('rejects invalid actor() options: %j', (options, text) => {
    expect(() => actor('jobs', () => Behaviors.empty, options)).toThrow(text)
  })

  it('applies the stopTimeoutMs and bufferSize options to a singleton', async () => {
    const hanging = () => Behaviors.receive<string>(() => new Promise(() => {}))
    const Jobs = actor('jobs', hanging, { singleton: true, stopTimeoutMs: 2_000, bufferSize: 3 })
    const logs = new CapturedLogs()
    const jobs = defineApp({ name: 'shop', entities: {}, actors: [Jobs] })
    await using t = await testApp(jobs, { nodes: 2, logger: logs.logger, strict: false })
    const [a, b] = t.nodes
    refOf(b, Jobs).tell('first')
    const left = a.leave()
    await t.clock.until(() => !ClusterSingleton.get(b.system).locations.get('jobs'))
    for (let i = 0; i < 5; i++) refOf(b, Jobs).tell('later')
    await t.clock.advance('2s')

    expect(b.system.deadLetters.counts.get('SingletonBufferFull')).toBe(2)
    expect(logs.matching({ pattern: /stopped by force/ })).toHaveLength(1)
    await left
  })

  it.each([Local, Single])(
    'restarts a failed actor with fresh state, and keeps its mailbox: $name',
    async (each) => {
      await using t = await testApp(app, { nodes: 1, strict: false })
      const ref = refOf({ system: t.nodes[0].system }, each)
      await t.run(count(ref))
      ref.tell({ type: 'Fail' })
      expect(await t.run(count(ref))).toBe('a1')
    },
  )

  it("rejects a request with MAILBOX_FULL when an actor's mailboxCapacity is reached", async () => {
    const hanging = Behaviors.receive<Command>(() => new Promise(() => {}))
    const Slow = actor('slow', () => hanging, { mailboxCapacity: 2 })
    const logs = new CapturedLogs()
    await using t = await testApp({ ...app, actors: [Slow] }, { nodes: 1, logger: logs.logger })
    const ref = refOf(t.nodes[0], Slow)
    for (let i = 0; i < 2; i++) ref.tell({ type: 'Fail' })
    await expect(count(ref)).rejects.toMatchObject({ code: 'MAILBOX_FULL' })
    await t.nodes[0].leave()
    expect(logs.matching({ pattern: /did not finish its mailbox/ })).toHaveLength(1)
  })

  it("starts actors after the app's dependencies are created, and early enough to reply to requests from setup()", async () => {
    const Labelled = actor('labelled', ({ system }) =>
      counting(depsOf<{ label: string }>(system).label),
    )
    const replies: string[] = []
    await using _ = await testApp(
      defineApp({
        name: 'shop',
        entities: {},
        actors: [Labelled, Single],
        deps: { label: () => Promise.resolve('x') },
        async setup(node) {
          replies.push(await count(refOf(node, Labelled)), await count(refOf(node, Single)))
        },
      }),
    )
    expect(replies.sort()).toEqual(['a1', 'a2', 'a3', 'x1', 'x1', 'x1'])
  })

  it('on shutdown, stops sharded actors and singletons, then per-node actors in reverse order, and then disposes the dependencies', async () => {
    const events: string[] = []
    const Closes = GCounterKey.create('closes')
    const closing = (name: string, afterMs: number, last = () => {}) =>
      Behaviors.withResource(
        {
          open: () => name,
          async close() {
            await new Promise((resolve) => setTimeout(resolve, afterMs))
            events.push(name)
            last()
          },
        },
        () => counting(name),
      )
    const First = actor('first', ({ data }) =>
      closing('first', 4_000, () => void data.update(Closes, (n) => n.increment())),
    )
    const Stuck = actor<'Hang'>('stuck', () => Behaviors.receive(() => new Promise(() => {})))
    await using t = await testApp(
      defineApp({
        name: 'shop',
        entities: { shard: EntityType.create('shard', () => closing('shard', 4_000)) },
        actors: [
          First,
          Stuck,
          actor('single', () => closing('single', 8_000), { singleton: true }),
          actor('last', () => closing('last', 1_000)),
        ],
        deps: { file: () => ({ [Symbol.dispose]: () => void events.push('file') }) },
      }),
      { nodes: 2 },
    )
    await count(t.client.shard('x'))
    refOf(t.nodes[0], Stuck).tell('Hang')
    await t.nodes[0].leave()
    expect(events).toEqual(['shard', 'single', 'last', 'first', 'file'])
    expect(t.nodes[1].data.read(Closes)?.value).toBe(1)
  })

  it('starts a newly added singleton when only some nodes run the new release', async () => {
    const before = { ...app, actors: [] }
    await using t = await testApp(before)
    const replies: string[] = []
    const next = defineApp({
      ...app,
      setup: async (node) => replies.push(await count(refOf(node, Single))),
    })
    await t.deploy(next, { nodes: ['b', 'c'] })
    expect(replies).toEqual(['b1', 'b2'])
    const startedAt = t.clock.now()
    await t.deploy(before, { nodes: ['b'] })
    expect(await count(refOf(t.nodes[2], Single))).toBe('c1')
    expect(t.clock.now() - startedAt).toBeLessThan(15_000)
    await t.nodes[0].leave()
    const leftAt = t.clock.now()
    await t.nodes[2].leave()
    expect(t.clock.now() - leftAt).toBeLessThan(10_000)
  })

  it('does not start a singleton on a second node when the oldest member starts it late, after a slow setup()', async () => {
    const byHand = defineApp({
      name: 'shop',
      entities: {},
      async setup({ system, name }) {
        const singletons = ClusterSingleton.get(system)
        await new Promise((resolve) => setTimeout(resolve, 8_000))
        singletons.init({ name: 'single', behavior: () => counting(name) })
      },
    })
    await using t = await testApp(byHand, { nodes: 2 })
    await t.deploy(defineApp({ name: 'shop', entities: {}, actors: [Single] }), { nodes: ['b'] })
    await t.restart()
    expect(await count(refOf(t.nodes[1], Single))).toBe('a1')
  })

  it('does not move shards to a node whose new release fails in setup()', async () => {
    await using t = await testApp(app)
    const ids = 'uvwxyz'.split('')
    const countAll = () => Promise.all(ids.map((id) => count(t.client.byKey(id))))
    await t.nodes[2].leave()
    await countAll()
    const setup = () =>
      new Promise((_, reject) => setTimeout(reject, 20_000, new Error('no prices')))
    await expect(t.deploy({ ...app, setup }, { nodes: ['c'] })).rejects.toThrow('no prices')
    expect(await countAll()).toEqual(ids.map((id) => `${id}2`))
  })

  it.each<[string, () => unknown]>([
    ['two actors are named local', () => defineApp({ ...app, actors: [Local, Local] })],
    [
      'an actor and an entity type are named byKey',
      () => defineApp({ ...app, actors: [actor('byKey', () => Behaviors.ignore)] }),
    ],
    ['actors[0] must come from actor()', () => defineApp({ ...app, actors: [Sharded as never] })],
    ['actors must be an array', () => defineApp({ ...app, actors: { Local } as never })],
    ['list an actor() in actors', () => defineApp({ name: 'shop', entities: { Local } })],
    ['replicator is reserved', () => actor('replicator', () => Behaviors.ignore)],
    ['the name of an actor', () => actor('a/b', () => Behaviors.ignore)],
    ['needs a synchronous function', () => actor('x', Behaviors.ignore as never)],
    ['Behaviors.withResource', () => actor('x', (async () => {}) as never)],
    ['singelton', () => actor('x', () => Behaviors.ignore, { singelton: true } as never)],
  ])('rejects an invalid actor definition with an explanatory error: %s', (message, define) => {
    expect(define).toThrow(message)
  })
})

describe('refOf', () => {
  it('lets an actor reach a local actor, a singleton, an EntityType and an entity()', async () => {
    const Caller = actor('caller', () =>
      Behaviors.receive<{ replyTo: ActorRef<unknown[]> }>(async ({ replyTo }, context) => {
        const refs = [refOf(context, Local), refOf(context, Single), refOf(context, Sharded, 'x')]
        replyTo.tell(await Promise.all([...refs.map(count), refOf(context, stored, 'x').add()]))
        return Behaviors.same
      }),
    )
    await using t = await testApp({ ...app, actors: [Caller, Local, Single] })
    const reply = refOf(t.nodes[1], Caller).ask<unknown[]>((replyTo) => ({ replyTo }), {
      timeoutMs: 10_000,
    })
    expect(await reply).toEqual(['b1', 'a1', 'x1', 1])
  })

  it("returns refs that keep working after a deploy replaces the app's actor definitions", async () => {
    await using t = await testApp(app, { nodes: 2 })
    const [a] = t.nodes
    const [local, sharded, handle] = [
      refOf(a, Local),
      refOf(a, Sharded, 'x'),
      refOf(a, stored, 'x'),
    ]
    expectTypeOf(local).toEqualTypeOf<ActorRef<Command>>()
    expectTypeOf(sharded).toEqualTypeOf<EntityRef<Command>>()
    expectTypeOf(await handle.add()).toEqualTypeOf<number>()
    await t.deploy({ ...app, actors: [actor('local', () => counting('next')), Single] })
    expect([await count(local), await count(sharded), await handle.add()]).toEqual([
      'next1',
      'x1',
      2,
    ])
  })

  it('returns refs that a test can send to another node inside a message', async () => {
    type Target = Pick<EntityRef<Command>, 'tell'>
    const Forwarder = actor(
      'forwarder',
      () =>
        Behaviors.receive<{ to: Target; replyTo: ActorRef<string> }>(({ to, replyTo }) => {
          to.tell({ type: 'Count', replyTo })
          return Behaviors.same
        }),
      { singleton: true },
    )
    await using t = await testApp({ ...app, actors: [Local, Forwarder] })
    const [, b] = t.nodes
    const via = (to: Target) =>
      refOf(b, Forwarder).ask<string>((replyTo) => ({ to, replyTo }), { timeoutMs: 10_000 })
    expect([await via(refOf(b, Local)), await via(refOf(b, Sharded, 'x'))]).toEqual(['b1', 'x1'])
    const real = refOf({ system: b.system }, Local)
    expect([real.equals(refOf(b, Local)), refOf(b, Local).equals(real)]).toEqual([true, true])
  })

  it('returns a handle whose list() yields the ids of an entity() type, both in an actor and in a test', async () => {
    const Lister = actor('lister', (node) =>
      Behaviors.receive<{ replyTo: ActorRef<string> }>(async ({ replyTo }) => {
        for await (const id of refOf(node, stored).list()) replyTo.tell(id)
        return Behaviors.same
      }),
    )
    await using t = await testApp(
      defineApp({ name: 'shop', entities: { other: stored }, actors: [Lister] }),
    )
    const [a] = t.nodes
    await refOf(a, stored, 'x').add()

    const ids = [await request(refOf(a, Lister), {})]
    for await (const id of refOf(a, stored).list()) ids.push(id)
    expect(ids).toEqual(['x', 'x'])
  })

  it('reaches a singleton from an entity method or task, but tells a method to use self.call for an entity() type', async () => {
    const sender = entity('sender', {
      state: '',
      methods: {
        async ask(self) {
          self.start('report')
          return [await count(refOf(self, Single)), await count(refOf(self, Sharded, 'x'))]
        },
        // @ts-expect-error A nested call needs `self.call`.
        call: (self) => void refOf(self, stored, 'x'),
      },
      tasks: { report: { run: async (task) => void (await count(refOf(task, Single))) } },
    })
    await using t = await testApp(
      defineApp({ name: 'shop', entities: { sender, stored, Sharded }, actors: [Single] }),
      { logger: new CapturedLogs().logger },
    )

    expect(await t.client.sender('1').ask()).toEqual(['a1', 'x1'])
    await t.settled()
    expect(await count(refOf(t.nodes[0], Single))).toBe('a3')
    await expect(t.client.sender('1').call()).rejects.toThrow('use self.call')
  })

  it('throws a specific error for an unknown definition, a missing or extra id, or an invalid first argument', async () => {
    await using t = await testApp({ ...app, actors: [Single] }, { nodes: 1 })
    const [a] = t.nodes
    expect(() => refOf(a, Local)).toThrow(/no actor\(\) named local; add it to actors.*: single/)
    const Other = EntityType.create('stored', () => Behaviors.ignore)
    expect(() => refOf(a, Other, 'x')).toThrow(/no EntityType named stored.*: sharded/)
    // @ts-expect-error An entity type needs an id.
    expect(() => refOf(a, Sharded)).toThrow('pass an id')
    // @ts-expect-error An actor has no id.
    expect(() => refOf(a, Single, 'x')).toThrow('pass no id')
    expect(() => refOf(t as never, Single)).toThrow('such as t.nodes[0]')
    expect(() => refOf(a, 'single' as never)).toThrow('must come from actor()')
  })
})
