import { defineApp, entity, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { complaints, range, sleep, watchedStore } from './watched-store.ts'

const seen = { running: 0, mostRunning: 0, isDown: false, rangAt: 0, aborts: [] as string[] }
beforeEach(
  () => void Object.assign(seen, { running: 0, mostRunning: 0, isDown: false, aborts: [] }),
)

async function work(ms: number) {
  seen.mostRunning = Math.max(seen.mostRunning, ++seen.running)
  await sleep(ms)
  seen.running--
}

const wallet = entity('wallet', {
  state: 0,
  mailboxCapacity: 10,
  methodTimeout: '10m',
  schemas: { deposit: [z.int().positive()] },
  methods: {
    deposit: (self, cents: number) => (self.state += cents),
    async depositSlowly(self, ms: number) {
      await work(ms)
      self.state++
    },
    async depositTo(self, to: string): Promise<void> {
      await self.call(wallet, to).deposit(1)
      if (seen.isDown) throw new UserError('DOWN')
    },
    get: (self) => self.state,
    later: (self) => self.remind('tick', '1s'),
  },
  reminders: { tick: (self) => self.state++ },
})
type Reminder = 'work' | 'hang' | 'close' | 'ring' | 'renew'
const job = entity('job', {
  state: { runs: 0, isClosed: false },
  methods: {
    plan(self, name: Reminder, delayMs: number, keys: string[] = [''], every?: number) {
      for (const key of keys) self.remind(name, delayMs, { key, ...(every && { every }) })
    },
    cancel(self, name: Reminder, keys: string[]) {
      for (const key of keys) self.cancelReminder(name, { key })
    },
    pay: (self, to: string, cents: number) => self.send(wallet, to).deposit(cents),
    paySlowly: (self, to: string, ms: number) => self.send(wallet, to).depositSlowly(ms),
    payThrough: (self, by: string, to: string) => self.send(wallet, by).depositTo(to),
    async wait(self, ms: number) {
      self.signal.addEventListener('abort', () => seen.aborts.push(self.signal.reason.message))
      await sleep(ms)
    },
    get: (self) => self.state,
  },
  reminders: {
    async work(self, ms) {
      await work(Number(ms))
      self.state.runs++
    },
    hang: () => new Promise(() => {}),
    close: (self) => (self.state.isClosed = true),
    ring: (self) => (seen.rangAt = self.now()),
    async renew(self) {
      await self.call(wallet, 'direct').deposit(1)
      await self.call(wallet, 'keyed', { idempotencyKey: 'renewal' }).deposit(1)
      await self.call(wallet, 'agent').depositTo('indirect')
      self.state.runs++
    },
  },
})
const app = defineApp({ name: 'work', entities: { job, wallet } })
const keys = (count: number) => range(count).map(String)

describe('a reminder', () => {
  it('runs immediately when it has no delay, without waiting for the store poll', async () => {
    await using t = await testApp(app)
    for (const id of keys(5)) {
      await t.client.job(id).plan('ring', 0)
      const committedAt = t.clock.now()
      await t.clock.advance('1s')
      expect(Math.abs(seen.rangAt - committedAt)).toBeLessThan(10)
    }
  })

  it('does not run before it is stored', async () => {
    const { store } = watchedStore(() => sleep(500))
    await using t = await testApp(app, { store, nodes: 1 })
    const startedAt = t.clock.now()
    await t.client.job('a').plan('ring', 0)
    await t.clock.advance('1s')
    expect(seen.rangAt - startedAt).toBeGreaterThanOrEqual(500)
  })

  it(
    "runs before a call that arrives after the reminder's due time, even if five earlier reminders hang",
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { nodes: 1, strict: false })
      await t.client.job('a').plan('hang', 10_000, keys(5))
      await t.client.job('a').plan('close', 10_000)
      await t.clock.advance('11s')
      expect(await t.client.job('a', { timeout: '10m' }).get()).toMatchObject({ isClosed: true })
    },
  )

  it(
    'can be canceled by a call even if its handler hangs on every attempt',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { nodes: 1, strict: false })
      await t.client.job('a').plan('hang', 0, keys(12))
      await t.clock.advance('8m')
      await t.client.job('a').cancel('hang', keys(12))
      expect(await t.inspect('job', 'a')).toMatchObject({ reminderCount: 0 })
    },
  )

  it('does not run between calls that are already queued, even if its interval is shorter than its run time', async () => {
    await using t = await testApp(app, { nodes: 1 })
    await t.client.job('a').plan('work', 1_000, ['2000'], 1_000)
    await t.clock.advance('5s')
    const states = await Promise.all(range(40).map(() => t.client.job('a').get()))
    expect(new Set(states.map(({ runs }) => runs)).size).toBe(1)
  })

  it('is retried with backoff when the store refuses its change, and can still be canceled', async () => {
    const { store } = watchedStore()
    const write: typeof store.write = (change) =>
      Buffer.from(change.state?.bytes ?? []).includes('"isClosed":true')
        ? Promise.resolve({ type: 'Refused', reason: 'against the rules' })
        : store.write(change)
    await using t = await testApp(app, { store: { ...store, write }, nodes: 1, strict: false })
    await t.client.job('a').plan('close', 0)
    await t.clock.advance('1m')
    const [reminder] = (await t.inspect('job', 'a')).reminders
    expect(reminder?.lastError).toContain('against the rules')
    expect(reminder?.failures).toBeLessThan(8)
    await t.client.job('a').cancel('close', [''])
    expect(await t.inspect('job', 'a')).toMatchObject({ reminderCount: 0 })
  })

  it('is retried with backoff while its entity cannot be loaded, and runs once the entity can be loaded', async () => {
    const release = (version: number) => {
      const trial = entity('trial', {
        state: 0,
        version,
        migrate: (state) => state,
        methods: { start: (self) => self.remind('end', '1m') },
        reminders: { end: (self) => (seen.rangAt = self.now()) },
      })
      return defineApp({ name: 'trials', entities: { trial } })
    }
    const { store, counts } = watchedStore()
    {
      await using t = await testApp(release(2), { store, nodes: 1 })
      await t.client.trial('a').start()
    }
    {
      await using t = await testApp(release(1), { store, nodes: 1, strict: false })
      for (let minute = 0; minute < 5; minute++) await t.clock.advance('1m')
      expect(counts.loads).toBeLessThan(15)
    }
    await using t = await testApp(release(2), { store, nodes: 1 })
    await t.clock.advance('2s')
    expect(t.clock.now() - seen.rangAt).toBeLessThan(10_000)
  })
})

