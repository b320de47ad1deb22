import { defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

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

it.each([1_000, 3_000])(
  'retryTimeouts: false with many attempts of %i ms outlasts a crash and restart of the owner',
  async (timeoutMs) => {
    await using t = await testApp(app)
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
