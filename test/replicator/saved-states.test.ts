import { defineApp } from 'troupe'
import { encodeState, HybridClock, mergeState, ORSet } from 'troupe/crdt'
import { ByteWriter } from 'troupe/crdt/wire'
import { ORSetKey } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it.each(['encodeState', 'writeChanges', 'an edge client'])(
  'merging a stale ORSet state after a deploy does not bring back a removed element (state saved with %s)',
  { tags: 'long' },
  async (source) => {
    const [Room, Banned] = [ORSetKey.create<string>('room'), ORSetKey.create<string>('banned')]
    const settings = { replicator: { pruneAfterMs: 20_000 } }
    const edge = { read: [Room], authorize: () => true }
    const app = defineApp({ name: 'chat', entities: {}, settings, edge })
    await using t = await testApp(app)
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
