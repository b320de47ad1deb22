import { defineApp, entity, type Self } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { complaints, range, sleep } from './watched-store.ts'

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

const v1 = defineApp({
  name: 'boards',
  entities: {
    board: entity('board', {
      state: { title: '' },
      collections: { cards: {} as { text: string } },
      streams: { log: {} as { text: string } },
      indexes: { byTitle: (state) => [state.title] },
      methods: {
        create(self, text: string) {
          self.state.title = text
          self.collection('cards').set('1', { text })
          self.append('log', { text })
        },
        release: () => 1,
      },
    }),
  },
})

function second(options: { version?: number; indexVersion?: number } = {}) {
  const board = entity('board', {
    ...options,
    migrate: (old) => old,
    state: { title: '', members: new Set<string>() },
    defaults: { members: new Set(['ann']) },
    collections: { cards: {} as { text: string; labels: string[] } },
    streams: { log: {} as { text: string; by: string } },
    rowDefaults: { cards: { labels: [] }, log: { by: 'unknown' } },
    indexes: { byTitle: (state) => [state.title] },
    tags: (state) => [...state.members],
    queries: { members: (self) => [...self.state.members] },
    access: { members: (self) => self.state.members.has(self.caller.id) },
    methods: {
      join: (self, name: string) => self.state.members.add(name).size,
      assign: (self) => void (self.state = { ...self.state }),
      forget: (self) => void (self.state = Object.freeze({ title: 'forgotten' }) as never),
      read: (self) => self.state,
      async rows(self) {
        const cards = self.collection('cards')
        const changed = await cards.get('1')
        changed?.labels.push('changes only this copy')
        const [first] = await all(self.stream('log'))
        return [
          await cards.get('1'),
          await cards.get('2'),
          await all(cards.entries()),
          first?.entry,
          changed,
        ]
      },
      release: () => 2,
    },
  })
  return defineApp({ name: 'boards', entities: { board, wall: board } })
}

/** One node of the first release, with the boards `a` and `b` and a complete index. */
async function withBoards() {
  const store = memoryStore()
  const t = await testApp(v1, { nodes: 1, store, strict: true })
  for (const id of ['a', 'b']) await t.client.board(id).create(id)
  await all(t.client.board.find('byTitle'))
  const stored = async (id: string) => {
    const { version, revision, bytes } = (await store.peek!(`board|${id}`)).state!
    return {
      version,
      revision,
      fields: Object.keys(JSON.parse(Buffer.from(bytes).toString()).state),
    }
  }
  return Object.assign(t, { stored })
}

afterEach(() => void vi.restoreAllMocks())

describe.each([{}, { version: 2, indexVersion: 1 }])(
  'a release that adds `defaults` to an entity type (other options of the entity type: %o)',
  (options) => {
    it('applies the defaults when stored states and rows are read, without rewriting the stored state', async () => {
      await using t = await withBoards()
      const { board } = await t.deploy(second(options))
      const before = await t.stored('a')
      const state = { title: 'a', members: new Set(['ann']) }
      const [card, entry] = [
        { text: 'a', labels: [] },
        { text: 'a', by: 'unknown' },
      ]
      expect(await all(board.find('byTitle', ['a']))).toMatchObject([{ state }])
      expect(await board('a', { as: { id: 'ann' } }).members()).toEqual(['ann'])
      expect(await board('a').rows()).toEqual([
        card,
        undefined,
        [['1', card]],
        entry,
        { ...card, labels: ['changes only this copy'] },
      ])
      expect(await all(board.stream('a', 'log'))).toMatchObject([{ entry }])
      const followed = board.stream('a', 'log', { follow: true })[Symbol.asyncIterator]()
      expect((await followed.next()).value).toMatchObject({ entry })
      expect(await t.stored('a')).toEqual(before)
      expect(await board('a').read()).toEqual(state)
      expect((await t.stored('a')).version).toBe(1)
      expect(await board('new').members()).toEqual([])
    })

    it('stores the new fields when a method first assigns self.state', async () => {
      await using t = await withBoards()
      const { board } = await t.deploy(second(options))
      await board('a').assign()
      const stored = await t.stored('a')
      expect(stored).toMatchObject({ version: options.version ?? 1, fields: ['title', 'members'] })
      expect(await all(board.list({ tag: 'ann' }))).toEqual(['a'])
      await board('a').assign()
      expect(await t.stored('a')).toEqual(stored)
    })
  },
)

