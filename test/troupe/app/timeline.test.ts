import { defineApp, entity, UserError } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { simulateApp, testApp, type TimelineEntry } from 'troupe/test'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { complaints, range, sleep } from './watched-store.ts'

const stock = entity('stock', {
  state: { left: 5 },
  methods: {
    reserve(self, count: number) {
      if (count > self.state.left) throw new UserError('SOLD_OUT')
      return (self.state.left -= count)
    },
  },
  queries: { left: ({ state }) => state.left },
})

const mailer = entity('mailer', {
  state: {},
  streams: { mails: '' },
  methods: {
    mail: (self, text: string) => void self.append('mails', text),
    broken: (): void => (undefined as unknown as string[]).sort() && undefined,
  },
})

const order = entity('order', {
  state: { status: 'new', notes: [] as unknown[] },
  collections: { lines: 0 },
  methods: {
    async place(self, count: number) {
      await self.call(stock, 'tea').reserve(count)
      self.state.status = 'open'
      self.collection('lines').set('tea', count)
      self.remind('expire', '30m')
      self.start('charge', { key: 'card' })
    },
    async slowly(self) {
      await sleep(2_000)
      self.state.status = 'slow'
    },
    note: (self, note: unknown) => self.state.notes.unshift(note),
    arm: (self, name: 'typo' | 'refuse' | 'unstorable') => self.remind(name, '1s'),
    sendBroken: (self) => self.send(mailer, 'm').broken(),
    startFlaky: (self) => self.start('flaky'),
  },
  reminders: {
    expire: (self) => self.send(mailer, 'm').mail('expired'),
    typo: (self) => void (self.state as unknown as { a: { b: 1 } }).a.b,
    refuse() {
      throw new UserError('NOT_YET')
    },
    unstorable: (self) => void self.state.notes.push(() => {}),
  },
  tasks: {
    charge: {
      async run(task) {
        await task.call(stock, 'tea').left()
        await task.commit((self) => void (self.state.status = 'paid'))
      },
    },
    flaky: {
      run(task) {
        if (task.attempt < 3) throw new RangeError('the provider is down')
      },
    },
  },
})

const app = defineApp({ name: 'shop', entities: { order, stock, mailer } })
const label = ({ kind, type, name, status }: TimelineEntry) => `${kind} ${type}.${name} ${status}`

const printed: string[] = []
beforeEach(() => void vi.spyOn(console, 'error').mockImplementation((line) => printed.push(line)))
afterEach(() => {
  vi.restoreAllMocks()
  printed.length = 0
})

