import type { StandardSchema } from '@troupe/cluster'
import { defineApp, entity, UserError } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { memoryStore, type PersistenceStore, type Write } from 'troupe/persistence'
import { LWWMapKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const code = (expected: string) => ({ code: expected })

const box = entity('box', {
  state: { count: 0, items: [] as unknown[], isBroken: false },
  tags: ({ count }) => [count % 2 === 0 ? 'even' : 'odd'],
  schemas: {
    addChecked: [z.coerce.number().positive()],
    addLater: z.tuple([z.number().refine(async (n) => n < 10, 'too much')]),
  },
  methods: {
    add: (self, n: number) => (self.state.count += n),
    addChecked: (self, n: number) => (self.state.count += n),
    addLater: (self, n: number) => (self.state.count += n),
    get: (self) => self.state,
    push(self, item: unknown) {
      if (self.state.isBroken) throw new UserError('BROKEN')
      self.state.items.push(item)
    },
    setBroken: (self, isBroken: boolean) => void (self.state.isBroken = isBroken),
    fail(self, how: 'user' | 'bug' | 'state' | 'result') {
      self.state.count++
      self.remind('tick', '1s')
      self.send(box, 'witness').add(1)
      if (how === 'user') throw new UserError('NO', 'not today', { until: new Date(5) })
      if (how === 'bug') throw new RangeError('out of range')
      if (how === 'state') self.state.items.push(/x/)
      return how === 'result' ? 'x'.repeat(2 ** 20) : ''
    },
    async slow(self, ms: number) {
      self.state.count++
      await sleep(ms)
      return self.state.count
    },
    wait: (_self, ms: number) => sleep(ms),
    async relay(self, [next, ...rest]: string[]): Promise<number> {
      self.state.count++
      await sleep(100)
      return next === undefined ? 0 : (await self.call(box, next).relay(rest)) + 1
    },
    async addTo(self, to: string, n: number): Promise<number> {
      const count = await self.call(box, to).add(n)
      if (n > 100) throw new UserError('TOO_MUCH')
      return count
    },
    remindAt: (self, when: number | Date) => self.remind('tick', when),
    forward(self, to: string, items: number[]) {
      for (const item of items) self.send(box, to).push(item)
    },
    once: (self, key: string) => self.remind('tick', '30m', { key }),
    repeat: (self) => self.remind('tick', '1h', { every: '1h' }),
    cancel: (self, key: string) => self.cancelReminder('tick', { key }),
    remove: (self) => self.delete(),
    surroundings: (self) => [
      self.now(),
      Date.now(),
      Math.random(),
      crypto.randomUUID(),
      self.uuid(),
    ],
  },
  reminders: {
    tick(self, key) {
      if (self.state.isBroken) throw new Error('broken')
      self.state.count++
      if (key) self.state.items.push(key)
    },
  },
})
const app = defineApp({ name: 'boxes', entities: { box } })

/** A store with only the methods of the first release, which records its writes. */
function ownStore(before: (write: Write) => unknown = () => {}) {
  const inner = memoryStore()
  const writes: Write[] = []
  const store: PersistenceStore = {
    name: 'own',
    open: () => inner.open(),
    load: (id, epoch) => inner.load(id, epoch),
    events: (id, after, limit) => inner.events(id, after, limit),
    ids: (query) => inner.ids(query),
    close: () => inner.close(),
    async write(write) {
      if (write.id.startsWith('$troupe|')) return inner.write(write)
      writes.push(write)
      await before(write)
      return inner.write(write)
    },
  }
  return { store, writes }
}

async function all(ids: AsyncIterable<string>) {
  const found = []
  for await (const id of ids) found.push(id)
  return found
}

describe('an entity call', () => {
  it.each([
    [
      'user',
      { name: 'UserError', code: 'NO', message: 'not today', details: { until: new Date(5) } },
    ],
    ['bug', { name: 'RangeError', message: 'out of range' }],
    ['state', { code: 'INVALID_VALUE', message: expect.stringContaining('state.items[0]') }],
    ['result', code('VALUE_TOO_LARGE')],
  ] as const)(
    'changes nothing when it fails, and does not affect concurrent calls (failure: %s)',
    { tags: 'long' },
    async (how, error) => {
      await using t = await testApp(app)
      for (const { client } of t.nodes) {
        const [, failed] = await Promise.allSettled([
          client.box('a').add(1),
          client.box('a').fail(how),
          client.box('a').add(1),
        ])
        expect(failed).toMatchObject({ reason: error })
      }
      await t.clock.advance('5s')
      expect(await t.client.box('a').get()).toMatchObject({ count: 6, items: [] })
      expect(await all(t.client.box.list())).toEqual(['a'])
    },
  )

  it(
    'rejects with an error whose stack includes the calling function',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      async function checkout() {
        await t.client.box('a').fail('bug')
      }
      await expect(checkout()).rejects.toMatchObject({ stack: expect.stringContaining('checkout') })
    },
  )

  it(
    'copies Date, Map and bigint values, and returns them intact on every node after a restart',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      const make = () => ({
        at: new Date(1),
        map: new Map([[1n, new Set([undefined])]]),
        text: 'x'.repeat(900_000),
      })
      for (const { client, name } of t.nodes) {
        const item = make()
        const pushed = client.box(name).push(item)
        item.map.clear()
        await pushed
        ;(await client.box(name).get()).items.pop()
      }
      await t.restart()
      for (const { client } of t.nodes)
        expect((await client.box('a').get()).items).toEqual([make()])
    },
  )

  it(
    'causes no store write if it changes nothing, and is otherwise written in a batch with concurrent calls',
    { tags: 'long' },
    async () => {
      const { store, writes } = ownStore()
      await using t = await testApp(app, { store })
      await t.client.box('a').add(0)
      await t.client.box('a').cancel('none')
      expect(writes).toEqual([])
      const counts = await Promise.all(
        Array.from({ length: 3_000 }, () => t.client.box('a').add(1)),
      )
      expect(counts).toEqual(counts.map((_, i) => i + 1))
      expect(writes.length).toBeLessThan(30)
    },
  )

  it(
    "gets no successful reply and changes no other entity while its entity's state cannot be stored",
    { tags: 'long' },
    async () => {
      const { store } = ownStore(async ({ id }) => {
        if (id === 'box|a') await sleep(500).then(() => Promise.reject(new Error('disk on fire')))
      })
      await using t = await testApp(app, { store })
      const a = t.client.box('a', { timeout: '3s' })
      const outcomes = await Promise.allSettled([
        a.add(1),
        a.get(),
        a.forward('b', [1]),
        a.relay(['b']),
      ])
      const reason = { code: 'CALL_TIMED_OUT', message: expect.stringContaining('disk on fire') }
      expect(outcomes).toMatchObject(outcomes.map(() => ({ reason })))
      expect(await all(t.client.box.list())).toEqual([])
    },
  )

  it(
    'never takes effect after its caller has received a rejection, even if a retry was still in flight',
    { tags: 'long' },
    async () => {
      let failures = 1
      const { store } = ownStore(
        ({ after }) => after === 2 && failures-- > 0 && Promise.reject(new Error('lost')),
      )
      await using t = await testApp(app, { store })
      const a = t.nodes[0].client.box('a')
      await a.setBroken(true)
      // The push waits long enough to be repeated. Before the repeat runs, the box is repaired and reloaded.
      const [, pushed] = await Promise.allSettled([
        a.wait(4_000),
        a.push(1),
        a.setBroken(false),
        a.wait(100),
        a.add(1),
        a.wait(100),
      ])
      await t.clock.advance('20s')
      expect((await a.get()).items).toEqual(pushed.status === 'fulfilled' ? [1] : [])
    },
  )

  it("has its arguments validated by the method's schema", async () => {
    await using t = await testApp(app)
    const a = t.client.box('a')
    await expect(a.addChecked(-1)).rejects.toMatchObject(code('INVALID_ARGUMENTS'))
    await expect(a.addLater(10)).rejects.toThrow('box.addLater: arguments.0: too much')
    expect([await a.addChecked('2' as never), await a.addLater(3)]).toEqual([2, 5])
  })

  it('fails with the hint "write [schema]" if the schema for a single argument is not wrapped in an array', async () => {
    const note = entity('note', {
      state: '',
      schemas: { set: z.string() as StandardSchema },
      methods: { set: (self, text: string) => (self.state = text) },
    })
    await using t = await testApp(defineApp({ name: 'notes', entities: { note } }), { nodes: 1 })
    await expect(t.client.note('a').set('x')).rejects.toThrow('write [schema]')
  })

  it('is rejected for an unknown method, an invalid entity id or a misspelled option', async () => {
    await using t = await testApp(app)
    for (const name of ['missing', 'constructor', '__proto__', 'toString']) {
      await expect(t.client.box('a')[name as 'get']()).rejects.toMatchObject(code('UNKNOWN_METHOD'))
    }
    await expect(t.client.box('').get()).rejects.toMatchObject(code('INVALID_ENTITY_ID'))
    await expect(t.client.box('a', { timeoutMs: 1 } as never).get()).rejects.toThrow('timeoutMs')
  })

  it(
    'fails with METHOD_TIMED_OUT and changes nothing if it exceeds methodTimeout',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      const a = t.nodes[0].client.box('a')
      expect(await a.slow(12_000)).toBe(1)
      await expect(a.slow(40_000)).rejects.toMatchObject(code('METHOD_TIMED_OUT'))
      await t.clock.advance('20s')
      expect(await a.add(0)).toBe(1)
    },
  )

  it('rejects with the abort reason when its signal is aborted', async () => {
    await using t = await testApp(app)
    const abort = new AbortController()
    const call = t.client.box('a', { signal: abort.signal }).slow(10_000)
    abort.abort(new Error('gone'))
    await expect(call).rejects.toThrow('gone')
  })

  it("is subject to the node's mailboxCapacity setting if its entity type sets no capacity", async () => {
    await using t = await testApp(app, { nodes: 1, sharding: { mailboxCapacity: 2 } })
    const handle = t.nodes[0].client.box('a')
    await handle.get()
    const outcomes = await Promise.allSettled(Array.from({ length: 6 }, () => handle.wait(100)))
    expect(outcomes.at(-1)).toMatchObject({ reason: code('MAILBOX_FULL') })
  })

  it("fails with MAILBOX_FULL and is not applied when the entity's mailbox is full", async () => {
    const small = entity('small', {
      state: 0,
      mailboxCapacity: 2,
      methods: { work: (self) => sleep(500).then(() => ++self.state) },
    })
    await using t = await testApp(defineApp({ name: 'small', entities: { small } }))
    let applied = await t.client.small('a').work()
    for (const { client } of t.nodes) {
      const outcomes = await Promise.allSettled(
        Array.from({ length: 6 }, () => client.small('a').work()),
      )
      expect(outcomes.at(-1)).toMatchObject({ reason: code('MAILBOX_FULL') })
      applied += outcomes.filter(({ status }) => status === 'fulfilled').length
    }
    expect((await t.inspect('small', 'a')).state).toBe(applied)
  })
})

