import { defineApp, entity, UserError } from 'troupe'
import type { Write } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { complaints, range, watchedStore } from './watched-store.ts'

const inbox = entity('inbox', {
  state: { isOpen: false, last: 0, isOrdered: true },
  methods: {
    take(self, number: number) {
      if (!self.state.isOpen) throw new UserError('CLOSED')
      self.state.isOrdered &&= number === ++self.state.last
    },
    open: (self) => void (self.state.isOpen = true),
    get: (self) => self.state,
    remove: (self) => self.delete(),
  },
})
const shop = entity('shop', {
  state: { count: 0, sent: 0, rung: [] as string[] },
  methods: {
    add: (self) => ++self.state.count,
    report: (self, length: number) => `secret ${++self.state.count}`.padEnd(length),
    post(self, count: number) {
      for (let i = 0; i < count; i++) self.send(inbox, 'main').take(++self.state.sent)
    },
    plan(self, keys: string[], delayMs: number) {
      for (const key of keys) self.remind('ring', delayMs, { key })
    },
    cancel(self, keys: string[]) {
      for (const key of keys) self.cancelReminder('ring', { key })
    },
    flood(self, kind: 'sends' | 'reminders') {
      let count = 0
      try {
        for (; count < 1e6; count++) {
          if (kind === 'sends') self.send(inbox, 'main').take(count)
          else self.remind('ring', '1h', { key: `${count}` })
        }
      } catch {
        floodEndedAt = count
      }
    },
    rung: (self) => self.state.rung,
    remove: (self) => self.delete(),
  },
  reminders: { ring: (self, key) => self.state.rung.push(key) },
})
let floodEndedAt = 0
const app = defineApp({ name: 'shop', entities: { shop, inbox } })
const keys = (count: number) => range(count).map(String)
const NOTHING_LEFT = { revision: 0, format: undefined, others: 0, text: '' }

describe('the bytes that entity calls read and write', () => {
  it(
    'the average bytes written per call do not grow with the number of pending sends',
    { tags: 'long' },
    async () => {
      const bytesFor = async (calls: number) => {
        const { store, counts } = watchedStore()
        await using t = await testApp(app, { store, nodes: 1 })
        for (let i = 0; i < calls; i++) await t.client.shop('a').post(1)
        return counts.bytesWritten
      }
      expect(await bytesFor(1_000)).toBeLessThan(10 * (await bytesFor(100)))
    },
  )

  it(
    'a call reads under 300 kB and writes under 2 kB on a newly loaded entity with 9,000 reminders and 9,000 sends',
    { tags: 'long' },
    async () => {
      const { store, counts } = watchedStore()
      await using t = await testApp(app, { store, nodes: 1 })
      await t.client.shop('a').plan(keys(9_000), 864e5)
      await t.client.shop('a').post(9_000)
      await Promise.all(
        keys(100).map((key) => t.client.shop('a', { idempotencyKey: key }).report(50_000)),
      )
      await t.clock.advance('20m')
      await t.restart()
      const before = { ...counts }
      await t.client.shop('a', { idempotencyKey: 'new' }).plan(['one more'], 864e5)
      expect(counts.bytesRead - before.bytesRead).toBeLessThan(300_000)
      expect(counts.bytesWritten - before.bytesWritten).toBeLessThan(2_000)
      expect(await t.inspect('shop', 'a')).toMatchObject({
        reminderCount: 9_001,
        outboxCount: 9_000,
      })
    },
  )
})

describe('an entity that is loaded after a restart', () => {
  it(
    'reads about as many bytes to run one due reminder whether 900 or 9,000 other reminders are pending',
    { tags: 'long' },
    async () => {
      const bytesFor = async (count: number) => {
        const { store, counts } = watchedStore()
        await using t = await testApp(app, { store, nodes: 1 })
        await t.client.shop('a').plan(keys(count), 864e5)
        await t.client.shop('a').plan(['due'], 600_000)
        await t.restart()
        const before = counts.bytesRead
        await t.clock.advance('11m')
        expect(await t.client.shop('a').rung()).toEqual(['due'])
        return counts.bytesRead - before
      }
      expect(await bytesFor(9_000)).toBeLessThan(1.1 * (await bytesFor(900)))
    },
  )
})

