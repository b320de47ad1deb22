import { encodeState, type ORSet } from '@troupe/crdt'
import { ORSetKey, PNCounterMapKey, writeAll } from '@troupe/replicator'
import { defineApp } from 'troupe'
import { expect, it } from 'vitest'
import { simulateApp } from '../kits/simulator.ts'
import { seeds } from './seeds.ts'

const Room = ORSetKey.create<number>('room')
const Stored = ORSetKey.create<number>('stored')
const Banned = ORSetKey.create<number>('banned')
const Likes = PNCounterMapKey.create<string>('likes')
const ALL = { consistency: writeAll({ timeoutMs: 3_000 }) }
const app = defineApp({
  name: 'chat',
  entities: {},
  durableKeys: ['stored'],
  settings: { replicator: { pruneAfterMs: 20_000 } },
})

it('an ORSet drops the replica ids of former nodes under faults and deploys, and no removed element reappears', async () => {
  await simulateApp(app, { arbiter: true, seeds: seeds(4) }, async (t) => {
    const running = () => t.nodes.filter(({ isRunning }) => isRunning)
    const removed = new Set<number>()
    const writers = new Set<string>()
    let [guests, likes] = [0, 0]
    t.always('no removed guest returns, and no like counts twice', () => {
      for (const { data } of running().filter((node) => node.data.isComplete)) {
        for (const key of [Room, Stored])
          expect((data.read(key)?.toJSON() ?? []).filter((guest) => removed.has(guest))).toEqual([])
        expect(data.read(Likes)?.get('ann') ?? 0).toBeLessThanOrEqual(likes)
      }
    })
    const visit = async () => {
      const { data } = running()[t.random.below(running().length)]!
      const guest = ++guests
      const replace = (set: ORSet<number>) => {
        for (const each of set.toJSON()) set.remove(each)
        set.add(guest)
      }
      const old = (data.read(Room)?.toJSON() ?? []).filter((each) => data.read(Stored)?.has(each))
      const members = data.isComplete ? running().map((node) => node.data.self) : []
      writers.add(data.self)
      likes++
      const writes = Promise.all([
        data.update(Room, replace, ALL),
        data.update(Stored, replace, ALL),
        data.update(Banned, (banned) => banned.add(guest)),
        data.update(Likes, (map) => map.increment('ann')),
      ])
      writes.then(
        (replies) => {
          // A node that is down or evicted has not confirmed the removal, and may return with the guest.
          const isEverywhere =
            members.length === 3 && replies.every(({ type }) => type === 'UpdateSuccess')
          const holders = running().filter((node) =>
            old.some(
              (each) => node.data.read(Stored)?.has(each) || node.data.read(Room)?.has(each),
            ),
          )
          if (isEverywhere && running().length === 3 && holders.length === 0)
            for (const each of old) removed.add(each)
        },
        () => {},
      )
      await t.clock.advance(4_000 + t.random.below(20_000))
    }
    for (const step of t.workload('steps', ['deploy', 'faults', 'deploy', 'faults'])) {
      for (let i = 0; i < 3; i++) await visit()
      if (step === 'deploy') await t.deploy(app)
      // The faults begin at about the time when the ids are dropped.
      for (let i = t.random.below(6); i > 0; i--) await visit()
      if (step === 'faults') await t.faults({ duration: '40s' })
    }
    await visit()
    await t.clock.advance('1m')
    await t.clock.advance('1m')

    const members = running().map(({ data }) => data.self)
    expect(removed.size).toBeGreaterThan(0)
    for (const { data } of t.nodes) {
      const state = new TextDecoder().decode(encodeState(data.read(Room) as ORSet<number>))
      expect([...writers].filter((id) => !members.includes(id) && state.includes(id))).toEqual([])
    }
  })
})
