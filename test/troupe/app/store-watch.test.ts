import { SharedStore } from '@troupe/cluster/spi'
import {
  memoryStore,
  type PersistenceStore,
  type Write,
  type WriteOutcome,
} from '@troupe/persistence'
import { ActorTestKit } from '@troupe/testkit'
import { cpSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'
import { describe, expect, it, onTestFinished } from 'vitest'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import type {
  Records,
  StoredRecord,
} from '../../../packages/troupe/src/store/coordination/records.ts'
import { StoreWatch } from '../../../packages/troupe/src/store/store-watch.ts'

const WRITE: Write = {
  id: 'account|ada',
  epoch: 1,
  after: 5,
  events: [],
  state: undefined,
  forgetUpTo: 0,
  tags: [],
  fence: { group: 'account|1', generation: 0 },
}

/** A watch with a record of its own, as under `seeds`. */
async function watched(isFolder = false, data?: PersistenceStore) {
  const kit = ActorTestKit.create()
  onTestFinished(() => kit[Symbol.asyncDispose]())
  const database = {
    record: undefined as StoredRecord | undefined,
    outcome: { type: 'Written' } as WriteOutcome | Error,
    writes: [] as number[],
  }
  const records = {
    read: async () => database.record,
    async swap(_: string, version: number, value: string) {
      database.record = { version: version + 1, value, ageMs: 0 }
      return true
    },
  } as Partial<Records> as Records
  const watch = new StoreWatch(kit.system, records, { isArbiter: false, isFolder })
  await watch.start()
  const store = watch.guardStore(
    data ??
      withMethods(memoryStore(), {
        peek: async () => ({ revision: 3, state: undefined, tags: [], generation: 0 }),
        async write({ after }) {
          if (database.outcome instanceof Error) throw database.outcome
          database.writes.push(after)
          return database.outcome
        },
      }),
  )
  return { clock: kit.clock, shared: SharedStore.get(kit.system), database, watch, store }
}

describe('StoreWatch (the detection of a store restored from backup)', () => {
  it.each([
    ['a database', false, 10],
    ['a folder', true, 2],
  ])(
    'updates its marker record only while the store is being written to (store: %s)',
    async (_, isFolder, writes) => {
      const { clock, database, store } = await watched(isFolder)
      await clock.advance('1m')
      expect(database.record?.version).toBe(1)
      for (let i = 0; i < 20; i++) {
        await store.write(WRITE)
        await clock.advance(500)
      }
      expect(database.record?.version).toBe(1 + writes)
    },
  )

  it('detects a restore from backup at its next read, and then rejects writes and loads', async () => {
    const { clock, shared, database, watch, store } = await watched()
    const backup = database.record
    await store.write(WRITE)
    await clock.advance('1s')
    database.record = backup
    await clock.advance(500)
    expect(shared.stopReason).toContain('the timeline was at version 2, and is now at 1')
    const keys = watch.guardKeys({
      load: async () => new Map(),
      write: async () => {},
      close: async () => {},
    })
    watch.stop()
    for (const call of [
      () => store.write(WRITE),
      () => store.load('a', 1),
      () => keys.write(new Map()),
    ])
      await expect(call()).rejects.toThrow('gone back in time')
    expect(database).toMatchObject({ writes: [5], record: backup })
  })

  it('checks for a restore after a failed write before it allows the next write', async () => {
    const { database, store } = await watched()
    database.outcome = new Error('connection lost')
    await expect(store.write(WRITE)).rejects.toThrow('connection lost')
    Object.assign(database, { record: undefined, outcome: { type: 'Written' } })
    await expect(store.write(WRITE)).rejects.toThrow('gone back in time')
    expect(database.writes).toEqual([])
  })

  it('treats a write conflict as proof of a restore if the stored revision is lower than expected', async () => {
    const { shared, database, store } = await watched()
    database.outcome = { type: 'Conflict', revision: 3 }
    await store.write(WRITE)
    expect(shared.stopReason).toContain('account|ada was at revision 5, and is now at 3')
  })

  it('delays other writes while it checks whether an unexpectedly low revision means a restore', async () => {
    const data = memoryStore()
    const state = { bytes: new Uint8Array(1), version: 1 }
    let late: Promise<unknown> | undefined
    const peek = async (id: string) => {
      await Promise.resolve()
      await watch.read()
      late = store.write({ ...WRITE, id: 'account|bob', after: 0, state }).catch(String)
      await watch.read()
      return data.peek!(id)
    }
    const { watch, store } = await watched(false, withMethods(data, { peek }))
    await store.write({ ...WRITE, after: 0, state })
    await store.write(WRITE)
    expect(await late).toContain('gone back in time')
    expect(await data.ids({ limit: 9 })).toEqual([WRITE.id])
  })

  it('does not report a restore for a delayed write to an entity that was removed and recreated', async () => {
    const { shared, store } = await watched(false, memoryStore())
    const write = { ...WRITE, state: { bytes: new Uint8Array(1), version: 1 } }
    for (const after of [0, 1, 2, 3, 4]) await store.write({ ...write, after })
    await store.write({ ...write, state: null, removes: true })
    const created = { ...write, after: 0, fence: { group: 'account|1', generation: 1 } }
    await store.write(created)
    expect(await store.write(write)).toEqual({ type: 'Conflict', revision: 1 })
    expect(shared.stopReason).toBeUndefined()
    expect(await store.write({ ...created, after: 1 })).toEqual({ type: 'Written' })
  })

  it.each([
    ['a removed entity', WRITE, 0],
    ['a higher stored revision', WRITE, 6],
    ['a pipelined write whose predecessor has failed', { ...WRITE, fence: undefined }, 3],
  ])('does not report a restore for a write conflict caused by %s', async (_, write, revision) => {
    const { shared, database, store } = await watched()
    database.outcome = { type: 'Conflict', revision }
    await store.write(write)
    await Promise.all([16, 17].map((after) => store.write({ ...write, after, fence: undefined })))
    expect(shared.stopReason).toBeUndefined()
    expect(database.writes).toEqual([5, 16, 17])
  })
})

describe('a cluster that uses seed nodes and a folder store', () => {
  const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
  const app = defineApp({ name: 'shop', entities: { counter } })
  const logger = pino({ level: 'silent' })

  function folders() {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-watch-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    return [join(folder, 'live'), join(folder, 'copy')] as const
  }

  it(
    'refuses a node that uses a copy of the folder or a different folder, and admits a node on the same folder',
    { tags: 'long' },
    async () => {
      const [live, copy] = folders()
      await using first = await start(app, { store: live, logger, cluster: { seeds: [] } })
      await first.client.counter('a').add()
      cpSync(live, copy, { recursive: true })
      const cluster = { seeds: [first.cluster.self.address] }
      for (const store of [copy, `${copy}-empty`])
        await expect(start(app, { store, logger, cluster })).rejects.toMatchObject({
          code: 'START_FAILED',
          message: expect.stringContaining('a copy or another store, which needs seeds of its own'),
        })
      expect(first.cluster.state.members).toHaveLength(1)
      await using second = await start(app, { store: live, logger, cluster })
      expect(await second.client.counter('a').add()).toBe(2)
    },
  )

  it('stops a node whose folder is replaced by a backup', { tags: 'long' }, async () => {
    const [live, copy] = folders()
    const options = { store: live, logger, cluster: { seeds: [] } }
    await (await start(app, options)).stop()
    cpSync(live, copy, { recursive: true })
    await using node = await start(app, options)
    renameSync(live, `${live}-old`)
    renameSync(copy, live)
    await node.system.whenTerminated
    expect(node.system.coordinatedShutdown).toMatchObject({
      isFailure: true,
      reason: expect.stringContaining('gone back in time'),
    })
  })
})
