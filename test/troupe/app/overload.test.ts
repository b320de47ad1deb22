import { type AppSettings, defineApp, entity, TroupeError, UserError } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp, type TestAppOptions } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { complaints, range, sleep, watchedStore } from './watched-store.ts'

const moderated = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value: unknown) =>
      value === 'hangs'
        ? new Promise<never>(() => {})
        : sleep(value === 'quick' ? 1 : 200).then(() =>
            value === 'rude' ? { issues: [{ message: 'rude' }] } : { value: value as string },
          ),
  },
} as const

const stock = entity('stock', {
  state: { count: 0, text: '', posts: [] as string[] },
  collections: { items: '' },
  schemas: { post: [moderated] },
  methods: {
    async reserve(self, ms: number) {
      await sleep(ms)
      return ++self.state.count
    },
    async quote(_, ms: number) {
      await sleep(ms)
    },
    forward: (self, id: string): Promise<number> =>
      self.call(stock, id, { timeout: 500 }).reserve(100),
    fill: (self, length: number) => void (self.state.text = 'x'.repeat(length)),
    count: (self) => self.state.count,
    post: (self, text: string) => self.state.posts.push(text),
    posts: (self) => self.state.posts,
    refuse() {
      throw new UserError('SOLD_OUT')
    },
    relay() {
      throw new TroupeError('OVERLOADED', 'from another cluster')
    },
    later: (self) => self.remind('notify', 1),
    queue: (self) => self.send(stock, 'other').fail(),
    order: (self, id: string, ms: number) => self.send(stock, id).reserve(ms),
    begin: (self) => self.start('upload'),
    fail: (): void => failFetch(),
  },
  reminders: { notify: failFetch },
  tasks: { upload: { run: async () => failFetch() } },
  queries: { length: (self) => self.state.text.length },
  access: { post: (self) => self.caller.id !== 'eve', posts: () => true },
})

function failFetch(): never {
  const cause = new AggregateError([new Error('connect ECONNREFUSED')])
  throw new TypeError(`query failed: ${'select '.repeat(100)}`, { cause })
}

async function start(settings: AppSettings = {}, options: TestAppOptions = {}) {
  const nodes: RunningNode[] = []
  const { logger, phrases } = complaints()
  const app = defineApp({
    name: 'shop',
    entities: { stock },
    settings: { logger, ...settings },
    setup: (node) => void nodes.push(node as never),
    http: () => (_, response) => response.end('served'),
  })
  const t = await testApp(app, { nodes: 1, ...options })
  const node = nodes[0]!
  const active = () => node.shards.get('stock')!.state.entities
  /** As the gateway calls for a client. */
  const request = (id: string, timeout = 60_000, hasHungUp = () => false) =>
    outcomeOf(
      t.run(
        node.callEncoded({
          type: 'stock',
          id,
          method: 'reserve',
          args: [100],
          options: { timeout },
          isRefusable: true,
          hasHungUp,
        }),
      ),
    )
  return { t, node, nodes, active, request, phrases, [Symbol.asyncDispose]: () => t.stop() }
}

const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code }) => code as string,
  )
const countOf = (outcomes: string[], wanted: string) =>
  outcomes.filter((each) => each === wanted).length

