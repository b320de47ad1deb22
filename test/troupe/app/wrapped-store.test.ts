import { defineApp, entity } from 'troupe'
import { nodePlatform } from 'troupe/actor'
import { memoryStore, type PersistenceStore, type RowStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import { probeRows } from '../../../packages/troupe/src/store/row-probe.ts'

const show = entity('show', {
  state: 0,
  methods: {
    hold(self) {
      for (let seat = 0; seat < 100; seat++) self.remind('release', '1m', { key: `${seat}` })
    },
    released: (self) => self.state,
  },
  reminders: { release: (self) => void self.state++ },
})
const list = entity('list', {
  state: 0,
  collections: { items: 0 },
  methods: {
    set: (self) => self.collection('items').set('a', 1),
    get: (self) => self.collection('items').get('a'),
  },
})
const shows = defineApp({ name: 'shop', entities: { show } })
const lists = defineApp({ name: 'shop', entities: { list } })

/** Replaces the methods that do not concern rows, and passes the others on. */
function prefixed(store: PersistenceStore): PersistenceStore {
  return withMethods(store, {
    load: (id, ...rest) => store.load(`a:${id}`, ...rest),
    events: (id, ...rest) => store.events(`a:${id}`, ...rest),
    write: (write) => store.write({ ...write, id: `a:${write.id}` }),
    ids: async () => [],
    due: async (query) => (await store.due!(query)).map((due) => ({ ...due, id: due.id.slice(2) })),
  })
}

function copying(store: PersistenceStore): PersistenceStore {
  return withMethods(store, {
    write: ({ id, epoch, after, events, state, forgetUpTo, tags, dueAt }) =>
      store.write({ id, epoch, after, events, state, forgetUpTo, tags, dueAt }),
  })
}

async function releasedAfterRestart(before: PersistenceStore, after = before): Promise<number> {
  const first = await testApp(shows, { nodes: 1, store: before })
  await first.client.show('a').hold()
  await first.stop()
  await using second = await testApp(shows, { nodes: 1, store: after })
  await second.clock.advance('2m')
  return await second.client.show('a').released()
}

it.each([prefixed, copying])(
  'reminders survive a restart on a store wrapper that was written without row support (wrapper: %o)',
  async (wrap) => {
    expect(await releasedAfterRestart(wrap(memoryStore()))).toBe(100)
  },
)

it('reminders that are stored in rows still run if a store wrapper prefixes entity ids in writes but not in row reads', async () => {
  const inner = memoryStore()
  const rows: RowStore = {
    get: (id, keys) => inner.rows!.get(`a:${id}`, keys),
    range: (id, range) => inner.rows!.range(`a:${id}`, range),
    expiring: async () => [],
  }
  const complete = withMethods(prefixed(inner), { rows })
  expect(await releasedAfterRestart(complete, prefixed(inner))).toBe(100)
})

it("an app passes no fence argument to the store's load() if a store wrapper prefixes entity ids", async () => {
  const inner = memoryStore()
  const groups: unknown[] = []
  const store = withMethods(inner, {
    load: (id, epoch, fence) => (groups.push(fence), inner.load(id, epoch, fence)),
  })
  await using t = await testApp(shows, { nodes: 1, store: prefixed(store) })
  groups.length = 0
  await t.client.show('a').released()
  expect(groups).toEqual([undefined])
})

it("an app that has collections refuses to start if its store wrapper would lose the collections' rows", async () => {
  await expect(testApp(lists, { nodes: 1, store: prefixed(memoryStore()) })).rejects.toThrow(
    /collections.items.*does not read back/,
  )
})

it.each(['passes on', 'rejects'])(
  'collections are persisted if the store wrapper %s the trial write that checks for row support at startup',
  async (kind) => {
    const inner = memoryStore()
    const store = withMethods(inner, {
      async write(write) {
        if (kind === 'rejects' && !write.id.startsWith('list|')) throw new Error('unknown type')
        return await inner.write(write)
      },
    })
    await using t = await testApp(lists, { nodes: 1, store })
    await t.client.list('a').set()
    await t.restart()
    expect(await t.client.list('a').get()).toBe(1)
    const ids = await inner.ids({ limit: 10 })
    expect(ids.filter((id) => id !== '$troupe|shapes')).toEqual(['list|a'])
  },
)

it.each([1, 3])(
  'reminders survive a restart on a store wrapper that omits the `rows` field of writes (failed loads at startup: %d)',
  async (failures) => {
    const inner = copying(memoryStore())
    const store = withMethods(inner, {
      load: (...args) => (failures-- > 0 ? Promise.reject(new Error('away')) : inner.load(...args)),
    })
    expect(await releasedAfterRestart(store)).toBe(100)
  },
)

it('probeRows takes its random id and its 3-second timeout from the injected platform', async () => {
  const timers = { start: vi.fn(), cancel: vi.fn(), running: () => [] }
  const platform = nodePlatform()
  const random = { ...platform.random, bytes: (count: number) => new Uint8Array(count).fill(0xab) }
  const load = vi.fn(() => new Promise<never>(() => {}))
  const probing = probeRows(withMethods(copying(memoryStore()), { load }), {
    ...platform,
    timers,
    random,
  })

  const [timer, delayMs] = timers.start.mock.calls[0]!
  timer.fire()

  expect(await probing).toEqual({
    rowProbe: { type: 'Inconclusive', reason: 'no reply within 3000 ms' },
  })
  expect(delayMs).toBe(3_000)
  expect(load.mock.calls[0]).toContain('troupe-probe|abababab-abab-4bab-8bab-abababababab')
})
