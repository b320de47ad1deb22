import { defineApp, entity, UserError } from 'troupe'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import { testApp, type Harness } from 'troupe/test'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { MetricSources } from '@troupe/actor/spi'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import type { Reply } from '../../../packages/troupe/src/record/protocol.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import type {
  RawRecord,
  RepairRequest,
  WorkItem,
  WorkPage,
  WorkQuery,
} from '../../../packages/troupe/src/client/repair-reports.ts'
import { range, sleep, watchedStore } from './watched-store.ts'

const world = { isDown: true, nodes: [] as RunningNode[] }
beforeEach(() => void Object.assign(world, { isDown: true, nodes: [] }))

const inbox = entity('inbox', {
  state: [] as number[],
  methodTimeout: '1h',
  methods: {
    async put(self, n: number) {
      if (n < 0 && world.isDown) throw new UserError('DOWN')
      if (n === 1e6) await sleep(1_800_000)
      self.state.push(n)
    },
  },
})

const userOf = (version: number) =>
  entity('user', {
    state: { runs: 0, name: '' },
    version,
    ...(version > 1 && { migrate: () => JSON.parse('broken') as never }),
    tags: () => ['customer'],
    methodTimeout: '1h',
    methods: {
      rename: (self, name: string) => (self.state.name = name),
      send(self, numbers: number[]) {
        for (const n of numbers) self.send(inbox, 'i').put(n)
      },
      plan(self, name: 'fail' | 'hang', delayMs: number, count = 1) {
        for (const i of range(count)) self.remind(name, delayMs, { key: `${i}` })
      },
      async wait(self, ms: number) {
        if (world.isDown) await sleep(ms)
        return ++self.state.runs
      },
    },
    reminders: {
      fail(self) {
        if (world.isDown) throw new UserError('DOWN')
        self.state.runs++
      },
      async hang(self) {
        await sleep(600_000)
        self.state.runs++
      },
    },
  })

const appOf = (version = 1) =>
  defineApp({
    name: 'repair',
    entities: { user: userOf(version), inbox },
    setup: (node) => void world.nodes.push(node as unknown as RunningNode),
  })

function toolsOf(app: Pick<Harness, 'run'>) {
  const node = world.nodes.at(-1)!
  const ask = <T>(request: RepairRequest) => app.run(node.repair(request)) as Promise<T>
  const user = { type: 'user', id: 'u' }
  async function list(query: Partial<WorkQuery> = {}) {
    const pages = [await ask<WorkPage>({ action: 'List', query: { isFailing: false, ...query } })]
    for (let after; (after = pages.at(-1)!.next);)
      pages.push(await ask({ action: 'List', query: { isFailing: false, ...query, after } }))
    return pages
  }
  return {
    ask,
    list,
    work: async (query?: Partial<WorkQuery>) => (await list(query)).flatMap(({ work }) => work),
    change: (action: 'Retry' | 'Drop', { type, id, workId }: WorkItem) =>
      ask({ action, type, id, workId }),
    record: () => ask<RawRecord>({ action: 'Record', ...user }),
    purge: (generation: number) => ask({ action: 'Purge', ...user, generation }),
    gauges: async () => {
      await app.run(node.workGauges.refresh())
      const values: unknown[] = []
      MetricSources.get(node.system).subscribe(({ figures, counts }) => {
        for (const [name, , read] of figures)
          if (name.startsWith('app_stored_work')) values.push(read(counts()))
      })()
      return values
    },
  }
}

/** Outlives the apps that use it. */
const keptStore = (): PersistenceStore => withMethods(memoryStore(), { close: async () => {} })