describe("a node's entity memory management", () => {
  it('passivates entities to stay within memoryBytesMax, without losing their state', async () => {
    await using app = await start({ memoryBytesMax: 500_000 })
    for (const i of range(20)) await app.t.client.stock(`${i}`).fill(100_000 + i)
    await app.t.clock.advance(10)
    expect(app.active()).toBeLessThanOrEqual(4)

    for (const i of range(20)) expect(await app.t.client.stock(`${i}`).length()).toBe(100_000 + i)
    expect(app.node.memory.bytes).toBeLessThanOrEqual(500_000)
  })

  it('counts the memory of an evicted entity until the entity has stopped', async () => {
    await using app = await start({ memoryBytesMax: 500_000 })
    const counted = vi.spyOn(app.node.budget, 'countPassivating')
    for (const i of range(20)) await app.t.client.stock(`${i}`).fill(100_000)
    await app.t.clock.advance(10)
    const changes = counted.mock.calls.map(([bytes]) => bytes)

    expect(changes.filter((bytes) => bytes > 100_000)).toHaveLength(20 - app.active())
    expect(changes.reduce((sum, bytes) => sum + bytes)).toBe(0)
  })

  it.each([
    ['until those entities have stopped', true, 1],
    ['for at most one second', false, 1_000],
  ])(
    'when evicted entities that are still stopping use too much memory, delays loading another entity %s',
    async (_, stop, ms) => {
      const { store, counts } = watchedStore()
      await using app = await start({}, { store })
      await app.t.client.stock('loaded').fill(1)
      app.node.budget.countPassivating(100e6)
      const read = app.node.call({ type: 'stock', id: 'a', method: 'length', args: [] })
      await app.t.clock.advance(500)
      expect([await app.t.client.stock('loaded').length(), counts.loads]).toEqual([1, 1])

      if (stop) app.node.budget.countPassivating(-100e6)
      await app.t.clock.advance(ms)

      expect(counts.loads).toBe(2)
      expect(await app.t.run(read)).toBe(0)
    },
  )

  it(
    'counts the receipts of idempotency keys toward memoryBytesMax',
    { tags: 'long' },
    async () => {
      await using app = await start({ memoryBytesMax: 40_000 })
      const reserve = (id: string, key: number) =>
        app.t.client.stock(id, { idempotencyKey: `${key}` }).reserve(0)
      for (const id of ['a', 'b', 'c']) for (const key of range(50)) await reserve(id, key)
      await app.t.clock.advance(10)

      expect(app.active()).toBe(1)
      expect(await reserve('a', 7)).toBe(8)
    },
  )

  it('does not evict an entity that is running a method or has a watcher', async () => {
    const { store, counts } = watchedStore()
    await using app = await start(
      { memoryBytesMax: 1 },
      { store: { ...store, stateIndexes: undefined } as never },
    )
    const { client } = app.t
    const watch = client.stock.watch('watched').length()[Symbol.asyncIterator]()
    await watch.next()
    const slow = client.stock('slow').reserve(20_000)
    await app.t.clock.advance('15s')

    expect([app.active(), counts.loads]).toEqual([2, 2])
    expect(await slow).toBe(1)
    expect(app.node.budget.subscribedBytes).toBeGreaterThan(0)
    await watch.return?.()
    await app.t.clock.advance(10)
    expect(app.node.budget.subscribedBytes).toBe(0)
  })

  it('passivates entities without stored state within seconds, even when memory is available', async () => {
    await using app = await start()
    await app.t.client.stock('stored').fill(1)
    for (const i of range(10)) await app.t.client.stock(`unknown-${i}`).length()
    expect(app.active()).toBe(11)
    await app.t.clock.advance('7s')

    expect(app.active()).toBe(1)
  })
})