describe('a node', () => {
  it.each(['reminders', 'sends'])(
    'limits the number of concurrently running %s to workConcurrency',
    { tags: 'long' },
    async (kind) => {
      const { logger, phrases } = complaints()
      await using t = await testApp(
        { ...app, workConcurrency: 5, settings: { slowCallMs: 5_000 } },
        { nodes: 1, logger },
      )
      const ids = keys(100)
      for (const id of ids) {
        if (kind === 'sends') await t.client.job(id).paySlowly(id, 2_000)
        else await t.client.job(id).plan('work', 1_000, ['2000'])
      }
      await t.clock.advance('50s')
      for (const id of ids) {
        const done =
          kind === 'sends' ? await t.client.wallet(id).get() : (await t.client.job(id).get()).runs
        expect(done).toBe(1)
      }
      expect([seen.mostRunning, phrases]).toEqual([5, []])
    },
  )

  it('runs the reminders of one entity type while the reminders of another type hang', async () => {
    await using t = await testApp({ ...app, workConcurrency: 2 }, { nodes: 1 })
    for (const id of keys(10)) await t.client.job(id).plan('hang', 0)
    await t.client.wallet('a').later()
    await t.clock.advance('2s')
    expect(await t.inspect('wallet', 'a')).toMatchObject({ state: 1 })
  })

  it('does not spend a workConcurrency permit on a reminder whose entity is busy with calls', async () => {
    await using t = await testApp({ ...app, workConcurrency: 1 }, { nodes: 1 })
    const { client } = t.nodes[0]
    await client.job('first').plan('work', 0, ['1000'])
    await client.job('busy').plan('close', 500)
    await t.clock.advance(600)
    const calls = Promise.all(range(2).map(() => client.job('busy').wait(20_000)))
    await client.job('idle').plan('work', 0, ['1'])
    await t.clock.advance('2s')
    expect(await t.inspect('job', 'idle')).toMatchObject({ state: { runs: 1 } })
    await calls
    await t.clock.advance('1s')
    expect(await t.inspect('job', 'busy')).toMatchObject({ state: { isClosed: true } })
  })

  it('cannot be given a workConcurrency of 0, because defineApp throws', () => {
    expect(() => defineApp({ ...app, workConcurrency: 0 })).toThrow('workConcurrency')
  })

  it("runs no reminder during the app's setup() for an entity that setup() has not called", async () => {
    let [isSlow, finishedAt] = [false, 0]
    await using t = await testApp(
      {
        ...app,
        async setup(node) {
          if (!isSlow) return
          await node.client.job('b').pay('a', 5)
          while ((await node.client.wallet('a').get()) < 5) await sleep(100)
          await sleep(20_000)
          finishedAt = Date.now()
        },
      },
      { nodes: 1 },
    )
    await t.client.job('a').plan('ring', 1_000)
    isSlow = true
    await t.restart()
    await t.clock.advance('30s')
    expect(finishedAt).toBeGreaterThan(0)
    expect(seen.rangAt).toBeGreaterThanOrEqual(finishedAt)
  })
})

