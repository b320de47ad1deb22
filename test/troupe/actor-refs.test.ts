import { actor, defineApp, refOf } from 'troupe'
import { type ActorContext, type ActorRef, type Askable, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it('a Set treats refs to the same actor or message adapter as one element, even if they arrive in separate messages', async () => {
  type Toggle = { member: ActorRef<never>; replyTo: ActorRef<number> }
  const room = EntityType.create('room', () => {
    const members = new Set()
    return Behaviors.receive<Toggle>(({ member, replyTo }) => {
      if (!members.delete(member)) members.add(member)
      replyTo.tell(members.size)
      return Behaviors.same
    })
  })
  const adapters = new Map<string, ActorRef<never>>()
  const User = actor('user-session', ({ name }) =>
    Behaviors.setup<string>((context) => {
      adapters.set(name, context.messageAdapter(String))
      return Behaviors.ignore
    }),
  )
  await using t = await testApp(defineApp({ name: 'chat', entities: { room }, actors: [User] }))
  const sizes = []
  for (const node of [...t.nodes, ...t.nodes])
    for (const member of [refOf(node, User), adapters.get(node.name)!])
      sizes.push(await request(refOf(node, room, 'lobby'), { member }))
  expect(sizes).toEqual([1, 2, 3, 4, 5, 6, 5, 4, 3, 2, 1, 0])
})

it('the timeout error mentions a deadlock when an actor awaits a request to itself', async () => {
  type Command = {
    type: 'AtOnce' | 'AfterAwait' | 'NotAwaited' | 'Slow'
    replyTo: ActorRef<string>
  }
  const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
  const asking = (selfOf: (context: ActorContext<Command>) => Askable<Command>) => () =>
    Behaviors.receive<Command>(async ({ type, replyTo }, context) => {
      if (type === 'Slow') return await sleep(200).then(() => Behaviors.same)
      if (type === 'AfterAwait') await sleep(1)
      const asked = request(selfOf(context), { type: 'Slow' }, { timeoutMs: 100 }).catch(
        ({ message }) => replyTo.tell(message),
      )
      if (type !== 'NotAwaited') await asked
      return Behaviors.same
    })
  const Local = actor(
    'local',
    asking(({ self }) => self),
  )
  const Single: typeof Local = actor(
    'single',
    asking((context) => refOf(context, Single)),
    { singleton: true },
  )
  const cart: EntityType<Command> = EntityType.create(
    'cart',
    asking((context) => refOf(context, cart, 'a')),
  )
  await using t = await testApp(
    defineApp({ name: 'shop', entities: { cart }, actors: [Local, Single] }),
  )
  const node = t.nodes[1]
  for (const ref of [refOf(node, Local), refOf(node, Single), refOf(node, cart, 'a')]) {
    expect(await request(ref, { type: 'AtOnce' })).toMatch(/deadlock.*context\.ask/)
    expect(await request(ref, { type: 'AfterAwait' })).toMatch(/deadlock/)
    expect(await request(ref, { type: 'NotAwaited' })).toMatch(/within 100 ms \(waited \d+ ms\)$/)
  }
})