describe("a node's memory budget for queued calls (waitingBytesMax)", () => {
  it(
    'refuses external requests to the busiest entity first, and to other entities once the budget is full',
    { tags: 'long' },
    async () => {
      await using app = await start({ waitingBytesMax: 200_000 })
      const { t, request } = app
      const hot = range(30).map(() => request('hot'))
      await t.clock.advance(1)
      const [cold, route] = [request('cold'), t.fetch('/')]
      expect([await cold, (await route).status]).toEqual(['ok', 200])

      const own = range(100).map(() => outcomeOf(t.client.stock('hot').reserve(100)))
      await t.clock.advance(1)
      const refusal = await t.fetch('/')
      expect([refusal.status, refusal.headers.get('retry-after')]).toEqual([429, '1'])
      expect(await refusal.json()).toMatchObject({ error: { code: 'OVERLOADED' } })
      expect(await request('cold')).toBe('OVERLOADED')
      expect((await t.fetch('/_troupe/ready')).status).toBe(200)

      const outcomes = await Promise.all([...hot, ...own])
      expect(countOf(outcomes, 'OVERLOADED')).toBe(10)
      expect(await t.client.stock('hot').count()).toBe(120)
      expect(app.node.budget.waiting).toEqual({ calls: 0, firsts: 0, bytes: 0 })
    },
  )

  it("refuses requests to the entity with the most queued bytes, even when that entity's oldest call is small", async () => {
    await using app = await start({ waitingBytesMax: 1_000_000 })
    const { t, node } = app
    const call = (id: string, args: unknown[]) =>
      outcomeOf(
        t.run(node.callEncoded({ type: 'stock', id, method: 'quote', args, isRefusable: true })),
      )
    const hot = [call('hot', [1_000]), ...range(20).map(() => call('hot', [1, 'x'.repeat(30_000)]))]

    expect(await call('cold', [1])).toBe('ok')
    expect(await Promise.all(hot)).toContain('OVERLOADED')
  })

  it(
    'refuses an external request that another node forwarded when internal calls have filled the budget',
    { tags: 'long' },
    async () => {
      await using app = await start({ waitingBytesMax: 200_000 }, { nodes: 2 })
      const { t, nodes } = app
      await t.client.stock('a').fill(1)
      const { node: name } = await t.inspect('stock', 'a')
      const [owner, other] = nodes.toSorted(
        (a, b) => Number(b.name === name) - Number(a.name === name),
      )
      const call = { type: 'stock', id: 'a', method: 'reserve', args: [100] }
      const own = range(100).map(() => t.run(owner!.call(call)))

      expect(await outcomeOf(t.run(other!.callEncoded({ ...call, isRefusable: true })))).toBe(
        'OVERLOADED',
      )
      expect(await t.run(other!.call(call))).toBeGreaterThan(1)
      await Promise.all(own)
      expect(await t.client.stock('a').count()).toBe(101)
    },
  )

  it(
    'leaves excess sends to a slow entity in the store until later, and meanwhile delivers sends to other entities',
    { tags: 'long' },
    async () => {
      await using app = await start({ waitingBytesMax: 200_000, memoryBytesMax: 1 })
      const { t, node } = app
      for (const i of range(60)) await t.client.stock(`${i}`).order('slow', i === 0 ? 20_000 : 0)
      await t.client.stock('a').order('quick', 0)
      await t.clock.advance(100)
      expect([await t.client.stock('quick').count(), await app.request('b')]).toEqual([1, 'ok'])
      await t.clock.advance('18s')
      expect(app.active()).toBeLessThan(30)
      expect(node.budget.deliveries.postponed).toBeLessThan(60 * 10)

      await t.clock.advance('40s')
      expect(await t.client.stock('slow').count()).toBe(60)
      expect([node.budget.deliveries.bytes, node.metrics.sendFailures]).toEqual([0, 0])
    },
  )

  it('causes no store write for read-only calls that had to wait in the queue', async () => {
    const { store, counts } = watchedStore()
    await using app = await start({}, { store })
    await app.t.client.stock('a').fill(1)
    const before = counts.writes
    await Promise.all(range(20).map(() => app.t.client.stock('a').quote(1_000)))

    expect(counts.writes).toBe(before)
  })
})

