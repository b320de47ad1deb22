import { actor, defineApp, EntityType, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'

type Get = { type: 'Get'; replyTo: ActorRef<string | undefined> }
const base = { name: 'shop' }

it('a test prints nothing when a forwarded request gets undefined as its only reply', async () => {
  using printed = vi.spyOn(console, 'error')
  const cache = EntityType.create('cache', () => Behaviors.handle<Get>({ Get: () => undefined }))
  const Front = actor('front', () =>
    Behaviors.handle<Get>({
      Get(message, context) {
        refOf(context, cache, '1').tell(message)
        return Behaviors.same
      },
    }),
  )
  await using t = await testApp(defineApp({ ...base, actors: [Front], entities: { cache } }), {
    strict: 'warnings',
  })
  for (const node of t.nodes)
    expect(await request(refOf(node, Front), { type: 'Get' })).toBeUndefined()
  await t.settled()
  expect(printed).not.toHaveBeenCalled()
})

it('a strict test passes if the first of two replies is undefined', async () => {
  using _ = vi.spyOn(console, 'error').mockImplementation(() => {})
  const Caches = actor('caches', () =>
    Behaviors.receive<Get>(({ replyTo }) => {
      for (const cached of [undefined, 'tea']) replyTo.tell(cached)
      return Behaviors.same
    }),
  )
  await using t = await testApp(defineApp({ ...base, actors: [Caches] }), {
    nodes: 1,
    strict: 'warnings',
  })
  expect(await request(refOf(t.nodes[0], Caches), { type: 'Get' })).toBeUndefined()
  await t.settled()
  expect(t.errors).toEqual([])
})
