import type { TimerTask } from '@troupe/actor'
import { type GCounter, HybridClock, type LWWMap } from '@troupe/crdt'
import { expect, it } from 'vitest'
import { DurableKeys } from '../durable/durable-keys.ts'
import { decodeRecord, encodeHeader, encodeRecord, HEADER_ID } from '../durable/durable-record.ts'
import type { Environment } from '../environment.ts'
import { GCounterKey, LWWMapKey } from '../key.ts'
import { type Entry, ReplicaTable } from '../table/replica-table.ts'
import { Recovery } from './recovery.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const DAY = 86_400_000
const NO_ABSENCE = { forgottenBefore: 0, outlivedMs: undefined }

function tableOf(
  id: string,
  onChange: (entry: Entry) => void = () => {},
  now = () => 0,
): ReplicaTable {
  const settings = { messageBytesMax: 60_000, valueBytesMax: 1_000, keysMax: 1_000_000, types: [] }
  const table = new ReplicaTable(
    new HybridClock(id, { wallMs: () => 9 * DAY + now() }),
    settings,
    onChange,
  )
  table.isDurable = () => true
  return table
}

function put(table: ReplicaTable, key: string): Entry {
  table.update(Prices, (map: LWWMap<string, number>) => map.put(key, 1), 0)
  return table.find('prices') as Entry
}

/** A node on the ninth day, whose store was last written to at `aliveAt`, by a node that had `names` in its map. */
function comingBack(aliveAt: number, names: readonly string[], now: () => number = () => 0) {
  const earlier = tableOf('earlier')
  const disk = new Map([[HEADER_ID, encodeHeader({ replica: 'earlier', aliveAt })]])
  for (const [i, name] of names.entries()) {
    const from = earlier.find('prices')?.changes ?? 0
    const { state } = earlier.encodeDelta(put(earlier, name), from)
    const record = { type: 'State', isWhole: true, name: 'prices', valueType: 'LWWMap', state }
    disk.set(i + 1, encodeRecord({ ...record, type: 'State' }))
  }
  const store = {
    load: () => Promise.resolve(new Map(disk)),
    write: (changes: ReadonlyMap<number, Uint8Array | undefined>) => {
      for (const [id, record] of changes) {
        if (record === undefined) disk.delete(id)
        else disk.set(id, record)
      }
      return Promise.resolve()
    },
    close: () => Promise.resolve(),
  }
  const pauses: TimerTask[] = []
  const timers = {
    start: (task: TimerTask) => void pauses.push(task),
    cancel: (task: TimerTask) => void pauses.splice(pauses.indexOf(task), 1),
    running: () => pauses,
  }
  const table = tableOf('now', (entry) => keys.entryChanged(entry), now)
  const env = {
    self: { uid: 'now' },
    settings: { expireAfterMs: {}, tombstoneMs: DAY },
    timers: { start: () => {}, cancel: () => {} },
    log: { error: () => {} },
    now,
    wallMs: () => 9 * DAY + now(),
    requestFlush: () => {},
  } as unknown as Environment
  const keys: DurableKeys = new DurableKeys(env, table, { keys: ['*'], store })
  const recovery = new Recovery({ ...env, timers }, table, keys, {
    dropFromBacklogs: () => {},
    queueLocalWrite: () => {},
  })
  return { disk, store, table, keys, pauses, recovery }
}

it("Recovery merges a key's old stored records while the store is rewriting that key, and the old records are then deleted", async () => {
  const { disk, table, keys, recovery } = comingBack(DAY, ['apple'])
  await recovery.load()
  const entry = put(table, 'pear')
  keys.flush()
  await keys.drain()
  keys.scheduleSnapshot('prices')
  keys.flush()
  await recovery.resolveDeferred(NO_ABSENCE)
  keys.flush()
  await keys.drain()

  expect(entry.value?.toJSON()).toEqual({ apple: 1, pear: 1 })
  expect(disk.has(1)).toBe(false)
  expect(disk.size).toBe(2)
})

it("a counter's stored count survives a crash if it is incremented both before and after Recovery unloads it to wait for peers", async () => {
  const Hits = GCounterKey.create('hits')
  const add = (to: ReplicaTable, by: number) => to.update(Hits, (c: GCounter) => c.increment(by), 0)
  let now = 0
  const { disk, table, keys, recovery } = comingBack(9 * DAY, [], () => now)
  const earlier = tableOf('earlier')
  add(earlier, 1_000)
  const stored = { ...earlier.encodeDelta(earlier.find('hits')!, 0), valueType: 'GCounter' }
  disk.set(1, encodeRecord({ type: 'State', isWhole: true, name: 'hits', ...stored }))
  await recovery.load()
  for (const by of [1, 2]) add(table, by)
  keys.flush()
  await keys.drain()
  now = DAY
  recovery.recheckStoreAge()
  add(table, 3)
  keys.flush()
  await keys.drain()

  const next = tableOf('next')
  disk.delete(HEADER_ID)
  for (const record of [...disk.values()].map(decodeRecord))
    if (record.type === 'State')
      next.merge('hits', 'GCounter', record.state, 0, record.layout, true)
  expect(next.find('hits')?.value?.toJSON()).toBe(1_003)
})

it('Recovery yields to the event loop repeatedly while it loads and restores a large store', async () => {
  let now = 0
  const names = Array.from({ length: 100 }, (_, i) => `fruit-${i}`)
  // Each look at the clock finds it a millisecond later.
  const { table, pauses, recovery } = comingBack(DAY, names, () => now++)
  const turnsOf = async (work: Promise<unknown>): Promise<number> => {
    let turns = 1
    let isDone = false
    void work.then(() => (isDone = true))
    for (;;) {
      await new Promise(setImmediate)
      if (isDone) return turns
      turns++
      for (const pause of pauses.splice(0)) pause.fire()
    }
  }

  expect(await turnsOf(recovery.load())).toBeGreaterThanOrEqual(10)
  expect(await turnsOf(recovery.resolveDeferred(NO_ABSENCE))).toBeGreaterThanOrEqual(10)
  expect(table.find('prices')?.value?.toJSON()).toMatchObject({ 'fruit-0': 1, 'fruit-99': 1 })
})

it('Recovery loads a store that has a version 1 header', async () => {
  const aliveAt = 9 * DAY - 1_000
  const { disk, table, recovery } = comingBack(aliveAt, ['apple'])
  disk.set(HEADER_ID, new TextEncoder().encode(`troupe replicated data 1 ${aliveAt} earlier`))

  expect(await recovery.load()).toEqual({ replica: 'earlier', aliveAt })
  expect(table.find('prices')?.value?.toJSON()).toEqual({ apple: 1 })
})

it('Recovery.stop cancels the pending retry of a failed store load', async () => {
  const { store, pauses, recovery } = comingBack(DAY, [])
  store.load = () => Promise.reject(new Error('no'))
  void recovery.load()
  await new Promise(setImmediate)
  expect(pauses).toHaveLength(1)
  recovery.stop()

  expect(pauses).toEqual([])
})