describe('an entity that stores its call results, sends or reminders in separate rows', () => {
  it(
    'loads without reading all of its 300 large stored results, and still returns them for repeated idempotency keys',
    { tags: 'long' },
    async () => {
      const { store, counts } = watchedStore()
      await using t = await testApp(app, { store, nodes: 1 })
      const report = (key: string) => t.client.shop('a', { idempotencyKey: key }).report(50_000)
      const first = []
      for (const key of keys(300)) first.push(await report(key))
      await t.restart()
      const before = counts.bytesRead
      expect(await t.client.shop('a').add()).toBe(301)
      expect(counts.bytesRead - before).toBeLessThan(300_000)
      expect(await Promise.all(keys(300).map(report))).toEqual(first)
    },
  )

  it('keeps its main record below 300 kB during 100 concurrent calls that each return 100 kB', async () => {
    let largest = 0
    const { store } = watchedStore(
      ({ state }) => (largest = Math.max(largest, state?.bytes.length ?? 0)),
    )
    await using t = await testApp(app, { store, nodes: 1 })
    const results = await Promise.all(
      range(100).map(() => t.nodes[0].client.shop('a').report(100_000)),
    )
    expect(new Set(results).size).toBe(100)
    expect(largest).toBeLessThan(300_000)
  })

  it(
    'delivers its pending sends once and in order after a restart, and then returns to a single stored record',
    { tags: 'long' },
    async () => {
      const { store, contentOf } = watchedStore()
      await using t = await testApp(app, { store })
      await t.client.shop('a').post(10)
      expect(await contentOf('shop|a')).toMatchObject({ format: 1 })
      for (let i = 0; i < 5; i++) await t.client.shop('a').post(1_000)
      expect(await contentOf('shop|a')).toMatchObject({ format: 2 })
      await t.restart()
      await t.client.shop('a').post(100)
      await t.client.inbox('main').open()
      await t.clock.advance('6m')
      expect(await t.client.inbox('main').get()).toMatchObject({ last: 5_110, isOrdered: true })
      await t.clock.advance('2h')
      await t.clock.advance('1m')
      for (const id of ['shop|a', 'inbox|main'])
        expect(await contentOf(id)).toMatchObject({ format: 1, others: 0 })
    },
  )

  it('replaces and cancels reminders whose rows it has not read, and runs the remaining reminders in order', async () => {
    const { store, contentOf } = watchedStore()
    await using t = await testApp(app, { store, nodes: 1 })
    await t.client.shop('a').plan(keys(200), 3_600_000)
    await t.restart()
    await t.client.shop('a').cancel(['0', '1'])
    await t.client.shop('a').plan(['2'], 7_200_000)
    await t.restart()
    await t.clock.advance('3h')
    expect(await t.client.shop('a').rung()).toEqual([...keys(200).slice(3), '2'])
    expect(await contentOf('shop|a')).toMatchObject({ format: 1 })
  })

  it(
    'counts reminders in unread rows toward the limit of 10,000 reminders',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { nodes: 1 })
      await t.client.shop('a').plan(keys(10_000), 864e5)
      await t.restart()
      await t.client.shop('a').plan(['7'], 864e5)
      await t.restart()
      await expect(t.client.shop('a').plan(['new'], 864e5)).rejects.toThrow('10000 reminders')
    },
  )
})

describe('store cleanup', () => {
  it('leaves nothing in the store for an entity that was only read', async () => {
    const { store, inner, counts } = watchedStore()
    await using t = await testApp(app, { store })
    await t.client.shop('typo').rung()
    expect(counts.writes).toBe(0)
    expect(await inner.load('shop|typo', 0)).toMatchObject({ type: 'Loaded', revision: 0 })
  })

  it('leaves no data of a deleted sender or its deleted target after 25 hours, despite a restart soon after the send', async () => {
    const { store, contentOf } = watchedStore()
    await using t = await testApp(app, { store, nodes: 1 })
    await t.client.inbox('main').open()
    await t.client.shop('a').plan(keys(100), 864e5)
    await t.client.shop('a', { idempotencyKey: 'k' }).report(400_000)
    await t.client.shop('a').post(1)
    await t.clock.advance('5s')
    await t.restart()
    await Promise.all([t.client.shop('a').remove(), t.client.inbox('main').remove()])
    await t.clock.advance('25h')
    expect([await contentOf('shop|a'), await contentOf('inbox|main')]).toEqual([
      NOTHING_LEFT,
      NOTHING_LEFT,
    ])
    expect(await t.client.shop('a').add()).toBe(1)
  })

  it.each([100, 400_000])(
    'erases an expired call result of %i characters even if the entity gets no further call',
    async (length) => {
      const { store, contentOf } = watchedStore()
      await using t = await testApp(app, { store, nodes: 1 })
      await t.client.shop('a', { idempotencyKey: 'k' }).report(length)
      await t.clock.advance('23h')
      expect((await contentOf('shop|a')).text.includes('secret')).toBe(true)
      await t.clock.advance('2h')
      await t.clock.advance('1m')
      expect((await contentOf('shop|a')).text.includes('secret')).toBe(false)
    },
  )

  it(
    "erases the call results stored before an entity's deletion, even if the entity is recreated",
    { tags: 'long' },
    async () => {
      const { store, contentOf } = watchedStore()
      await using t = await testApp(app, { store })
      await t.nodes[0].client.shop('a').report(10)
      await t.nodes[1].client.shop('a').remove()
      await t.nodes[1].client.shop('a').add()
      for (let minute = 0; minute < 3; minute++) await t.clock.advance('1m')
      expect((await contentOf('shop|a')).text).not.toContain('secret')
    },
  )

  it('does not let a delayed write recreate an entity that was deleted 25 hours earlier', async () => {
    let delayed: Write | undefined
    const { store, inner, contentOf } = watchedStore((write) => {
      if (delayed !== undefined) return
      delayed = write
      throw new Error('timed out')
    })
    await using t = await testApp(app, { store, nodes: 1 })
    await t.client.shop('a').add()
    await t.client.shop('a').remove()
    await t.clock.advance('25h')
    expect(await inner.write(delayed!)).toMatchObject({ type: 'Conflict' })
    expect(await contentOf('shop|a')).toEqual(NOTHING_LEFT)
  })
})