describe("an entity's field defaults (the defaults and rowDefaults options)", () => {
  it("do not replace a new field's stored value after a rollback and a second upgrade", async () => {
    await using t = await withBoards()
    const { board, wall } = await t.deploy(second())
    expect([await board('a').join('bob'), await wall('b').join('eve')]).toEqual([2, 2])
    await t.deploy(v1)
    await t.client.board('a').create('renamed')
    await t.deploy(second())
    expect(await wall('a').read()).toEqual({ title: 'renamed', members: new Set(['ann', 'bob']) })
    await board('b').forget()
    expect(await board('b').members()).toEqual(['ann'])
  })

  it.each([
    [{ state: 0, defaults: { a: 1 } }, 'defaults needs a state that is an object'],
    [{ state: [], defaults: { a: 1 } }, 'defaults needs a state that is an object'],
    [{ state: new Map(), defaults: { a: 1 } }, 'defaults needs a state that is an object'],
    [{ defaults: [] }, 'defaults must be an object'],
    [{ defaults: { a() {} } }, 'defaults.a is a function'],
    [{ rowDefaults: null }, 'rowDefaults must be an object'],
    [{ rowDefaults: { card: {} } }, 'rowDefaults.card does not name a collection or stream'],
    [{ rowDefaults: { cards: 1 } }, 'rowDefaults.cards must be an object'],
    [{ indexVersion: 2 }, 'indexVersion 2 must not be above version 1'],
    [{ indexVersion: 0 }, 'indexVersion must be a positive'],
  ])(
    'are rejected if they are invalid, with an error that names the option: %o',
    (options, message) => {
      const given = { state: {}, collections: { cards: {} }, methods: {}, ...options }
      expect(() => entity('board', given as never)).toThrow(`entity board: ${message}`)
    },
  )

  it('are type-checked against the state and row types', () => {
    const type = entity('board', {
      state: { count: 0 },
      // @ts-expect-error -- count is a number
      defaults: { count: 'none' },
      collections: { cards: {} as { text: string } },
      // @ts-expect-error -- a card has no title
      rowDefaults: { cards: { title: '' } },
      methods: {},
    })
    expect(type.name).toBe('board')
  })
})

it('after a rollback, find() still returns an entity whose state has a newer version, but reading that state throws', async () => {
  await using t = await withBoards()
  await (await t.deploy(second({ version: 2, indexVersion: 1 }))).board('a').join('bob')
  // A lower version starts only if no node runs the higher one.
  for (const node of t.nodes) await node.leave()
  await t.deploy(v1)
  const [a, b] = await all(t.client.board.find('byTitle'))
  expect([a?.id, b?.state]).toEqual(['a', { title: 'b' }])
  expect(() => a?.state).toThrow('board|a is stored in version 2')
})