describe('an idempotency key', () => {
  it(
    'deduplicates a call for 24 hours, across nodes, restarts and the deletion of the entity',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      const options = { idempotencyKey: 'k' }
      for (const { client } of t.nodes) expect(await client.box('a', options).add(5)).toBe(5)
      await expect(t.client.box('a', options).add(6)).rejects.toMatchObject(
        code('IDEMPOTENCY_KEY_REUSED'),
      )
      await t.client.box('a').remove()
      await t.restart()
      await t.clock.advance('23h')
      expect([await t.client.box('a').add(1), await t.client.box('a', options).add(5)]).toEqual([
        1, 5,
      ])
      await t.clock.advance('2h')
      expect(await t.client.box('a', options).add(5)).toBe(6)
    },
  )

  it('cannot be reused with other arguments, even if the first call changed no state except through a nested call', async () => {
    await using t = await testApp(app)
    const keyed = t.client.box('a', { idempotencyKey: 'k' })
    expect([await keyed.addTo('b', 5), await keyed.addTo('b', 5)]).toEqual([5, 5])
    for (const to of ['b', 'c']) {
      await expect(keyed.addTo(to, 7)).rejects.toMatchObject(code('IDEMPOTENCY_KEY_REUSED'))
    }
  })

  it('cannot be reused with other arguments if the first call failed after its nested call changed another entity', async () => {
    await using t = await testApp(app)
    const keyed = t.client.box('a', { idempotencyKey: 'k' })
    await expect(keyed.addTo('b', 500)).rejects.toMatchObject(code('TOO_MUCH'))
    await expect(keyed.addTo('b', 7)).rejects.toMatchObject(code('IDEMPOTENCY_KEY_REUSED'))
  })

  it(
    'still deduplicates a call after 1,500 later calls, 45 minutes and a restart',
    { tags: 'long' },
    async () => {
      const { store, writes } = ownStore()
      await using t = await testApp(app, { store, nodes: 1 })
      const keyed = (i: number) => t.client.box('a', { idempotencyKey: `${i}` }).add(1)
      for (let i = 0; i < 100; i++) await keyed(i)
      for (let round = 0; round < 15; round++) {
        for (let i = 0; i < 100; i++) await t.client.box('a').add(1)
        await t.clock.advance('3m')
      }
      const sizes = writes.map(({ state, events }) =>
        events.reduce((sum, { bytes }) => sum + bytes.length, state!.bytes.length),
      )
      // A sweep, at most every ten minutes, copies the receipts that are still needed.
      expect(sizes.filter((size) => size >= 4_500).length).toBeLessThan(5)
      expect((await store.events('box|a', 0, 9_999)).length).toBeLessThan(700)
      await t.restart()
      for (let i = 0; i < 100; i++) expect(await keyed(i)).toBe(i + 1)
    },
  )
})