describe("an app's setup function", () => {
  it("sees the effect of an overdue reminder when it calls that reminder's entity", async () => {
    let isClosed: boolean | undefined
    await using t = await testApp(
      { ...app, setup: async ({ client }) => ({ isClosed } = await client.job('a').get()) },
      { nodes: 1 },
    )
    await t.client.job('a').plan('close', 5_000)
    t.nodes[0].crash()
    await t.clock.advance('10s')
    await t.restart()
    expect(isClosed).toBe(true)
  })

  it('can wait for the effect of a send that is queued behind a send from before the restart', async () => {
    let balance: number | undefined
    await using t = await testApp(
      {
        ...app,
        async setup({ client }) {
          if (balance === undefined) return
          await client.job('a').get()
          await sleep(3_000)
          await client.job('a').pay('a', 5)
          while ((balance = await client.wallet('a').get()) < 5) await sleep(100)
        },
      },
      { nodes: 1 },
    )
    await t.client.job('a').paySlowly('a', 1_000)
    balance = 0
    await t.restart()
    expect(balance).toBe(6)
  })
})

describe('a send (a one-way message between entities)', () => {
  it(
    'reaches an idle target while 130 other targets of the same sender are busy',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { nodes: 1 })
      await Promise.all(keys(130).map((id) => t.client.job('a').paySlowly(id, 60_000)))
      await t.client.job('a').pay('idle', 1)
      await t.clock.advance('5s')
      expect(await t.client.wallet('idle').get()).toBe(1)
    },
  )

  it("fails the sending method with INVALID_ARGUMENTS if the target's schema rejects the arguments", async () => {
    await using t = await testApp(app, { nodes: 1 })
    await expect(t.client.job('a').pay('a', 2.5)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENTS',
    })
    await t.client.job('a').pay('a', 2)
    await t.clock.advance('1s')
    expect(await t.client.wallet('a').get()).toBe(2)
  })

  it(
    'is batched with other sends to the same target, so that 3,000 sends need fewer than 40 writes',
    { tags: 'long' },
    async () => {
      const { store, counts } = watchedStore(() => sleep(10))
      await using t = await testApp(app, { store })
      await Promise.all(range(3_000).map(() => t.nodes[0].client.job('a').pay('a', 1)))
      await t.clock.advance('1s')
      expect(await t.client.wallet('a').get()).toBe(3_000)
      expect(counts.writes).toBeLessThan(40)
    },
  )

  it("is delivered while calls keep the target's mailbox almost full", async () => {
    await using t = await testApp(app, { nodes: 1 })
    const callers = range(8).map(async () => {
      for (let i = 0; i < 10; i++) await t.client.wallet('a').depositSlowly(100)
    })
    await t.clock.advance(500)
    await t.client.job('a').pay('a', 1_000)
    await t.clock.advance('2s')
    const { state } = await t.inspect('wallet', 'a')
    await Promise.all(callers)
    expect(state).toBeGreaterThan(1_000)
  })

  it(
    "waits without logging a failure when the target's mailbox is full",
    { tags: 'long' },
    async () => {
      const { logger, phrases } = complaints()
      await using t = await testApp(app, { nodes: 1, logger })
      await Promise.all(keys(200).map((id) => t.client.job(id).paySlowly('a', 50)))
      expect(await t.client.wallet('a').get()).toBeLessThan(200)
      await t.clock.advance('20s')
      expect([await t.client.wallet('a').get(), phrases]).toEqual([200, []])
    },
  )
})

