import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'
import { expect, it } from 'vitest'
import { openStore, withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { all } from '../../troupe/app/conformance/backend.ts'
import { imported, itemsIn, programs, sql, useStores } from '../support/transfers.ts'

const { newStore, exported } = useStores()
const KEYS = ['', '\0', 'a\0b', 'größe', '😀']
const PATIENT = { timeout: 60_000 }
const logger = pino({ level: 'silent' })

const box = entity('box', {
  state: { label: '', attempt: 0 },
  collections: { items: '' },
  streams: { log: 0 },
  indexes: { byLabel: ({ label }) => [label] },
  methods: {
    fill(self, label: string, count: number) {
      self.state.label = label
      for (const key of KEYS) self.collection('items').set(key, label + key)
      for (let i = 1; i <= count; i++) self.append('log', i)
    },
    trim: (self, upTo: number) => self.trim('log', upTo),
    work: (self) => self.start('work'),
    remove: (self) => self.delete(),
    attempt: (self) => self.state.attempt,
    items: (self) => all(self.collection('items').entries()),
    get: (self) => letsTimersRun((i) => self.collection('items').get(`${i}`)),
    scan: (self) => letsTimersRun(() => all(self.collection('items').entries())),
  },
  tasks: {
    work: {
      async run(task) {
        await task.commit((self) => void (self.state.attempt = task.attempt))
        await new Promise((resolve) => task.signal.addEventListener('abort', resolve))
      },
    },
  },
})
const app = defineApp({ name: 'boxes', entities: { box } })

/** Whether a timer fires while `read` is repeated. */
async function letsTimersRun(read: (i: number) => Promise<unknown>): Promise<boolean> {
  let hasFired = false
  setTimeout(() => (hasFired = true), 0)
  for (let i = 0; i < 20_000; i++) {
    await read(i)
    if (hasFired) return true
  }
  return false
}

it('a long loop of reads from a folder store does not block the event loop', async () => {
  await using node = await start(app, { store: await newStore('folder'), logger })
  const { box: boxes } = node.client
  await boxes('a').fill('a', 1)
  await all(boxes.find('byLabel'))
  expect({
    get: await boxes('a').get(),
    scan: await boxes('a').scan(),
    stream: await letsTimersRun(() => all(boxes.stream('a', 'log'))),
    find: await letsTimersRun(() => all(boxes.find('byLabel'))),
    list: await letsTimersRun(() => all(boxes.list())),
  }).toEqual({ get: true, scan: true, stream: true, find: true, list: true })
})

it.skipIf(programs === undefined)(
  'export and import copy collections, streams, index entries and tasks from a folder to PostgreSQL and back',
  async () => {
    const first = await newStore('folder')
    await writeSample(first)
    const file = await exported(first)
    expect(itemsIn(file).length).toBeGreaterThan(5_000)

    const database = await imported(await newStore('postgres'), file)
    const counts = await sql(
      database,
      `select id, count(*)::int from (
        select id from troupe.entity_collections union all select id from troupe.entity_streams
      ) as visible group by id order by id`,
    )
    expect(counts).toEqual([
      { id: 'again', count: KEYS.length + 1 },
      { id: 'zoë', count: KEYS.length + 2 },
    ])
    const last = await imported(await newStore('folder'), await exported(database))
    await Promise.all([expectSample(database), expectSample(last)])
  },
)

/** Leaves trimmed and deleted rows in the store: the eraser's reads after its first do not return. */
async function writeSample(setting: string): Promise<void> {
  const opened = await openStore(setting)
  const rows = opened.rows!
  const started = new Set<string>()
  const range: typeof rows.range = async (id, keys) => {
    if (keys.from.startsWith('d/') && started.has(id)) await new Promise(() => {})
    if (keys.from.startsWith('d/')) started.add(id)
    return await rows.range(id, keys)
  }
  const store = withMethods(opened, { rows: { ...rows, range } })
  const node = await start(app, { store, logger })
  const boxes = node.client.box
  for (const id of ['zoë', 'gone', 'again']) await boxes(id).fill(`${id}\0`, 3_000)
  await boxes('zoë').trim(2_998)
  await boxes('zoë').work()
  await boxes('gone').remove()
  await boxes('again').remove()
  await boxes('again').fill('new', 1)
  await expect.poll(() => boxes('zoë').attempt(), PATIENT).toBe(1)
  await node.stop()
}

async function expectSample(store: string): Promise<void> {
  await using node = await start(app, { store, logger })
  const { persistence } = node as unknown as RunningNode
  const stored = async (id: string) => {
    const range = { from: 'd/', to: 'd0', limit: 10_000, bytesMax: 1e9 }
    return (await persistence.rowRange(`box|${id}`, range)).length
  }
  // Before any call, so only the store's indexes can have woken the entities.
  await expect
    .poll(() => Promise.all(['zoë', 'gone', 'again'].map(stored)), PATIENT)
    .toEqual([KEYS.length + 2, 0, KEYS.length + 1])
  const boxes = node.client.box
  const found = async () => (await all(boxes.find('byLabel'))).map(({ state }) => state)
  await expect.poll(found, PATIENT).toEqual([
    { label: 'new', attempt: 0 },
    { label: 'zoë\0', attempt: 2 },
  ])
  expect(await boxes('zoë').items()).toEqual(KEYS.map((key) => [key, `zoë\0${key}`]))
  expect(await boxes('gone').items()).toEqual([])
  expect(await all(boxes.stream('zoë', 'log'))).toMatchObject([{ seq: 2_999 }, { seq: 3_000 }])
  expect(await all(boxes.stream('again', 'log'))).toMatchObject([{ seq: 1, entry: 1 }])
}