describe('calls and sends between entities', () => {
  it('nested calls that form a cycle fail with CALL_CYCLE, and the error shows the call chain', async () => {
    await using t = await testApp(app)
    await expect(t.client.box('a').relay(['b', 'a'])).rejects.toMatchObject({
      code: 'CALL_CYCLE',
      message: expect.stringContaining('box/a -> box/b -> box/a'),
    })
  })

  it('nested calls are applied once when the calling method is rerun after a failed write', async () => {
    let failures = 1
    const { store } = ownStore(
      ({ id }) => id === 'box|a' && failures-- > 0 && Promise.reject(new Error('lost')),
    )
    await using t = await testApp(app, { store })
    expect(await t.client.box('a').relay(['b', 'c'])).toBe(2)
    for (const id of 'abc') expect(await t.client.box(id).add(0)).toBe(1)
  })

  it(
    'two independent calls complete even if their two entities call each other at the same time',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      expect(
        await Promise.all([t.client.box('a').relay(['b']), t.client.box('b').relay(['a'])]),
      ).toEqual([1, 1])
      for (const id of 'ab') expect(await t.client.box(id).add(0)).toBe(2)
    },
  )

  it(
    'queued sends arrive in order once a failing target recovers, and do not block sends to other targets',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      await t.client.box('b').setBroken(true)
      await t.client.box('a').forward('b', [1, 2, 3])
      await t.client.box('a').forward('c', [4])
      await t.client.box('a').remove()
      await t.clock.advance('1h')
      expect((await t.inspect('box', 'a')).outbox).toMatchObject([
        { key: 'box/b', lastError: 'BROKEN' },
        {},
        {},
      ])
      expect((await t.client.box('c').get()).items).toEqual([4])
      await t.restart()
      await t.client.box('b').setBroken(false)
      await t.clock.advance('6m')
      expect((await t.client.box('b').get()).items).toEqual([1, 2, 3])
    },
  )

  it('a method that makes more than 10,000 sends fails with OUTBOX_FULL', async () => {
    await using t = await testApp(app)
    await expect(t.client.box('a').forward('b', Array(10_001).fill(0))).rejects.toMatchObject({
      code: 'OUTBOX_FULL',
      message: expect.stringMatching(/changed nothing; send in batches/),
    })
  })
})