it('a node warns once per field that it cannot fill, which fails a test', async () => {
  const printed = vi.spyOn(console, 'error').mockImplementation(() => {})
  const release = (state: object, options: object = {}) => {
    const methods = { save: (self: Self<object>) => void (self.state = { ...self.state, n: 1 }) }
    return defineApp({ name: 'app', entities: { a: entity('a', { ...options, state, methods }) } })
  }
  await using t = await testApp(release({}), { nodes: 1, strict: false })
  for (const id of ['1', '2']) await t.client.a(id).save()
  // The function handles the initial state, so the start is not refused.
  const migrate = (old: object) => ('n' in old ? {} : { count: 0 })
  await t.deploy(release({ count: 0, optional: undefined }, { version: 2, migrate }))
  for (const id of ['1', '2', 'new']) await t.client.a(id).save()
  expect(printed.mock.calls.map(([line]) => JSON.parse(/\{.*/.exec(line)![0]))).toEqual([
    { entity: 'a', id: '1', field: 'count' },
  ])
  expect(t.errors).toMatchObject([{ message: expect.stringContaining('"field":"count"') }])
})

describe("testApp's deploy", () => {
  const mixes = async (real: boolean) => {
    await using t = await testApp(v1, { real, sharding: { shards: 6 } })
    const releases = async () =>
      new Set(await Promise.all(range(30).map((i) => t.client.board(`b${i}`).release())))
    const v2 = second()
    expect(await releases()).toEqual(new Set([1]))
    await t.deploy(v2, { nodes: ['b'] })
    expect(await releases()).toEqual(new Set([1, 2]))
    const { system } = t.nodes[1]
    await t.deploy(v2)
    expect(t.nodes[1].system).toBe(system)
    await t.restart()
    expect(await releases()).toEqual(new Set([2]))
    await t.deploy(v1)
    expect(await releases()).toEqual(new Set([1]))
  }
  it(
    'runs two releases side by side, keeps the new release after a restart, and rolls back',
    { tags: 'long' },
    () => mixes(false),
  )
  it(
    'runs two releases side by side and rolls back when the test runs in real time (real: true)',
    { tags: 'long', timeout: 120_000 },
    () => mixes(true),
  )

  it('rejects an unknown node or a different app name before it stops any node', async () => {
    await using t = await withBoards()
    await expect(t.deploy(v1, { nodes: ['a', 'x'] })).rejects.toThrow('there is no node x')
    await expect(t.deploy({ ...v1, name: 'other' })).rejects.toThrow('have the same name')
    expect(t.timeline().filter(({ kind }) => kind === 'node')).toEqual([])
    const setup = () => Promise.reject(new Error('no key'))
    await expect(t.deploy({ ...v1, setup })).rejects.toThrow('no key')
    await t.deploy(v1)
    expect((await t.inspect('board', 'a')).state).toEqual({ title: 'a' })
  })

  it('applies the settings and dependencies of each release', async () => {
    await using t = await testApp(v1, { nodes: 1 })
    const settings = { cluster: { appVersion: '2' } }
    const v2 = defineApp({ name: 'boards', entities: {}, settings, deps: { mailer: () => 'real' } })
    await t.deploy(v2, { deps: { mailer: 'stub' } })
    await t.deploy(v1)
    expect(t.nodes[0].deps).toEqual({})
    await t.deploy(v2)
    expect([t.nodes[0].deps, t.nodes[0].cluster.selfMember?.appVersion]).toEqual([
      { mailer: 'stub' },
      '2',
    ])
  })

  it.each([
    [4_000, ['start', 'returned', 'disposed', 'next']],
    [13_000, ['start', 'returned after abort', 'disposed', 'start']],
    [1e9, ['start', 'disposed', 'start']],
  ])(
    'waits a limited time for a running task before it disposes the old dependencies (task duration: %d ms)',
    async (ms, expected) => {
      const events: string[] = []
      const job = entity('job', {
        state: {},
        methods: { begin: (self) => self.start('slow') },
        tasks: {
          slow: {
            async run(task) {
              events.push('start')
              await sleep(ms)
              events.push(task.signal.aborted ? 'returned after abort' : 'returned')
              await task.commit((self) => self.start('next'))
            },
          },
          next: { run: () => void events.push('next') },
        },
      })
      const deps = { pool: () => ({ [Symbol.dispose]: () => void events.push('disposed') }) }
      const app = defineApp({ name: 'jobs', entities: { job }, deps })
      await using t = await testApp(app, { nodes: 1, disposeDeps: false })
      await t.client.job('1').begin()
      await t.deploy(app)
      await t.clock.advance('2s')
      expect(events).toEqual(expected)
    },
  )
})

describe('a state field added in a later release', () => {
  const release = (options: object, state: object = {}) => {
    const profile = entity('profile', {
      ...options,
      // oxlint-disable-next-line typescript/no-explicit-any -- each release has other fields
      state: state as Record<string, any>,
      methods: {
        set: (self, field: string, value: unknown) => void (self.state[field] = value),
        mute: (self) => void (self.state['mail'].isWeekly = false),
        copy: (self) => structuredClone(self.state),
      },
    })
    return defineApp({ name: 'club', entities: { profile } })
  }

  it.each([{}, { version: 2, migrate: (old: object) => old }])(
    "retains an explicitly assigned value when a further release changes the field's default (entity options: %o)",
    async (options) => {
      const defaultsOf = (value: boolean) => ({ isPublic: value, mail: { isWeekly: value } })
      await using t = await testApp(release({}), { nodes: 1 })
      const { profile } = t.client
      for (const id of ['ann', 'bob', 'eve']) await profile(id).set('name', id)
      await t.deploy(release({ ...options, defaults: defaultsOf(false) }))
      await profile('ann').set('isPublic', false)
      await profile('bob').mute()
      await t.deploy(release({ ...options, defaults: defaultsOf(true) }))

      expect(await profile('ann').copy()).toMatchObject({ isPublic: false })
      expect(await profile('bob').copy()).toMatchObject({ mail: { isWeekly: false } })
      expect(await profile('eve').copy()).toMatchObject(defaultsOf(true))
    },
  )

  it('causes one warning per field if migrate returns undefined for it for some entities', async () => {
    const { logger } = complaints()
    const warn = vi.spyOn(logger, 'warn')
    const first = release({}, { points: 0, name: '' })
    await using t = await testApp(first, { nodes: 1, logger, strict: false })
    for (const id of ['ann', 'bob'])
      for (const field of ['name', 'points']) await t.client.profile(id).set(field, undefined)
    const migrate = ({ points, name, note }: Record<string, number>) => ({
      name,
      note,
      credits: points,
      wallet: { cents: points },
    })
    await t.deploy(
      release({ version: 2, migrate }, { name: '', note: null, credits: 0, wallet: { cents: 0 } }),
    )
    for (const id of ['ann', 'bob']) await t.client.profile(id).copy()

    expect(warn.mock.calls).toMatchObject(
      ['credits', 'wallet.cents'].map((field) => [
        { id: 'ann', field },
        expect.stringContaining('migrate returned undefined'),
      ]),
    )
  })
})

it.each(['read', 'clear'] as const)(
  "a state field's default value is stored once a method accesses the field, but not when only a query accesses it (method: %s)",
  async (method) => {
    const release = (defaults?: { topics: Set<string> }) => {
      const user = entity('user', {
        state: { name: '', topics: new Set<string>() },
        ...(defaults && { defaults }),
        methods: {
          create: (self) => void (self.state = { name: 'Ann' } as never),
          read: (self) => self.state.topics.size,
          clear: (self) => self.state.topics.clear(),
        },
        queries: { count: (self) => self.state.topics.size },
      })
      return defineApp({ name: 'club', entities: { user } })
    }
    await using t = await testApp(release(), { nodes: 1 })
    for (const id of ['a', 'b']) await t.client.user(id).create()
    const second = await t.deploy(release({ topics: new Set() }))
    await second.user('a')[method]()
    await second.user('b').count()
    const { user } = await t.deploy(release({ topics: new Set(['offers']) }))

    expect([await user('a').count(), await user('b').count()]).toEqual([0, 1])
  },
)