describe('load shedding', () => {
  let others = 0

  /** Three times what the entity can serve, for ten seconds. */
  async function flood(
    t: { clock: { advance(ms: number): Promise<void> } },
    call: () => Promise<string>,
  ) {
    const calls = []
    for (let i = 0; i < 100; i++, await t.clock.advance(100)) calls.push(call(), call(), call())
    return await Promise.all(calls)
  }

  it(
    'keeps an entity replying at full capacity under sustained overload, and applies no refused call',
    { tags: 'long' },
    async () => {
      await using app = await start()
      const outcomes = await flood(app.t, () => app.request('a', 2_000))
      const startedAt = app.t.clock.now()

      expect(countOf(outcomes, 'ok')).toBeGreaterThan(100)
      expect(await app.t.client.stock('a').count()).toBe(300 - countOf(outcomes, 'OVERLOADED'))
      expect(app.t.clock.now() - startedAt).toBeLessThan(200)
    },
  )

  it(
    'counts a refused call as shed in the metrics, not as a failed method call',
    { tags: 'long' },
    async () => {
      await using app = await start()
      const outcomes = await flood(app.t, () => app.request('a', 2_000))
      const { calls, failures } = app.node.metrics.methods.get('stock')!.get('reserve')!
      const refused = countOf(outcomes, 'OVERLOADED')

      expect([calls, failures.has('OVERLOADED')]).toEqual([300 - refused, false])
      expect(app.node.budget.shed.deadline).toBeGreaterThanOrEqual(refused)
    },
  )

  it('removes the OVERLOADED code from an error that a method throws, so that the call does not appear to have been shed', async () => {
    await using app = await start()

    await expect(app.t.client.stock('a').relay()).rejects.toSatisfy(
      ({ code, message }) => code === undefined && message.includes('OVERLOADED'),
    )
  })

  it(
    'drops the queued calls of disconnected clients under sustained overload',
    { tags: 'long' },
    async () => {
      await using app = await start()
      await flood(app.t, () => app.request('a', 60_000, () => true))

      expect(await app.t.client.stock('a').count()).toBeLessThan(130)
    },
  )

  it(
    'reports a dropped internal call as CALL_TIMED_OUT, not as OVERLOADED',
    { tags: 'long' },
    async () => {
      await using app = await start()
      const outcomes = await flood(app.t, () =>
        outcomeOf(app.t.client.stock('a', { timeout: 2_000 }).reserve(100)),
      )

      expect(new Set(outcomes)).toEqual(new Set(['ok', 'CALL_TIMED_OUT']))
      expect(await app.t.client.stock('a').count()).toBeLessThan(130)
    },
  )

  it('sheds no nested call by default', { tags: 'long' }, async () => {
    await using app = await start()
    let callers = 0
    await flood(app.t, () => outcomeOf(app.t.client.stock(`caller-${callers++}`).forward('a')))

    expect(app.node.budget.shed).toEqual({ budget: 0, deadline: 0, hangup: 0 })
  })

  /** Each caller makes its next call when the previous one has ended. */
  const loop = (callers: number, times: number, call: () => Promise<string>) =>
    Promise.all(
      range(callers).map(async () => {
        const outcomes = []
        while (outcomes.length < times) outcomes.push(await call())
        return outcomes
      }),
    ).then((each) => new Set(each.flat()))

  it(
    'sheds no call while the queue length is steady and the queued calls meet their deadlines',
    { tags: 'long' },
    async () => {
      await using app = await start()

      expect(await loop(18, 5, () => app.request('a', 2_000))).toEqual(new Set(['ok']))
    },
  )

  it(
    'still runs the calls of disconnected clients, even a burst of them, while the queue is not growing',
    { tags: 'long' },
    async () => {
      await using app = await start()
      const workers = loop(10, 15, () => app.request('a'))
      const abandoned = []
      for (const count of [1, 1, 1, 1, 1, 1, 40, 1, 1, 1, 1, 1]) {
        await app.t.clock.advance(700)
        abandoned.push(...range(count).map(() => app.request('a', 60_000, () => true)))
      }
      await Promise.all([workers, ...abandoned])

      expect(await app.t.client.stock('a').count()).toBe(150 + 51)
    },
  )

  it('does not refuse calls to other entities while one entity is overloaded', async () => {
    await using app = await start()
    const slow = () => outcomeOf(app.t.client.stock('slow', { timeout: 3_000 }).reserve(1_000))
    const overloaded = loop(8, 5, slow)
    await app.t.clock.advance('8s')

    expect(await loop(20, 1, () => app.request(`other-${others++}`, 500))).toEqual(new Set(['ok']))
    expect(await overloaded).toContain('CALL_TIMED_OUT')
  })

  it('refuses no call after a backlog has drained', async () => {
    await using app = await start()
    await loop(5, 2, () => outcomeOf(app.t.client.stock('a').reserve(1_000)))
    await app.t.clock.advance('6s')

    expect(await loop(20, 1, () => app.request(`other-${others++}`, 500))).toEqual(new Set(['ok']))
  })

  it('runs all calls of a single burst, even if they have timed out and their clients have disconnected', async () => {
    await using app = await start()
    await Promise.all(range(50).map(() => app.request('a', 500, () => true)))
    await app.t.clock.advance('6s')

    expect(await app.t.client.stock('a').count()).toBe(50)
  })
})