describe('a reminder', () => {
  it.each([
    ['with', () => memoryStore()],
    ['without', () => ownStore().store],
  ])(
    'fires on time after a restart of all nodes, unless it was canceled (store %s a due-time index)',
    { tags: 'long' },
    async (_, store) => {
      await using t = await testApp(app, { store: store() })
      await t.client.box('a').once('kept')
      await t.client.box('a').once('cancelled')
      await t.client.box('a').cancel('cancelled')
      await t.restart()
      await t.clock.advance('29m')
      expect(await all(t.client.box.list({ tag: 'odd' }))).toEqual([])
      await t.clock.advance('1m')
      expect(await all(t.client.box.list({ tag: 'odd' }))).toEqual(['a'])
      expect((await t.client.box('a').get()).items).toEqual(['kept'])
    },
  )

  it(
    'recurs until its entity is deleted, after which nothing is left in the store',
    { tags: 'long' },
    async () => {
      const store = memoryStore()
      await using t = await testApp(app, { store })
      await t.client.box('a').repeat()
      await t.clock.advance('2d')
      expect((await t.inspect('box', 'a')).state).toMatchObject({ count: 48 })
      await t.client.box('a').remove()
      await t.clock.advance('2h')
      expect(await store.ids({ limit: 9 })).toEqual(['$troupe|audit-box', '$troupe|shapes'])
    },
  )

  it('can be scheduled with a Date far in the future, but not with a numeric timestamp in place of a delay', async () => {
    await using t = await testApp(app)
    await expect(t.client.box('a').remindAt(t.clock.now() + 1_000)).rejects.toThrow('new Date(')
    await t.client.box('a').remindAt(new Date('2100-01-01'))
    expect((await t.inspect('box', 'a')).reminders).toHaveLength(1)
  })

  it('runs at once when its delay is negative', async () => {
    await using t = await testApp(app)
    await t.client.box('a').remindAt(-5)
    expect((await t.client.box('a').get()).count).toBe(1)
  })

  it('is retried with backoff until its handler succeeds', { tags: 'long' }, async () => {
    await using t = await testApp(app, { strict: false })
    await t.client.box('a').setBroken(true)
    await t.client.box('a').once('x')
    await t.clock.advance('31m')
    expect((await t.inspect('box', 'a')).reminders).toMatchObject([
      { failures: expect.toBeOneOf([6, 7]), lastError: 'broken' },
    ])
    await t.client.box('a').setBroken(false)
    await t.clock.advance('1m')
    expect(await t.inspect('box', 'a')).toMatchObject({ state: { count: 1 }, reminders: [] })
  })
})