describe.each([
  ["in the entity's record", 3],
  ['in separate rows', 66],
])("an operator's repair of sends and reminders that are stored %s", (_, count) => {
  it(
    'drops the selected sends, after which the remaining sends are delivered in order',
    { tags: 'long' },
    async () => {
      await using app = await testApp(appOf())
      const { work, change } = toolsOf(app)
      await app.client.user('u').send([-1, ...range(count)])
      await app.client.user('u').send([count])
      await app.clock.advance('20m')
      const [first, , third] = await work()

      expect(await work({ isFailing: true })).toEqual([first])
      expect(first).toMatchObject({ kind: 'send', name: 'put', key: 'inbox/i', lastError: 'DOWN' })
      await change('Drop', third!)
      expect(await work({ isFailing: true })).toEqual([first])
      await change('Drop', first!)
      await app.clock.advance('1s')
      expect((await app.inspect('inbox', 'i')).state).toEqual(range(count + 1).toSpliced(1, 1))
      expect(await work()).toEqual([])
      await expect(change('Drop', first!)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    },
  )

  it(
    'the Retry action runs a reminder immediately, and retries a queued send together with the failing send ahead of it',
    { tags: 'long' },
    async () => {
      await using app = await testApp(appOf())
      const { work, change } = toolsOf(app)
      await app.client.user('u').plan('fail', 86_400_000, count)
      await app.client.user('u').send([-1, ...range(count)])
      await app.clock.advance('20m')
      world.isDown = false
      const before = await work()
      await change('Retry', before[0]!)
      await change('Retry', before.at(-1)!)
      await app.clock.advance('1s')

      expect((await app.inspect('inbox', 'i')).state).toEqual([-1, ...range(count)])
      expect(await app.inspect('user', 'u')).toMatchObject({
        state: { runs: 1 },
        reminderCount: count - 1,
      })
    },
  )

  it.each([
    ['a failed migration', 1, 2, /cannot be read or migrated/],
    ['a newer version', 2, 1, /stored in version 2/],
  ])(
    "lists and drops the reminders of an entity that cannot be loaded, and preserves that entity's state and tags (cause: %s)",
    { tags: 'long' },
    async (_why, from, to, reason) => {
      const store = keptStore()
      {
        await using app = await testApp(appOf(from), { store, nodes: 1 })
        await app.client.user('u').rename('Ann')
        await app.client.user('u').plan('fail', 60_000, count)
      }
      await using app = await testApp(appOf(to), { store, nodes: 1, strict: false })
      const { work, change, record, purge } = toolsOf(app)
      await app.clock.advance('2m')
      const stuck = await work({ isFailing: true })

      expect(stuck.map(({ lastError }) => lastError)).toEqual(
        Array(count).fill(expect.stringMatching(reason)),
      )
      await expect(change('Retry', stuck[0]!)).rejects.toThrow(reason)
      for (const item of stuck) await change('Drop', item)
      expect(await store.due!({ until: Infinity, limit: 9 })).toEqual([])
      const left = await record()
      expect(left).toMatchObject({ version: from, tags: ['user', 'user|customer'] })
      expect(left.record).toEqual({
        json: expect.stringMatching(/^{"troupe":1,"(?!troupe).*"Ann"/),
      })
      await purge(left.generation)
      await expect(record()).rejects.toMatchObject({ code: 'NOT_FOUND' })
    },
  )
})

it(
  'the repair action List pages through pending reminders without loading any entity',
  { tags: 'long' },
  async () => {
    const inner = keptStore()
    const load = vi.fn(inner.load.bind(inner))
    const put = (id: string, text: string, dueAt: number) => {
      const state = { bytes: Buffer.from(text), version: 1 }
      return inner.write({
        id,
        epoch: 0,
        after: 0,
        events: [],
        state,
        forgetUpTo: 0,
        tags: [id.slice(0, 4)],
        dueAt,
      })
    }
    await using app = await testApp(appOf(), { store: withMethods(inner, { load }) })
    // The start has probed the wrapper.
    load.mockClear()
    const { list, work, ask, change } = toolsOf(app)
    const far = app.clock.now() + 1e9
    const recordOf = (at: number, ...more: unknown[]) =>
      JSON.stringify({
        troupe: 1,
        reminders: [...more, { name: 'fail', key: '', callId: 'c', at, dueAt: at }],
      })
    for (const i of range(1_500)) await put(`user|${i}`, recordOf(far), far)
    await put('user|cut', '{"troupe":1,"remi', far)
    await put('user|odd', recordOf(far, null), far)
    await put('gone|g', recordOf(5), 5)
    const pages = await list()

    expect(Math.max(...pages.map((page) => page.work.length))).toBeLessThan(600)
    expect(new Set(pages.flatMap((page) => page.work.map(({ id }) => id))).size).toBe(1_502)
    expect(pages.flatMap(({ unreadable }) => unreadable.map(({ id }) => id))).toEqual([
      'cut',
      'odd',
    ])
    expect(await ask({ action: 'Record', type: 'user', id: 'cut' })).toMatchObject({
      record: { text: '{"troupe":1,"remi' },
    })
    const [gone, ...others] = await work({ type: 'gone' })
    expect([gone?.attempts, others]).toEqual([1, []])
    await expect(change('Drop', gone!)).rejects.toThrow(/If it was removed, deploy it again/)
    await expect(work({ type: 'usre' })).rejects.toMatchObject({ code: 'UNKNOWN_ENTITY' })
    expect(load).not.toHaveBeenCalled()
  },
)

it(
  'the repair action Drop cancels a hanging reminder immediately, and does not affect a later reminder of the same name',
  { tags: 'long' },
  async () => {
    await using app = await testApp(appOf())
    const { work, change } = toolsOf(app)
    await app.client.user('u').plan('hang', 0)
    await app.clock.advance('1s')
    const [hanging] = await work()

    await expect(change('Retry', hanging!)).rejects.toMatchObject({ code: 'REPAIR_REFUSED' })
    await change('Drop', hanging!)
    await app.client.user('u').plan('hang', 86_400_000)
    await expect(change('Drop', hanging!)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await app.clock.advance('20m')
    expect(await app.inspect('user', 'u')).toMatchObject({ state: { runs: 0 }, reminderCount: 1 })
  },
)

it.each([500, 600_000])(
  'a running call is applied once even if an operator drops a reminder of its entity meanwhile (call duration: %i ms)',
  { tags: 'long' },
  async (ms) => {
    await using app = await testApp(appOf())
    const { work, change } = toolsOf(app)
    await app.client.user('u').plan('fail', 86_400_000)
    const call = app.client.user('u').wait(ms)
    await app.clock.advance(50)
    world.isDown = false
    await change('Drop', (await work())[0]!)

    expect(await call).toBe(1)
    await app.clock.advance('20m')
    expect(await app.inspect('user', 'u')).toMatchObject({ state: { runs: 1 }, reminderCount: 0 })
  },
)

it('the repair action Purge erases an entity, and a duplicate Purge does not erase the recreated entity', async () => {
  const { store, inner, contentOf } = watchedStore()
  await using app = await testApp(appOf(), {
    store: withMethods(store, { peek: (id) => inner.peek!(id) }),
  })
  const { record, purge } = toolsOf(app)
  const rename = (name: string) => app.client.user('u', { idempotencyKey: 'k' }).rename(name)
  await rename('Ann')
  await app.client.user('u').plan('fail', 86_400_000, 100)
  await app.client.user('u').send([-1, ...range(100)])
  const call = app.client
    .user('u', { timeout: '1h' })
    .wait(600_000)
    .catch((error: unknown) => error)
  await app.clock.advance(50)
  const { generation } = await record()

  expect(await purge(generation)).toEqual({ isApplied: true })
  expect(await call).toMatchObject({ code: 'CALL_EXPIRED' })
  expect(await contentOf('user|u')).toMatchObject({ revision: 0, others: 0, text: '' })
  expect(await inner.ids({ tag: 'user|customer', limit: 9 })).toEqual([])
  expect(await rename('Bob')).toBe('Bob')
  expect(await purge(generation)).toEqual({ isApplied: false })
  // As if the request had been delayed on its way to the owner.
  const owner = world.nodes[0]!.caller.ref('user', 'u')
  const repair = { action: 'Purge', generation } as const
  await app.run(
    owner.ask<Reply>((replyTo) => ({ type: 'Repair', repair, replyTo }), { timeoutMs: 5_000 }),
  )
  expect((await app.inspect('user', 'u')).state).toMatchObject({ name: 'Bob' })
})

it('listing stored reminders, sends and tasks fails with an error that names peek() if the store lacks that method', async () => {
  await using app = await testApp(appOf(), {
    store: { ...watchedStore().store, peek: undefined } as never,
  })

  await expect(toolsOf(app).work()).rejects.toThrow(/has no peek\(\)/)
})

it(
  'the stored_work metrics report the count and age of pending work, and do not count slow work or future reminders as failing',
  { tags: 'long' },
  async () => {
    await using app = await testApp(appOf())
    const { gauges } = toolsOf(app)
    await app.client.user('far').plan('fail', 7_200_000, 100)
    expect(await gauges()).toEqual([0, 0, 0])

    await app.client.user('slow').plan('hang', 0)
    await app.client.user('slow sender').send([1e6])
    await app.clock.advance('5m')
    expect(await gauges()).toEqual([2, 0, expect.closeTo(300, -1)])

    await app.clock.advance('30m')
    await app.client.user('stuck').send([-1, 1, 2])
    await app.clock.advance('20m')
    expect(await gauges()).toEqual([3, 1, expect.closeTo(1_200, -1)])
  },
)

it('the stored_work metrics count each send that waits behind a failing send', async () => {
  await using app = await testApp(appOf(), { store: keptStore(), nodes: 1 })
  const { gauges } = toolsOf(app)
  await app.client.user('u').send([-1, ...range(599)])
  await app.clock.advance(100)

  expect((await gauges()).slice(0, 2)).toEqual([600, 1])
  await app.clock.advance('30s')
  expect((await gauges()).slice(0, 2)).toEqual([600, 1])
})

it("the stored_work_failing metric still counts a failing send if the sending entity's due time changes during the store scan", async () => {
  const inner = keptStore()
  let onPage = async (): Promise<void> => {}
  const due: PersistenceStore['due'] = async (query) => {
    if (query.after !== undefined) await onPage()
    return await inner.due!(query)
  }
  await using app = await testApp(appOf(), { store: withMethods(inner, { due }), nodes: 1 })
  const { gauges } = toolsOf(app)
  await app.client.user('u').send([-1])
  await app.clock.advance('20m')
  for (const i of range(4)) await app.client.user(`earlier ${i}`).plan('fail', 20_000, 125)
  expect((await gauges())[1]).toBe(1)

  await app.clock.advance('6s')
  onPage = async () => {
    onPage = async () => {}
    await world.nodes[0]!.call({ type: 'user', id: 'u', method: 'plan', args: ['hang', 0] })
  }
  expect((await gauges())[1]).toBe(1)
})