it(
  'slow sends and reminders that succeed are not logged as failing',
  { tags: 'long' },
  async () => {
    const { logger, phrases } = complaints()
    await using t = await testApp(app, { logger })
    for (const id of 'abc') await t.client.job(id).paySlowly('a', 120_000)
    await t.client.job('a').plan('work', 0, ['25000'])
    await t.clock.advance('7m')
    expect([await t.client.wallet('a').get(), await t.client.job('a').get()]).toMatchObject([
      3,
      { runs: 1 },
    ])
    expect(phrases.filter((phrase) => !phrase.startsWith('slow call;'))).toEqual([])
  },
)

it(
  'a reminder or send that keeps failing for over a day applies its nested calls only once',
  { tags: 'long' },
  async () => {
    const { store, contentOf } = watchedStore()
    await using t = await testApp(app, { store, nodes: 1 })
    seen.isDown = true
    await t.client.job('a').plan('renew', 0)
    await t.client.job('b').payThrough('other agent', 'sent')
    await t.clock.advance('26h')
    await t.restart()
    await t.clock.advance('10m')
    seen.isDown = false
    for (const step of ['90m', '1m', '30m', '1m'] as const) await t.clock.advance(step)
    const ids = ['direct', 'keyed', 'indirect', 'sent']
    for (const id of ids) expect(await contentOf(`wallet|${id}`)).toMatchObject({ others: 0 })
    expect(await Promise.all(ids.map((id) => t.client.wallet(id).get()))).toEqual([1, 1, 1, 1])
    expect(await t.client.job('a').get()).toMatchObject({ runs: 1 })
  },
)

it('retries of calls that are already queued do not use up mailboxCapacity', async () => {
  await using t = await testApp(app, { nodes: 1 })
  const a = t.nodes[0].client.wallet('a')
  const waiting = [
    a.depositSlowly(40_000),
    sleep(100).then(() => Promise.all(range(9).map(() => a.deposit(1)))),
  ]
  const last = sleep(30_000).then(() => a.deposit(1))
  await t.run(Promise.all(waiting))
  expect(await t.run(last)).toBe(11)
})

it("inspect reports the name of an entity's running method without waiting for the method to finish", async () => {
  await using t = await testApp(app)
  const calls = Promise.all([t.client.job('a').wait(20_000), t.client.job('a').get()])
  await t.clock.advance('1s')
  const startedAt = t.clock.now()
  expect(await t.inspect('job', 'a')).toMatchObject({ running: { name: 'wait' }, waitingCalls: 1 })
  expect(t.clock.now() - startedAt).toBeLessThan(1_000)
  await calls
})

describe('self.signal', () => {
  it('aborts when the method exceeds methodTimeout, but not when the method finishes normally', async () => {
    await using t = await testApp(app, { nodes: 1 })
    await t.client.job('a').wait(100)
    await expect(t.client.job('a').wait(40_000)).rejects.toMatchObject({ code: 'METHOD_TIMED_OUT' })
    expect(seen.aborts).toEqual([expect.stringContaining('methodTimeout')])
  })

  it('aborts when the store write of a preceding call on the same entity fails', async () => {
    let failures = 1
    const { store } = watchedStore(
      () => failures-- > 0 && sleep(500).then(() => Promise.reject(new Error('lost'))),
    )
    await using t = await testApp(app, { store, nodes: 1 })
    await Promise.all([t.client.job('a').plan('close', 60_000), t.client.job('a').wait(2_000)])
    expect(seen.aborts).toEqual([expect.stringContaining('lost')])
  })
})