describe("asynchronous argument validation of a user's call", () => {
  it("does not delay the calls of other users, and preserves the order of the same user's calls", async () => {
    await using app = await start()
    const as = (id: string) => app.t.client.stock('a', { as: { id } })
    const refused = range(20).map(() => outcomeOf(as('eve').post('hi')))
    const [first, rude, second, posts] = [
      as('ann').post('slow'),
      outcomeOf(as('ann').post('rude')),
      as('ann').post('quick'),
      as('ann').posts(),
    ]
    const startedAt = app.t.clock.now()

    expect([await first, await rude, await second, await posts]).toEqual([
      1,
      'INVALID_ARGUMENTS',
      2,
      ['slow', 'quick'],
    ])
    expect(app.t.clock.now() - startedAt).toBeLessThan(500)
    expect(new Set(await Promise.all(refused))).toEqual(new Set(['FORBIDDEN']))
  })

  it("fails with METHOD_TIMED_OUT if it hangs, and the user's next call then succeeds", async () => {
    await using app = await start()
    const ann = app.t.client.stock('a', { as: { id: 'ann' } })

    expect(await Promise.all([ann.post('hangs'), ann.post('quick')].map(outcomeOf))).toEqual([
      'METHOD_TIMED_OUT',
      'ok',
    ])
  })
})

describe("a node's diagnostics", () => {
  it(
    'report call latency, failures by error code, the number of queued calls, and the busiest entity',
    { tags: 'long' },
    async () => {
      await using app = await start()
      const { t } = app
      await outcomeOf(t.client.stock('cold').refuse())
      await t.client.stock('cold').reserve(700)
      const calls = range(30).map(() => t.client.stock('hot').quote(1_500))
      await t.clock.advance(100)
      const { busiest, longestQueues } = app.node.budget.loads()
      const text = await (await t.fetch('/_troupe/metrics')).text()
      const valueOf = (name: string, labels: string) =>
        Number(new RegExp(`^troupe_app_${name}\\{.*${labels}.*\\} (.*)$`, 'm').exec(text)?.[1])

      expect(text).toContain('# TYPE troupe_app_call_duration_seconds histogram')
      expect(
        ['0.5', '1', '\\+Inf'].map((le) =>
          valueOf('call_duration_seconds_bucket', `"reserve",le="${le}"`),
        ),
      ).toEqual([0, 1, 1])
      expect(valueOf('call_duration_seconds_count', '"reserve"')).toBe(1)
      expect(valueOf('call_duration_seconds_sum', '"reserve"')).toBeCloseTo(0.7, 1)
      expect(valueOf('call_failures_total', 'code="USER_ERROR"')).toBe(1)
      expect(valueOf('calls_waiting', '')).toBe(30)
      expect(busiest.map(({ id }) => id)).toEqual(['hot', 'cold'])
      expect(longestQueues).toMatchObject([{ type: 'stock', id: 'hot', waitingCalls: 29 }])
      await Promise.all(calls)
      expect(app.phrases.filter((phrase) => phrase.startsWith('slow call'))).toHaveLength(10)
    },
  )

  it('include the underlying cause in the lastError field of a failing reminder, send or task', async () => {
    await using app = await start()
    for (const method of ['later', 'queue', 'begin'] as const)
      await app.t.client.stock('a')[method]()
    await app.t.clock.advance(500)
    const { reminders, outbox, tasks = [] } = await app.t.inspect('stock', 'a')

    expect([...reminders, ...outbox, ...tasks].map(({ lastError }) => lastError)).toEqual(
      range(3).map(() => expect.stringMatching(/^query failed: select .*: connect ECONNREFUSED$/)),
    )
    expect(app.t.errors.splice(0)).not.toEqual([])
  })
})