it.each([
  ['sends', 'OUTBOX_FULL'],
  ['reminders', 'VALUE_TOO_LARGE'],
] as const)(
  'a method that exceeds the limit of 10,000 %s fails and stores nothing, even if it catches the error',
  async (kind, code) => {
    await using t = await testApp(app, { nodes: 1 })
    await expect(t.client.shop('a').flood(kind)).rejects.toMatchObject({ code })
    expect(floodEndedAt).toBe(10_000)
    expect(await t.inspect('shop', 'a')).toMatchObject({ isStored: false })
  },
)

it('an entity that was explicitly assigned its initial state retains that value when a later release changes the initial state', async () => {
  const release = (plan: string) => {
    const customer = entity('customer', {
      state: { plan },
      methods: {
        choose: (self, chosen: string) => void (self.state = { plan: chosen }),
        plan: (self) => self.state.plan,
      },
    })
    return defineApp({ name: 'plans', entities: { customer } })
  }
  const { store } = watchedStore()
  {
    await using t = await testApp(release('free'), { store, nodes: 1 })
    await t.client.customer('a').choose('free')
  }
  await using t = await testApp(release('trial'), { store, nodes: 1 })
  expect([await t.client.customer('a').plan(), await t.client.customer('b').plan()]).toEqual([
    'free',
    'trial',
  ])
})

describe("erasing an entity's expired call results", () => {
  const release = (version: number) => {
    const note = entity('note', {
      state: 0,
      version,
      migrate: (state) => state + 100,
      methods: { add: (self) => ++self.state },
    })
    return defineApp({ name: 'notes', entities: { note } })
  }

  async function storeWithResult() {
    const watched = watchedStore()
    await using t = await testApp(release(1), { store: watched.store, nodes: 1 })
    await t.client.note('a').add()
    return watched
  }

  it("does not migrate the entity's state, so that the release can still be rolled back", async () => {
    const { store, contentOf } = await storeWithResult()
    {
      await using t = await testApp(release(2), { store, nodes: 1 })
      await t.clock.advance('20m')
      await t.clock.advance('1m')
    }
    expect(await contentOf('note|a')).toMatchObject({ others: 0 })
    await using t = await testApp(release(1), { store, nodes: 1 })
    expect(await t.client.note('a').add()).toBe(2)
  })

  it('does not leave the entity loaded in memory afterward', { tags: 'long' }, async () => {
    const { store, contentOf } = await storeWithResult()
    await using t = await testApp(release(1), { store, nodes: 1 })
    const { system } = t.nodes[0]
    const actors = () => system.metrics.actorsStarted - system.metrics.actorsStopped
    await t.clock.advance('1m')
    const before = actors()
    while ((await contentOf('note|a')).others > 0) await t.clock.advance('30s')
    await t.clock.advance('1s')
    expect(actors()).toBe(before)
  })

  it("logs nothing if the app has retired the entity's type", async () => {
    const { store } = await storeWithResult()
    const { logger, phrases } = complaints()
    await using t = await testApp({ ...app, retired: ['note'] }, { store, nodes: 1, logger })
    await t.clock.advance('20m')
    await t.clock.advance('1m')
    expect(phrases).toEqual([])
  })
})