describe('an app', () => {
  it(
    'lists all entity ids, with or without a tag filter, when they span several pages',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      await Promise.all(Array.from({ length: 1_200 }, (_, i) => t.client.box(`${i}`).add(i + 1)))
      expect(new Set(await all(t.client.box.list())).size).toBe(1_200)
      expect(await all(t.client.box.list({ tag: 'odd' }))).toHaveLength(600)
    },
  )

  it(
    'migrates state from an earlier version, and rejects state from a later version with STATE_TOO_NEW',
    { tags: 'long' },
    async () => {
      const store = memoryStore()
      const next = defineApp({
        name: 'boxes',
        entities: {
          box: entity('box', {
            state: { total: 0n },
            version: 2,
            migrate: (old) => ({ total: BigInt(old.count) }),
            methods: { add: (self) => ++self.state.total },
          }),
        },
      })
      const results = []
      for (const release of [app, next, app, next]) {
        await using t = await testApp(release as typeof app, { store })
        results.push(
          await t.client
            .box('a')
            .add(1)
            .catch((error) => error.code),
        )
      }
      expect(results).toEqual([1, 2n, 'STATE_TOO_NEW', 3n])
    },
  )

  it("creates its dependencies on each node, and disposes a node's dependencies when that node leaves", async () => {
    const events: string[] = []
    const user = entity('user', {
      state: {},
      deps: {} as { db: { name: string } },
      methods: { db: (self) => self.deps.db.name },
    })
    const withDeps = defineApp({
      name: 'deps',
      entities: { user },
      deps: {
        db: async ({ name }) => ({ name, [Symbol.dispose]: () => events.push(`close ${name}`) }),
      },
      setup: (node) => events.push(node.deps.db.name),
    })
    await using real = await testApp(withDeps)
    await real.nodes[1].leave()
    expect(events).toEqual(['a', 'b', 'c', 'close b'])
    await using fake = await testApp(withDeps, {
      deps: { db: { name: 'fake', [Symbol.dispose]: () => 0 } },
    })
    expect(await fake.client.user('1').db()).toBe('fake')
  })

  it(
    'becomes ready on a restarted node only after that node has received the replicated CRDT data',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { sharding: { retryMs: 10 } })
      const key = LWWMapKey.create<string, string>('large')
      for (let i = 0; i < 100; i++)
        await t.run(t.nodes[0].data.update(key, (map) => map.put(`${i}`, 'x'.repeat(100_000))))
      await t.nodes[2].restart()
      expect([t.nodes[2].data.isComplete, t.nodes[2].data.read(key)?.size]).toEqual([true, 100])
    },
  )

  it('hosts an EntityType, whose entities are defined by an actor behavior', async () => {
    const echo = EntityType.create('echo', ({ id }) =>
      Behaviors.receive<{ replyTo: ActorRef<string> }>(({ replyTo }) => {
        replyTo.tell(id)
        return Behaviors.same
      }),
    )
    await using t = await testApp(
      defineApp({ name: 'plain', entities: { echo: { type: echo, rememberEntities: true } } }),
    )
    expect(
      await t.client.echo('x').ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 5_000 }),
    ).toBe('x')
  })

  it(
    'gives methods virtual time and seeded random values under testApp',
    { tags: 'long' },
    async () => {
      const run = async (seed: number) => {
        await using t = await testApp(app, { seed })
        await t.clock.advance('7d')
        return await t.client.box('a').surroundings()
      }
      const first = await run(1)
      expect(first[0]).toBe(first[1])
      expect(await run(1)).toEqual(first)
      for (const value of (await run(2)).slice(2)) expect(first).not.toContain(value)
    },
  )

  it.each([0, 1, 2] as const)(
    'keeps serving calls when a node crashes, leaves or is partitioned (node index: %i)',
    { tags: 'long' },
    async (i) => {
      await using t = await testApp(app)
      const round = async (expected: number) => {
        const ids = Array.from({ length: 12 }, (_, id) => `${id}`)
        expect(await Promise.all(ids.map((id) => t.client.box(id).add(1)))).toEqual(
          ids.map(() => expected),
        )
      }
      await round(1)
      t.network.partition([t.nodes[i]])
      await round(2)
      t.network.heal()
      await t.clock.advance('1m')
      t.nodes[i].crash()
      await round(3)
      await t.nodes[i].restart()
      await Promise.all([t.nodes[i].leave(), round(4)])
    },
  )
})