describe('the settings option of defineApp', () => {
  it.each([
    [
      { memoryBytesMax: '1gb' },
      'settings.memoryBytesMax must be a whole number of at least 1, got a string',
    ],
    [{ databaseConnections: 3 }, 'at least 4, got 3'],
    [{ sharding: 5 }, 'settings.sharding must be an object'],
    [{ memoryByteMax: 1 }, 'memoryBytesMax'],
    [null, 'settings must be an object'],
  ])('rejects an invalid value: %j', (settings, message) => {
    expect(() => defineApp({ name: 'shop', entities: {}, settings: settings as never })).toThrow(
      message,
    )
  })

  it('applies under testApp, but options passed to testApp take precedence', async () => {
    const cluster = { host: '192.0.2.1', minMembers: 5, roles: ['shop'] }
    await using app = await start(
      { cluster, sharding: { passivateAfterMs: 1_000, shards: 700 } },
      { sharding: { shards: 2 } },
    )
    await app.t.client.stock('a').fill(1)
    await app.t.clock.advance('3s')

    expect(app.active()).toBe(0)
    expect(app.node.cluster.selfMember?.roles).toContain('shop')
    expect(app.node.shards.get('stock')!.state.shards.every((shard) => shard < 2)).toBe(true)
  })
})

describe("a node's use of the store", () => {
  const timer = entity('timer', {
    state: { runs: 0, text: '' },
    streams: { log: '' },
    methods: {
      set: (self, name: 'ring' | 'fail', ms: number) => self.remind(name, ms),
      write: (self) => void ((self.state.text = 'x'.repeat(100_000)), self.append('log', 'entry')),
    },
    reminders: { ring: (self) => ++self.state.runs, fail: failFetch },
  })

  async function spied() {
    const store = memoryStore()
    const [due, peek] = [vi.spyOn(store, 'due'), vi.spyOn(store, 'peek')]
    // The spy decodes nothing, like the PostgreSQL store's own function.
    Object.assign(store, { unwrappedPeek: peek })
    const app = defineApp({ name: 'timers', entities: { timer } })
    const t = await testApp(app, { nodes: 1, store, logger: complaints().logger, strict: false })
    return { t, store, due, peek, [Symbol.asyncDispose]: () => t.stop() }
  }

  it(
    'reads at most 24 entity records for a metrics scrape with 15 failing and 100 healthy reminders',
    { tags: 'long' },
    async () => {
      await using app = await spied()
      const { t } = app
      await Promise.all(range(15).map((i) => t.client.timer(`failing-${i}`).set('fail', 1)))
      await t.clock.advance('20s')
      await Promise.all(range(100).map((i) => t.client.timer(`${i}`).set('ring', 2_000)))
      app.peek.mockClear()
      const text = await (await t.fetch('/_troupe/metrics')).text()

      expect(text).toMatch(/^troupe_app_stored_work_failing\{.*\} 15$/m)
      expect(app.peek.mock.calls.length).toBeLessThanOrEqual(24)
    },
  )

  it('polls for due reminders incrementally, but still finds a reminder that was written with a past due time', async () => {
    await using app = await spied()
    const { t, store } = app
    await t.client.timer('model').set('ring', 3_600_000)
    await t.clock.advance('1s')
    const { state } = await store.peek!('timer|model')
    const dueAt = t.clock.now() - 60_000
    const bytes = Buffer.from(
      Buffer.from(state!.bytes)
        .toString()
        .replaceAll(/"(dueAt|at)":\d+/g, `"$1":${dueAt}`),
    )
    app.due.mockClear()
    await store.write({
      id: 'timer|late',
      epoch: 0,
      after: 0,
      events: [],
      forgetUpTo: 0,
      tags: [],
      state: { bytes, version: 1 },
      dueAt,
    })
    await t.clock.advance('31s')

    const starts = app.due.mock.calls.map(([query]) => query.after?.dueAt ?? 0)
    expect(starts.filter((start) => start === 0)).toHaveLength(1)
    expect(starts.length).toBeGreaterThan(100)
    expect(Buffer.from((await store.peek!('timer|late')).state!.bytes).toString()).toContain(
      '"runs":1',
    )
  })

  it("reads only the first 2,048 bytes of an entity's record to serve a page of its stream", async () => {
    await using app = await spied()
    await app.t.client.timer('a').write()
    const entries = []
    for await (const { entry } of app.t.client.timer.stream('a', 'log')) entries.push(entry)

    expect([entries, app.peek.mock.calls]).toEqual([['entry'], [['timer|a', 2_048]]])
  })
})
