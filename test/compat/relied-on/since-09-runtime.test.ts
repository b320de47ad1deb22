// Programs of release 0.9.0. Each passes and compiles there too.
import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { LWWRegisterKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Echo = { type: 'Echo'; value?: unknown; replyTo: ActorRef<unknown> }

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const replying = (reply: (value: unknown) => unknown) =>
  Behaviors.receive<Echo>(({ value, replyTo }) => {
    replyTo.tell(reply(value) ?? 'ok')
    return Behaviors.same
  })
const echo = EntityType.create('echo', () => replying((value) => value))
const counter = entity('counter', {
  state: 0,
  methods: { add: (self) => ++self.state, echo: (_, value: object) => value },
})

describe.each([undefined, '0.9'] as const)('an app with defaults: %s', (defaults) => {
  const base = { name: 'shop', defaults }
  const app = defineApp({ ...base, entities: { counter, echo } })

  it.each([1_000, 3_000])(
    'retryTimeouts: false with many attempts of %i ms outlasts a crash and restart of the owner',
    async (timeoutMs) => {
      await using t = await testApp(app, { arbiter: true })
      for (const node of t.nodes) await request(refOf(node, echo, '1'), { type: 'Echo' })
      const { node: name } = await t.inspect('echo', '1')
      const owner = t.nodes.find((node) => node.name === name)!
      const ref = refOf(
        t.nodes.find((node) => node !== owner)!,
        echo,
        '1',
      )
      owner.crash()
      const restarted = owner.restart()
      await t.clock.advance(300)
      const options = { attempts: 30, timeoutMs, retryTimeouts: false }
      expect(await request(ref, { type: 'Echo' }, options)).toBe('ok')
      await restarted
    },
  )

  it('sends and stores an empty Proxy that has a default for every key', async () => {
    await using t = await testApp(app)
    expect(await t.client.counter('1').echo(new Proxy({}, { has: () => true }))).toEqual({})
    for (const fallback of [[], 'unknown']) {
      const value = new Proxy(
        {},
        {
          get: (target, key) => Reflect.get(target, key) ?? fallback,
        },
      )
      const Labels = LWWRegisterKey.create<object>('labels')
      expect(await t.client.counter('1').echo(value)).toEqual({})
      for (const node of t.nodes)
        expect(
          await request(refOf(node, echo, '1'), { type: 'Echo', value: [value] }),
        ).toHaveLength(1)
      const reply = await t.nodes[0].data.update(Labels, (register) => register.set(value))
      expect(reply.type).toBe('UpdateSuccess')
    }
  })

  it("sends a copy of a sharded actor's context to another node", async () => {
    const named = EntityType.create('named', (context) =>
      replying(() => ({ ...context, passivate: undefined })),
    )
    await using t = await testApp(defineApp({ ...base, entities: { named } }))
    for (const node of t.nodes)
      expect(await request(refOf(node, named, '1'), { type: 'Echo' })).toMatchObject({ id: '1' })
  })

  it("spreads a sharded actor's context after a field named data", async () => {
    const audited = EntityType.create('audited', (context) =>
      replying(() => {
        const entry = { data: ['login'], ...context }
        return `${entry.id}: ${entry.data.join()}`
      }),
    )
    await using t = await testApp(defineApp({ ...base, entities: { audited } }), { nodes: 1 })
    expect(await request(refOf(t.nodes[0], audited, '1'), { type: 'Echo' })).toBe('1: login')
  })

  it("passes an entity's handle to a local actor", async () => {
    const Adder = actor('adder', () =>
      replying((handle) => void (handle as { add(): unknown }).add()),
    )
    await using t = await testApp(defineApp({ ...app, actors: [Adder] }), { nodes: 1 })
    await request(refOf(t.nodes[0], Adder), { type: 'Echo', value: t.nodes[0].client.counter('1') })
    await t.clock.advance('1s')
    expect(await t.client.counter('1').add()).toBe(2)
  })

  it('repeats a dropped call to an entity within 4 s', async () => {
    await using t = await testApp(app)
    await t.client.counter('1').add()
    const held = t.intercept({ to: 'counter/1' })
    const added = t.client.counter('1', { timeout: '4s' }).add()
    ;(await held).drop()
    expect(await added).toBe(2)
  })

  it('completes the calls of a 2 s partition within 5 s', async () => {
    await using t = await testApp(app)
    await t.client.counter('1').add()
    t.network.partition([(await t.inspect('counter', '1')).node])
    const added = t.nodes.map(({ client }) => client.counter('1', { timeout: '5s' }).add())
    await t.clock.advance('2s')
    t.network.heal()
    await t.clock.advance('3s')
    expect(new Set(await Promise.all(added))).toEqual(new Set([2, 3, 4]))
  })

  it('retries a request whose handler has thrown', async () => {
    let runs = 0
    const Flaky = actor('flaky', () =>
      replying(() => {
        if (++runs === 1) throw new Error('try again')
      }),
    )
    await using t = await testApp(defineApp({ ...base, actors: [Flaky] }), {
      nodes: 1,
      strict: false,
    })
    expect(await request(refOf(t.nodes[0], Flaky), { type: 'Echo' }, { attempts: 2 })).toBe('ok')
  })

  it('catches the overflow of a stash', async () => {
    const Full = actor<Echo>('full', () =>
      Behaviors.receive((message, context) => {
        try {
          for (let i = 0; i < 2; i++) context.stash(1).stash(message)
        } catch (error) {
          message.replyTo.tell((error as { code: string }).code)
        }
        return Behaviors.same
      }),
    )
    await using t = await testApp(defineApp({ ...base, actors: [Full] }), { nodes: 1 })
    expect(await request(refOf(t.nodes[0], Full), { type: 'Echo' })).toBe('STASH_OVERFLOW')
  })

  it('disposes all dependencies at once, starting with the first', async () => {
    const steps: string[] = []
    const dep = (name: string) => () => ({
      async [Symbol.asyncDispose]() {
        steps.push(name)
        await sleep(10)
        steps.push('closed')
      },
    })
    await using t = await testApp(defineApp({ ...base, deps: { a: dep('a'), b: dep('b') } }), {
      nodes: 2,
    })
    await t.nodes[0].leave()
    expect(steps).toEqual(['a', 'b', 'closed', 'closed'])
  })

  it('restarts a receive timeout after a slow handler, unless `ignoring` matches its message', async () => {
    const seen: string[] = []
    const Session = actor<string>('session', () =>
      Behaviors.setup((context) => {
        context.setReceiveTimeout(5_000, 'idle', { ignoring: (message) => message === 'tick' })
        return Behaviors.receive(async (message) => {
          seen.push(message)
          if (message === 'work') await sleep(8_000)
          return Behaviors.same
        })
      }),
    )
    await using t = await testApp(defineApp({ ...base, actors: [Session] }), { nodes: 1 })
    for (const message of ['tick', 'work', 'tick']) refOf(t.nodes[0], Session).tell(message)
    await t.clock.advance('12s')
    expect(seen).toEqual(['tick', 'work', 'tick'])
    await t.clock.advance('2s')
    expect(seen.at(-1)).toBe('idle')
  })
})
