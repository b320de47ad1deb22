import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { jsonCodec } from 'troupe/actor/delivery'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { LWWRegisterKey } from 'troupe/replicator'

async function sharded<M>(behavior: Behavior<M>) {
  const type = EntityType.create('desk', () => behavior)
  const t = await testApp(
    defineApp({ name: 'shop', entities: { desk: type as EntityType<never> } }),
    { nodes: 2 },
  )
  return Object.assign(t, { refs: t.nodes.map((node) => refOf(node, type, 'a')) })
}

type Echo = { type: 'Echo'; value?: unknown; replyTo: ActorRef<unknown> }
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
const base = { name: 'shop' }
const app = defineApp({ ...base, entities: { counter, echo } })

it('a reply can contain the same remote actor ref twice, and both copies equal the original', async () => {
  const members: ActorRef<string>[] = []
  type Join = { type: 'Join'; member: ActorRef<string>; replyTo: ActorRef<ActorRef<string>[]> }
  await using t = await sharded(
    Behaviors.receive<Join>(({ member, replyTo }) => {
      members.push(member)
      replyTo.tell([...members])
      return Behaviors.same
    }),
  )
  for (const [i, node] of t.nodes.entries()) {
    const member = node.createProbe<string>().ref
    await request(t.refs[i]!, { type: 'Join', member })
    const list = await request(t.refs[i]!, { type: 'Join', member })
    expect(list.filter((each) => each.equals(member))).toHaveLength(2)
  }
})

it('refuses to send an instance whose class has a getter, unless it has toJSON', async () => {
  class Money {
    readonly #cents = 500
    currency = 'EUR'
    get cents() {
      return this.#cents
    }
  }
  class Price extends Money {}
  class Shown extends Money {
    toJSON() {
      return { cents: this.cents }
    }
  }
  await using t = await testApp(app, { nodes: 2, strict: false })
  const send = (value: object) =>
    Promise.all(t.nodes.map((node) => request(refOf(node, echo, '1'), { type: 'Echo', value })))

  for (const value of [new Money(), new Price()]) {
    await expect(send(value)).rejects.toMatchObject({
      code: 'NOT_SERIALIZABLE',
    })
    expect(() => jsonCodec().encode(value)).toThrow(value.constructor.name)
  }
  expect(await send(new Shown())).toMatchObject([{ cents: 500 }, { cents: 500 }])
})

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
      expect(await request(refOf(node, echo, '1'), { type: 'Echo', value: [value] })).toHaveLength(
        1,
      )
    const reply = await t.nodes[0].data.update(Labels, (register) => register.set(value))
    expect(reply.type).toBe('UpdateSuccess')
  }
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
