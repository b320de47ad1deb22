// Programs of release 0.6.1. Each passes and compiles there too.
import {
  type App,
  type Client,
  defineApp,
  type Entities,
  type Entity,
  entity,
  type EntityClient,
  type RequiredDeps,
  type Shape,
} from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import type { RemoteClient } from 'troupe/client'
import { encodeState, HybridClock, mergeState, ORSet } from 'troupe/crdt'
import { ByteWriter } from 'troupe/crdt/wire'
import { ORSetKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'

const counter = entity('counter', {
  state: { count: 0 },
  methods: { add: (self, amount: number) => (self.state.count += amount) },
})
const Echo = EntityType.create<{ type: 'Ping'; replyTo: ActorRef<string> }>('echo', () =>
  Behaviors.receive(({ replyTo }) => (replyTo.tell('pong'), Behaviors.same)),
)

it('generic helper functions over App, Client and RequiredDeps compile and run', async () => {
  const appOf = <M>(main: Entity<M>) => defineApp({ name: 'generic', entities: { main } })
  const widened = <E extends Entities>(app: App<E>): App => app
  const local = <M, D, S extends Shape>(
    client: Client<{ main: Entity<M, D, S> }>,
  ): EntityClient<M, S> => client.main
  const remote = <M, D, S extends Shape>(
    client: RemoteClient<{ main: Entity<M, D, S> }>,
  ): EntityClient<M, S> => client.main
  const depsOf = <M, D>(deps: RequiredDeps<{ main: Entity<M, D> }>): D => deps
  expectTypeOf(remote).toBeFunction()
  expect(depsOf<unknown, { rate: number }>({ rate: 2 }).rate).toBe(2)
  expect(widened(appOf(counter)).name).toBe('generic')

  await using t = await testApp(appOf(counter), { nodes: 1 })
  expect(await local(t.client)('a').add(2)).toBe(2)
})

it("code can read an entity's name from App.entities, whether the entry is a plain entity or a `{ type }` object", () => {
  const namesOf = ({ entities }: App): string[] =>
    Object.values(entities).map((entry) => ('type' in entry ? entry.type.name : entry.name))
  const entities = { counter, echo: { type: Echo, role: 'worker' } }
  expect(namesOf(defineApp({ name: 'listed', entities }))).toEqual(['counter', 'echo'])
})

it('a testApp node has only the roles that its `cluster.roles` option lists', async () => {
  let roles: readonly string[] = []
  const app = defineApp({
    name: 'roles',
    entities: { echo: { type: Echo, role: 'worker', coordinatorRole: 'eu west/1' } },
    setup: ({ cluster }) => void (roles = cluster.settings.roles),
  })
  await using t = await testApp(app, { nodes: 1, cluster: { roles: ['eu west/1'] } })
  expect(roles).toEqual(['eu west/1'])
  await expect(request(t.client.echo('a'), { type: 'Ping' })).rejects.toMatchObject({
    code: 'ASK_TIMED_OUT',
  })
})

it('Parameters<typeof defineApp> and ReturnType<typeof defineApp> work in helpers that handle any App', () => {
  const untyped = JSON.parse('{ "name": "loaded", "entities": {} }')
  const appWith = (options: Partial<Parameters<typeof defineApp>[0]>): App =>
    defineApp({ name: 'made', entities: {}, ...options })
  const entitiesOf = (app: ReturnType<typeof defineApp>): Entities => app.entities
  const apps: App[] = [defineApp(untyped), appWith({})]

  expect(apps.map(entitiesOf)).toEqual([{}, {}])
})

it.each(['encodeState', 'writeChanges', 'an edge client'])(
  'merging a stale ORSet state after a deploy does not bring back a removed element (state saved with %s)',
  { tags: 'long' },
  async (source) => {
    const [Room, Banned] = [ORSetKey.create<string>('room'), ORSetKey.create<string>('banned')]
    const settings = { replicator: { pruneAfterMs: 20_000 } }
    const edge = { read: [Room], authorize: () => true }
    const app = defineApp({ name: 'chat', entities: {}, settings, edge })
    await using t = await testApp(app, { arbiter: true })
    const data = () => t.nodes[1].data
    async function encoded() {
      const room = data().read(Room) as ORSet<string>
      if (source === 'encodeState') return encodeState(room)
      if (source === 'writeChanges') {
        const writer = new ByteWriter()
        room.writeChanges(writer, 0, 1e6)
        return writer.finish()
      }
      const client = await t.openEdge({})
      client.subscribe(Room)
      await client.whenSynced()
      const state = encodeState(client.read(Room) as ORSet<string>)
      await t.run(client.close())
      return state
    }
    await t.run(data().update(Room, (room) => room.add('guest')))
    await t.run(data().update(Banned, (banned) => banned.add('spammer')))
    await t.clock.advance('1s')
    const saved = await encoded()
    await t.deploy(app)
    await t.run(data().update(Room, (room) => room.remove('guest')))
    for (let i = 0; i < 3; i++) await t.clock.advance('1m')

    const mirror = ORSet.create<string>(new HybridClock('mirror', { wallMs: () => 1 }))
    for (const state of [saved, await encoded()]) mergeState(mirror, state)
    await t.run(data().update(Room, (room) => mergeState(room, saved)))

    expect([mirror.toJSON(), data().read(Room)?.toJSON()]).toEqual([[], []])
  },
)
