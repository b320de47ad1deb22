// Programs of release 0.10.0. Each passes and compiles there too.
import { actor, defineApp, EntityType, refOf } from 'troupe'
import { type ActorRef, Behaviors, request, SupervisorStrategy } from 'troupe/actor'
import { DurableState, Effect, memoryStore, Persistence } from 'troupe/persistence'
import { postgresStore } from 'troupe/persistence/postgres'
import { testApp } from 'troupe/test'
import { ActorTestKit } from 'troupe/testkit'
import { describe, expect, it, vi } from 'vitest'

type Count = { type: 'Add'; replyTo: ActorRef<number> } | { type: 'Crash' }
type Get = { type: 'Get'; replyTo: ActorRef<string | undefined> }

const counter = (onRecovered = () => {}) =>
  Behaviors.supervise(
    DurableState.behavior<Count, number>({
      id: 'counter|1',
      empty: 0,
      onRecovered,
      onCommand(count, command) {
        if (command.type === 'Crash') throw new Error('a bad command')
        return Effect.persist(count + 1, (next) => command.replyTo.tell(next))
      },
    }),
  ).onFailure(SupervisorStrategy.restart())

describe.each([undefined, '0.10'] as const)('a program with defaults: %s', (defaults) => {
  const base = { name: 'shop', defaults }

  it('gets replies from a stored actor after each of many short outages, on a stopped clock', async () => {
    await using kit = ActorTestKit.create({ defaults })
    let failures = 0
    const store = memoryStore({
      fault: ({ type }) => (type === 'Load' && failures-- > 0 ? 'FailsBefore' : undefined),
    })
    Persistence.start(kit.system, { store })
    const ref = kit.spawn(counter())
    for (let count = 1; count <= 40; count++) {
      expect(await request(ref, { type: 'Add' })).toBe(count)
      failures = 3
      ref.tell({ type: 'Crash' })
    }
  })

  it('gets a reply from a stored actor whose onRecovered throws 50 times, on a stopped clock', async () => {
    await using kit = ActorTestKit.create({ defaults })
    Persistence.start(kit.system, { store: memoryStore() })
    let failures = 50
    const onRecovered = () => {
      if (failures-- > 0) throw new Error('the cache is not ready')
    }
    expect(await request(kit.spawn(counter(onRecovered)), { type: 'Add' })).toBe(1)
  })

  it('prints nothing when a forwarded request gets undefined as its only reply', async () => {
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

  it('passes a strict test in which the first of two replies is undefined', async () => {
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
})

it.each([
  'postgresql://shop:a,b@127.0.0.1/shop',
  'postgresql://shop:a,b@c@127.0.0.1:5432/shop',
  'postgresql://127.0.0.1/shop,eu',
  'postgresql://127.0.0.1?options=-c%20search_path=a,b',
  'postgresql://127.0.0.1/shop?application_name=a,b@c',
  'postgresql:///shop?host=/run/a,b',
  'postgresql://%2Frun%2Fa,b/shop',
])('a store accepts a comma outside the host of its URL: %s', (url) => {
  expect(() => postgresStore({ url })).not.toThrow()
})