describe('the call timeline of testApp', () => {
  it(
    'links each call, task, commit, reminder and send to its cause, across a restart',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      await t.client.order('1').place(2)
      await t.clock.advance('1s')
      await t.restart()
      await t.clock.advance('31m')
      await t.clock.advance('1s')

      const all = t.timeline()
      const causeOf = ({ causedBy }: TimelineEntry) => all.find(({ seq }) => seq === causedBy)?.name
      const runs = all.filter(({ kind }) => kind !== 'node')
      expect(runs.map((each) => [label(each), causeOf(each)])).toEqual([
        ['call order.place done', undefined],
        ['call stock.reserve done', 'place'],
        ['task order.charge done', 'place'],
        ['query stock.left done', 'charge'],
        ['commit order.charge done', 'charge'],
        ['reminder order.expire done', 'place'],
        ['send mailer.mail done', 'expire'],
      ])
      expect(all.filter(({ name }) => name === 'stopped')).toHaveLength(3)
      const [place, reserve, charge, , , expire, mail] = runs
      expect(place).toMatchObject({
        id: '1',
        args: [2],
        attempt: 1,
        caused: [reserve?.seq, charge?.seq, expire?.seq],
        changes: [
          { path: 'state.status', before: 'new', after: 'open' },
          { path: 'lines["tea"]', after: 2 },
        ],
        effects: [expect.stringMatching(/^remind expire at 20/), 'start task charge "card"'],
      })
      expect(place?.durationMs).toBeGreaterThan(reserve?.durationMs as number)
      expect(reserve).toMatchObject({ result: 3, node: expect.stringMatching(/^[abc]$/) })
      expect(expire?.effects).toEqual(['send mail to mailer/m'])
      expect(mail?.changes).toEqual([{ path: 'mails[1]', after: 'expired' }])
      expect(t.timeline('stock', 'tea').map(({ name }) => name)).toEqual(['reserve', 'left'])
      expect(t.timeline('stock', 'coffee')).toEqual([])
      expect(() => t.timeline('stok' as never)).toThrow(/no entity\(\) type "stok"/)
    },
  )

  it('shows an error and no changes for a call that failed', async () => {
    await using t = await testApp(app)
    await expect(t.client.order('1').place(9)).rejects.toThrow('SOLD_OUT')
    const failed = { status: 'failed', error: { name: 'SOLD_OUT' }, changes: [] }
    expect(t.timeline()).toMatchObject([failed, failed])
  })

  it('shows an attempt that a crash interrupted, and the retry on another node', async () => {
    await using t = await testApp(app)
    const { node } = await t.inspect('order', '1')
    const reply = t.client.order('1').slowly()
    await t.clock.advance('1s')
    expect(t.timeline().map(label)).toEqual(['call order.slowly running'])
    t.nodes.find(({ name }) => name === node)?.crash()
    await reply
    const [first, second] = t.timeline('order')
    expect(first).toMatchObject({ status: 'interrupted', node, durationMs: undefined })
    expect(second).toMatchObject({ status: 'done', attempt: 2 })
    expect(second?.node).not.toBe(node)
  })

  it(
    'shows calls as done, unconfirmed or repeated when store writes fail at random',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      await t.client.order('1').note(0)
      t.store.fail(0.5)
      for (const n of range(20)) await t.client.order('1', { timeout: '10m' }).note(n)
      t.store.heal()
      const statuses = t.timeline('order').map(({ status }) => status)
      const confirmed = statuses.filter((each) => each === 'done' || each === 'repeated')
      expect(statuses).toContain('unconfirmed')
      expect(statuses).toContain('repeated')
      expect(statuses.filter((each) => each === 'done').length).toBeLessThan(21)
      expect(confirmed.length).toBeGreaterThanOrEqual(21)
    },
  )

  it('marks a call that was deduplicated by its idempotency key as repeated', async () => {
    await using t = await testApp(app)
    for (const _ of range(2)) await t.client.stock('tea', { idempotencyKey: 'k' }).reserve(1)
    expect(t.timeline()).toMatchObject([
      { status: 'done', result: 4 },
      { status: 'repeated', result: 4, changes: [] },
    ])
  })

  it('truncates large values, and keeps small values intact', async () => {
    await using t = await testApp(app)
    await t.client.order('1').note(new Date(5))
    await t.client.order('1').note('x'.repeat(500_000))
    const [small, large] = t.timeline()
    expect(small?.args).toEqual([new Date(5)])
    expect(large?.args).toEqual([expect.stringMatching(/^"x{499}… \(500002 characters\)$/)])
    expect(large?.changes).toEqual([{ path: 'state.notes[0]', after: large?.args[0] }])
  })

  it('records calls and node stops under real: true', async () => {
    await using t = await testApp(app, { real: true, nodes: 1 })
    await t.client.stock('tea').reserve(1)
    t.nodes[0].crash()
    await expect.poll(() => t.timeline().map(({ name }) => name)).toEqual(['reserve', 'stopped'])
  })

  it('appears before the event trace in the report of a failing simulation', async () => {
    const failure = simulateApp(app, { seeds: 1 }, async (t) => {
      await t.client.order('\u202e').place(2)
      expect(await t.client.stock('tea').left()).toBe(4)
    })
    const { message, stack } = await failure.catch((error) => error)
    expect(message).toMatch(
      /timeline:\n {2}#1 [\d.]+s order\/\\u202e call place\(2\) done \[on .\]\n +state.status: 'new' → 'open'[^]*stock\/tea call reserve\(2\) → 3 \[on ., caused by #1\][^]*\ntrace /,
    )
    expect(stack).toContain('timeline:')
  })
})

describe('the error list of testApp (t.errors)', () => {
  it(
    'lists and prints each unexpected error of a reminder, send or task once, despite retries',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { strict: false })
      await t.client.order('1').arm('typo')
      await t.clock.advance('1m')
      await t.client.order('2').sendBroken()
      await t.clock.advance('1m')
      await t.client.order('3').startFlaky()
      await t.clock.advance('1m')
      await t.client.order('4').arm('unstorable')
      await t.clock.advance('1m')
      expect(t.errors.map(({ name }) => name)).toEqual([
        'TypeError',
        'TypeError',
        'RangeError',
        'TroupeError',
      ])
      expect(t.timeline('order', '1').at(-1)?.attempt).toBeGreaterThan(3)
      expect(printed).toEqual([
        expect.stringMatching(/reminder typo of order\/1 failed: TypeError[^]*timeline\.test\.ts/),
        expect.stringMatching(/send broken of mailer\/m failed: TypeError/),
        expect.stringMatching(/task flaky of order\/3 failed: RangeError: the provider is down/),
        expect.stringMatching(/reminder unstorable of order\/4 failed: .*is a function/),
      ])
    },
  )

  it('omits a UserError, and omits an error that was returned to a caller', async () => {
    const t = await testApp(app, { strict: true })
    await t.client.order('1').arm('refuse')
    await expect(t.client.mailer('m').broken()).rejects.toThrow('undefined')
    await t.clock.advance('1m')
    await t.stop()
    expect([t.errors, printed]).toEqual([[], []])
  })

  it('lists STATE_UNREADABLE when a failing migration keeps a reminder from running', async () => {
    const store = memoryStore()
    const before = await testApp(app, { store })
    await before.client.order('1').arm('refuse')
    await before.stop()
    const next = entity('order', {
      state: 0,
      version: 2,
      migrate: (): number => JSON.parse('{'),
      methods: {},
      retired: ['refuse'],
    })
    await using t = await testApp(defineApp({ name: 'shop', entities: { order: next } }), {
      store,
      strict: false,
    })
    await t.clock.advance('20s')
    expect(t.errors).toMatchObject([{ code: 'STATE_UNREADABLE' }])
  })

  it('lists a task timeout unless a fault was injected', async () => {
    const odd = entity('odd', {
      state: 0,
      methods: { arm: (self) => self.remind('bare', '1s'), begin: (self) => self.start('hang') },
      reminders: { bare: () => Promise.reject(Object.create(null)) },
      tasks: { hang: { timeout: '1s', attempts: 1, run: () => new Promise(() => {}) } },
    })
    await using t = await testApp(defineApp({ name: 'odd', entities: { odd } }), {
      nodes: 1,
      strict: false,
    })
    await t.client.odd('1').begin()
    await t.clock.advance('2s')
    expect(t.errors.splice(0)).toMatchObject([{ code: 'TASK_TIMED_OUT' }])
    await t.client.odd('2').begin()
    t.store.fail()
    await t.clock.advance('2s')
    t.store.heal()
    await t.client.odd('3').arm()
    await t.clock.advance('5s')
    expect(t.errors).toMatchObject([{ message: '[Object: null prototype] {}' }])
  })

  it('lists an error without printing it when the test has a logger', async () => {
    const { logger } = complaints()
    await using t = await testApp(app, { logger, strict: false })
    await t.client.order('1').arm('typo')
    await t.clock.advance('2s')
    expect([t.errors.length, printed]).toEqual([1, []])
  })

  it(
    'makes stop() reject under strict: true, unless the test has emptied the list',
    { tags: 'long' },
    async () => {
      const failing = await testApp(app, { strict: true })
      await failing.client.order('1').arm('typo')
      await failing.clock.advance('2s')
      await expect(failing.stop()).rejects.toThrow(
        /1 unexpected error[^]*reminder typo of order\/1/,
      )
      expect(failing.nodes[0].isRunning).toBe(false)

      await using t = await testApp(app, { strict: true })
      await t.client.order('1').arm('typo')
      await t.clock.advance('2s')
      expect(t.errors.splice(0)).toHaveLength(1)
      await t.clock.advance('1m')
    },
  )

  it(
    'fails a strict simulation for a bug in the app, but not for injected faults',
    { tags: 'long' },
    async () => {
      const options = { seeds: 3, strict: true, shrinkRunsMax: 0 }
      await simulateApp(app, options, async (t) => {
        const faults = t.faults({ duration: '20s' })
        for (const id of range(5)) {
          await t.client.order(`${id}`, { timeout: '10m' }).place(0)
          await t.clock.advance('4s')
        }
        await faults
      })
      const failure = simulateApp(app, options, async (t) => {
        await t.client.order('1').arm('typo')
        await t.clock.advance('2s')
      })
      await expect(failure).rejects.toThrow(/seed 1 fails: the app had 1 unexpected error/)
      expect(printed).toHaveLength(1)
    },
  )
})

it.each([0, 275, 1_975])(
  "the timeline and a reminder's last error mask a URL's password after %i characters",
  async (length) => {
    const fail = () => {
      throw new Error(`${'x'.repeat(length)} postgres://shop:hunter2-hunter2@db/shop`)
    }
    const report = entity('report', {
      state: 0,
      methods: { fail, later: (self) => self.remind('fail', '1s') },
      reminders: { fail },
    })
    const reports = defineApp({ name: 'shop', entities: { report } })
    await using t = await testApp(reports, { nodes: 1, strict: false })
    await expect(t.client.report('a').fail()).rejects.toThrow('hunter2')
    await t.client.report('a').later()
    await t.clock.advance('2s')

    const shown = JSON.stringify([t.timeline(), await t.inspect('report', 'a')])

    expect(shown).toContain('postgres://shop:***@')
    expect(shown).not.toContain('hunt')
  },
)
