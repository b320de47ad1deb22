import { defineApp, entity, type Self, type Task, UserError } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp, type Harness, type TestAppOptions } from 'troupe/test'
import { beforeEach, describe, expect, it } from 'vitest'
import { MetricSources } from '@troupe/actor/spi'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import type { RawRecord, WorkPage } from '../../../packages/troupe/src/client/repair-reports.ts'
import { all, until } from './conformance/backend.ts'
import { complaints, range, sleep, watchedStore } from './watched-store.ts'

type Options = {
  attempts?: number
  timeout?: number
  concurrency?: number
  failed?: (self: Self<number[]>, error: Error, key: string) => unknown
}

let nodes: RunningNode[] = []
/** Every attempt that has run. */
let started: Task<number[]>[] = []
beforeEach(() => {
  nodes = []
  started = []
})

const forEver = () => new Promise(() => {})
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'resolved',
    ({ code }) => code,
  )
const push = (n: number) => (self: Self<number[]>) => self.state.push(n)

function jobOf(run: (task: Task<number[]>) => unknown, options: Options = {}) {
  return entity('job', {
    state: [] as number[],
    streams: { log: 0 },
    methods: {
      start(self, count = 1, name: 'main' | 'other' = 'main', first = 0) {
        for (const i of range(count)) self.start(name, { key: `${first + i}` })
      },
      cancel: (self) => self.cancelTask('main', { key: '0' }),
      push: (self, n: number) => self.state.push(n),
      wait: (_, ms: number) => sleep(ms),
      get: (self) => self.state,
      expire: (self, ms: number) => self.remind('expire', ms),
    },
    reminders: { expire: (self) => self.cancelTask('main', { key: '0' }) },
    tasks: {
      main: { ...options, run: (task) => (started.push(task), run(task)) },
      other: { run: (task) => task.commit(push(-1)) },
    },
  })
}

function start(job: ReturnType<typeof jobOf>, options: TestAppOptions = {}) {
  const setup = (node: unknown) => void nodes.push(node as RunningNode)
  return testApp(defineApp({ name: 'jobs', entities: { job }, setup }), { nodes: 1, ...options })
}

/** An entity whose task hangs, so that the test can act in its name. */
async function running(options?: TestAppOptions, taskOptions?: Options) {
  const t = await start(jobOf(forEver, taskOptions), options)
  await t.client.job('a').start()
  await until(t, () => started.length === 1)
  return Object.assign(t, { a: t.client.job('a'), task: started[0]! })
}

async function ownerOf(t: Awaited<ReturnType<typeof start>>) {
  const { node } = await t.inspect('job', 'a')
  return t.nodes.find(({ name }) => name === node)!
}

function toolsOf(t: Pick<Harness, 'run'>) {
  const node = nodes.at(-1)!
  const list = async (isFailing = false) =>
    ((await t.run(node.repair({ action: 'List', query: { isFailing } }))) as WorkPage).work
  return {
    list,
    change: async (action: 'Retry' | 'Drop') =>
      t.run(node.repair({ action, ...(await list())[0]! })),
    purge: async () => {
      const id = { type: 'job', id: 'a' }
      const { generation } = (await t.run(node.repair({ action: 'Record', ...id }))) as RawRecord
      await t.run(node.repair({ action: 'Purge', ...id, generation }))
    },
    metrics: async () => {
      await t.run(node.workGauges.refresh())
      const values: Record<string, unknown> = {}
      MetricSources.get(node.system).subscribe(({ figures, counts, labels }) => {
        if (labels?.['task'] === 'other') return
        for (const [name, , read] of figures) values[name.replace('app_', '')] = read(counts())
      })()
      return values
    },
  }
}

describe('a task', () => {
  it('starts as soon as the single write that schedules it is durable, without waiting for the store poll', async () => {
    const { store, counts } = watchedStore(() => sleep(500))
    await using t = await start(jobOf(forEver), { store })
    const call = t.client.job('a').start()
    await t.clock.advance(400)
    expect(started).toHaveLength(0)
    await call
    await t.clock.advance(1)
    expect([started.length, counts.writes]).toEqual([1, 1])
  })

  it(
    'can run for over an hour without being passivated or restarted',
    { tags: 'long' },
    async () => {
      const { store, inner, counts } = watchedStore()
      const { logger, phrases } = complaints()
      await using t = await running({ store, logger, sharding: { passivateAfterMs: 5_000 } })
      const { list, metrics } = toolsOf(t)
      let listed = 0
      store.due = (query) => inner.due!(query).then((page) => ((listed += page.length), page))
      await t.clock.advance('65m')
      expect([started.length, t.task.signal.aborted, counts.loads]).toEqual([1, false, 1])
      expect(counts.writes).toBeLessThan(65 * 6)
      expect(listed).toBe(0)
      expect(await list()).toMatchObject([{ kind: 'task', name: 'main', status: 'running' }])
      expect(await metrics()).toMatchObject({
        stored_work_due: 0,
        stored_work_age_seconds: 0,
        tasks_running: 1,
      })
      expect(phrases).toEqual([])
    },
  )

  it(
    'restarts after each node crash with the same taskId, even with attempts: 1',
    { tags: 'long' },
    async () => {
      await using t = await running({ nodes: 3 }, { attempts: 1 })
      for (let crashes = 1; crashes <= 5; crashes++) {
        await t.clock.advance('15s')
        await t.run(started.at(-1)!.commit(push(crashes)))
        await (await ownerOf(t)).restart()
        await t.clock.advance('30s')
        expect(started).toHaveLength(crashes + 1)
      }
      expect(started.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 4, 5, 6])
      expect(started.at(-1)).toMatchObject({ taskId: t.task.taskId, state: [1, 2, 3, 4, 5] })
    },
  )

  it(
    'is listed as failing after its node has crashed three times, until an attempt has run for ten minutes',
    { tags: 'long' },
    async () => {
      const { logger, phrases } = complaints()
      await using t = await running({ logger }, { attempts: 1 })
      const warnings = () => phrases.filter((each) => each.includes('repeated node crashes'))
      for (let crashes = 1; crashes <= 3; crashes++) {
        await t.clock.advance('30s')
        expect([await toolsOf(t).list(true), warnings()]).toEqual([[], []])
        await t.nodes[0]!.restart()
        await until(t, () => started.length > crashes)
      }
      await t.clock.advance('2m')
      expect(warnings()).toHaveLength(1)
      expect(await toolsOf(t).list(true)).toMatchObject([
        { name: 'main', attempts: 3, lastError: 'it was running when its node ended' },
      ])
      await t.clock.advance('8m')
      expect(await toolsOf(t).list(true)).toEqual([])
    },
  )

  it(
    'finishes on a node that crashes every minute, if it commits its progress',
    { tags: 'long' },
    async () => {
      const job = jobOf(async (task) => {
        for (let step = task.state.length; step < 50; step++) {
          await sleep(10_000)
          await task.commit(push(step))
        }
      })
      await using t = await start(job, { logger: complaints().logger })
      await t.client.job('a').start()
      for (let minutes = 0; minutes < 16; minutes++) {
        await t.clock.advance('1m')
        await t.nodes[0]!.restart()
      }
      expect(await t.client.job('a').get()).toEqual(range(50))
    },
  )

  it('that has failed is counted in the stored_work_failing metric after a restart', async () => {
    const job = jobOf(() => Promise.reject(new Error('down')), { attempts: 1 })
    await using t = await start(job, { logger: complaints().logger, strict: false })
    for (const i of range(10)) await t.client.job(`${i}`).expire(600_000)
    await t.client.job('a').start()
    await t.clock.advance('1s')
    await t.nodes[0]!.restart()
    await t.client.job('a').push(1)
    expect(await toolsOf(t).metrics()).toMatchObject({ stored_work_failing: 1 })
  })

  it('is aborted when its node leaves, and restarts on another node within 8 seconds', async () => {
    await using t = await running({ nodes: 2 }, { attempts: 1 })
    const [owner, before] = [await ownerOf(t), t.clock.now()]
    await owner.leave()
    await until(t, () => started.length === 2)
    expect(t.clock.now() - before).toBeLessThan(8_000)
    expect(t.task.signal.reason).toMatchObject({ code: 'CALL_ENDED' })
    expect(await codeOf(t.task.commit(push(1)))).toBe('CALL_ENDED')
    expect(await t.inspect('job', 'a')).toMatchObject({
      state: [],
      tasks: [{ status: 'running', attempt: 2 }],
    })
  })

  it('is retried with backoff and jitter, and its failed() handler is retried until it succeeds', async () => {
    const times: number[] = []
    const callIds: string[] = []
    const job = jobOf(() => Promise.reject(new RangeError(`down ${times.push(Date.now())}`)), {
      attempts: 4,
      failed(self, error, key) {
        expect([error.name, error.message, key]).toEqual(['RangeError', 'down 4', '0'])
        self.state.push(callIds.push(self.callId))
        if (callIds.length < 2) throw new UserError('NOT_YET')
      },
    })
    await using t = await start(job, { strict: false })
    await t.client.job('a').start()
    await t.clock.advance('40s')
    const shares = [1, 2, 3].map((i) => (times[i]! - times[i - 1]!) / (500 * 2 ** i))
    expect(shares.every((share) => share >= 0.75 && share < 1.05)).toBe(true)
    expect(new Set(shares).size).toBe(3)
    expect([times.length, callIds]).toEqual([4, [callIds[0], callIds[0]]])
    expect(await t.inspect('job', 'a')).toMatchObject({ state: [2], taskCount: 0 })
  })
})

describe('task.commit', () => {
  it('runs as a transaction that returns a result, and changes nothing if it throws', async () => {
    await using t = await running()
    const error = new RangeError('no')
    const thrown = t.task.commit((self) => (self.state.push(1), Promise.reject(error)))
    await expect(t.run(thrown)).rejects.toBe(error)
    expect(await t.run(codeOf(t.task.commit((self) => (self.state = [push] as never))))).toBe(
      'INVALID_VALUE',
    )
    expect(await t.run(codeOf(t.task.commit(forEver)))).toBe('METHOD_TIMED_OUT')
    const result = t.task.commit(async (self) => {
      await sleep(10)
      self.start('other')
      self.state.push(2)
      return self.append('log', 7)
    })
    expect(await t.run(result)).toBe(1)
    expect(await t.run(all(t.task.stream('log')))).toMatchObject([{ entry: 7 }])
    expect(await t.a.get()).toEqual([2, -1])
  })

  it.each([
    ['cancels the task', (self: Self<number[]>) => self.cancelTask('main', { key: '0' }), 1],
    ['restarts the task', (self: Self<number[]>) => self.start('main', { key: '0' }), 2],
    ['deletes the entity', (self: Self<number[]>) => self.delete(), 1],
  ])(
    'fails with CALL_ENDED if an earlier commit of the same attempt %s',
    async (_, change, runs) => {
      await using t = await running()
      const commits = [t.task.commit(change), t.task.commit(push(1))]
      expect(await t.run(Promise.all(commits.map(codeOf)))).toEqual(['resolved', 'CALL_ENDED'])
      expect([await t.a.get(), started.length, t.task.signal.aborted]).toEqual([[], runs, true])
    },
  )

  it("fails with CALL_ENDED if it is queued behind the task's cancellation, even before that cancellation is durable", async () => {
    await using t = await running({ store: watchedStore(() => sleep(500)).store })
    const calls = [t.a.wait(100), t.a.cancel()]
    await t.clock.advance(50)
    const commit = codeOf(t.task.commit(push(1)))
    await t.run(Promise.all(calls))
    expect([await commit, await t.a.get()]).toEqual(['CALL_ENDED', []])
  })

  it('runs after a reminder that became due earlier, and fails with CALL_ENDED if that reminder cancels the task', async () => {
    await using t = await running()
    await t.a.expire(100)
    const call = t.a.wait(300)
    await t.clock.advance(150)
    expect(await t.run(codeOf(t.task.commit(push(1))))).toBe('CALL_ENDED')
    await call
  })

  it("is discarded if the task's attempt times out while the commit runs, and the entity then serves the next call", async () => {
    await using t = await running({ strict: false }, { timeout: 500, attempts: 1 })
    const commit = t.task.commit((self) => (self.state.push(1), sleep(20_000)))
    const before = t.clock.now()
    expect([await t.run(codeOf(commit)), await t.a.get()]).toEqual(['CALL_ENDED', []])
    expect(t.clock.now() - before).toBeLessThan(1_000)
  })

  it(
    "is discarded if the task's attempt ends while the commit waits for a row read",
    { tags: 'long' },
    async () => {
      const { store, inner } = watchedStore()
      await using t = await running({ store }, { timeout: 2_000, concurrency: 1 })
      await t.a.start(9_999, 'main', 1)
      await t.restart()
      await t.a.get()
      await until(t, () => started.length === 2)
      store.rows!.range = (...args) => sleep(300).then(() => inner.rows!.range(...args))
      const commit = started[1]!.commit((self) => {
        self.state.push(1)
        self.start('main', { key: '9999' })
      })
      expect([await t.run(codeOf(commit)), await t.a.get()]).toEqual(['CALL_ENDED', []])
    },
  )

  it.each([
    ['lost', []],
    ['stored', [1]],
  ])(
    'rejects with OUTCOME_UNKNOWN and ends the attempt when the store connection fails (the write was %s)',
    async (fate, state) => {
      const { store, inner } = watchedStore(async (write) => {
        if (!isFailing) return
        isFailing = false
        await sleep(50)
        if (fate === 'stored') await inner.write(write)
        throw new Error('connection reset')
      })
      let isFailing = false
      await using t = await running({ store }, { attempts: 1 })
      isFailing = true
      const sent = codeOf(t.task.commit(push(1)))
      await t.clock.advance(10)
      const unsent = codeOf(t.task.commit(push(3)))
      expect(await t.run(Promise.all([sent, unsent]))).toEqual(['OUTCOME_UNKNOWN', 'CALL_ENDED'])
      expect(t.task.signal.aborted).toBe(true)
      await t.clock.advance('2s')
      expect(started[1]).toMatchObject({ attempt: 2, state })
      expect(await t.run(codeOf(t.task.commit(push(2))))).toBe('CALL_ENDED')
      expect(await t.a.get()).toEqual(state)
    },
  )

  it(
    'fails with CALL_ENDED after another owner has loaded the entity from the store',
    { tags: 'long' },
    async () => {
      for (const act of [(task: Task<number[]>) => task.commit(push(1)), () => sleep(13_000)]) {
        started = []
        const { store, inner } = watchedStore()
        await using t = await running({ store })
        await inner.load('job|a', 2 ** 52)
        const code = await t.run(codeOf(act(t.task)))
        expect([code, t.task.signal.aborted]).toEqual([
          act.length ? 'CALL_ENDED' : 'resolved',
          true,
        ])
      }
    },
  )

  it('counts as a failed attempt when the store refuses the write', async () => {
    const { store, inner } = watchedStore()
    store.write = async (write) =>
      Buffer.from(write.state?.bytes ?? []).includes('[666]')
        ? { type: 'Refused', reason: 'no' }
        : inner.write(write)
    const job = jobOf((task) => task.commit(push(666)), { attempts: 2, failed: push(0) })
    await using t = await start(job, { store })
    await t.client.job('a').start()
    await t.clock.advance('10s')
    expect([started.length, await t.client.job('a').get()]).toEqual([2, [0]])
  })

  it('applies unawaited commits in order', async () => {
    const { store, counts } = watchedStore()
    const job = jobOf((task) => range(task.id.length).forEach((n) => void task.commit(push(n))))
    await using t = await start(job, { store })
    await t.client.job('a').start()
    await t.clock.advance(100)
    expect(counts.writes).toBe(2)
    await t.client.job('abcde').start()
    await t.clock.advance(100)
    expect(await t.inspect('job', 'abcde')).toMatchObject({ state: range(5), taskCount: 0 })
    expect(await codeOf(started[0]!.commit(push(9)))).toBe('CALL_ENDED')
  })

  it.each([
    ['more than 1,000 are waiting', 1_001, push(1), '1000 commits waiting'],
    ['one throws after run() has returned', 1, () => Promise.reject(new UserError('NO')), 'NO'],
  ])(
    "fails the task's attempt and changes nothing when commits are not awaited and %s",
    async (_, count, change, lastError) => {
      const job = jobOf((task) => range(count).forEach(() => void task.commit<unknown>(change)))
      await using t = await start(job)
      await t.client.job('a').start()
      await t.clock.advance(100)
      expect(await t.inspect('job', 'a')).toMatchObject({
        state: [],
        tasks: [{ failures: 1, lastError: expect.stringContaining(lastError) }],
      })
    },
  )
})

it('task.call runs again on each task attempt unless the call has an idempotency key', async () => {
  const job: ReturnType<typeof jobOf> = jobOf(async (task) => {
    await task.call(job, task.id).push(task.attempt)
    await task.call(job, task.id, { idempotencyKey: task.taskId }).push(0)
    await (task.attempt === 1 ? Promise.reject(new UserError('AGAIN')) : forEver())
  })
  await using t = await start(job)
  await t.client.job('a').start()
  await t.clock.advance('2s')
  const waiting = codeOf(started[1]!.call(job, 'b').wait(9_000))
  await t.client.job('a').cancel()
  expect(await waiting).toBe('CALL_ENDED')
  expect(await codeOf(started[1]!.call(job, 'a').push(9))).toBe('CALL_ENDED')
  expect(await t.client.job('a').get()).toEqual([1, 0, 2])
})

describe('the concurrency option of a task', () => {
  it('limits the running instances of that task, without delaying other tasks or calls', async () => {
    await using t = await start(jobOf(forEver, { concurrency: 2 }))
    await t.client.job('a').start(100)
    await t.client.job('b').start()
    await t.client.job('a').start(1, 'other')
    await t.client.job('a').expire(1_000)
    await t.clock.advance(900)
    expect([started.length, await t.client.job('a').get()]).toEqual([2, [-1]])
    // The cancelled attempt ignores its signal, and keeps its slot for a while.
    await t.clock.advance('4s')
    expect(started).toHaveLength(2)
    await t.clock.advance('2s')
    expect(started).toHaveLength(3)
  })

  it('is not exceeded when 1,000 pending tasks run after a restart', { tags: 'long' }, async () => {
    let [isDown, active, mostActive, mostLoaded] = [true, 0, 0, 0]
    const job = jobOf(
      async (task) => {
        if (isDown) await forEver()
        mostActive = Math.max(mostActive, ++active)
        await sleep(1_000)
        await task.commit(push(1))
        active--
      },
      { concurrency: 100 },
    )
    await using t = await start(job)
    await Promise.all(range(1_000).map((id) => t.client.job(`${id}`).start()))
    isDown = false
    await t.restart()
    const { shards, metrics } = nodes.at(-1)!
    for (let seconds = 0; metrics.tasks < 1_000 && seconds < 340; seconds++) {
      await t.clock.advance('1s')
      const loaded = shards.get('job')!.state.entities
      mostLoaded = Math.max(mostLoaded, loaded)
    }
    expect([metrics.tasks, mostActive]).toEqual([1_000, 100])
    expect(mostLoaded).toBeLessThan(800)
  })
})

it(
  'canceling a task reads and writes about as many bytes whether 100 tasks or the maximum of 10,000 are pending',
  { tags: 'long' },
  async () => {
    const costs = []
    for (const count of [100, 10_000]) {
      const { store, counts } = watchedStore()
      await using t = await start(jobOf(forEver, { concurrency: 1 }), { store })
      const a = t.client.job('a')
      await a.start(count)
      await t.restart()
      Object.assign(counts, { bytesRead: 0, bytesWritten: 0 })
      await a.cancel()
      await t.clock.advance(100)
      costs.push(counts.bytesRead + counts.bytesWritten)
      const refusal = count === 100 ? 'resolved' : 'VALUE_TOO_LARGE'
      expect([await codeOf(a.start(2, 'main', count)), await codeOf(a.start())]).toEqual([
        refusal,
        'resolved',
      ])
    }
    expect(costs[1]).toBeLessThan(1.1 * costs[0]!)
  },
)

describe("the operator's repair actions for tasks", () => {
  it(
    'still list a task as failed hours after its last attempt, and run the task again on Retry',
    { tags: 'long' },
    async () => {
      const { logger, phrases } = complaints()
      const job = jobOf((task) => task.attempt <= 3 && Promise.reject(new UserError('DOWN')), {
        attempts: 2,
      })
      await using t = await start(job, { logger })
      const { list, change, metrics } = toolsOf(t)
      await t.client.job('a').start()
      await t.clock.advance('7h')
      expect(await list(true)).toMatchObject([{ status: 'failed', attempts: 2, lastError: 'DOWN' }])
      expect(await metrics()).toMatchObject({ stored_work_failing: 1, task_failures_total: 2 })
      expect(phrases.at(-1)).toContain('retry or drop it')
      await change('Retry')
      await t.clock.advance('6s')
      expect([started.length, await list()]).toEqual([4, []])
      expect(await metrics()).toMatchObject({ stored_work_failing: 0, tasks_total: 1 })
    },
  )

  it.each(['drops', 'purges'])(
    'end a running task and reject its later commits when an operator %s it',
    async (action) => {
      const watched = watchedStore()
      await using t = await running({ store: watched.store })
      const { change, purge } = toolsOf(t)
      await (action === 'drops' ? change('Drop') : purge())
      expect(await t.run(codeOf(t.task.commit(push(1))))).toBe('CALL_ENDED')
      await t.clock.advance('20s')
      expect([started.length, await t.a.get()]).toEqual([1, []])
      expect((await watched.contentOf('job|a')).text).not.toContain('main')
    },
  )

  it('list a task as failing while the deployed release does not declare that task', async () => {
    const store = withMethods(memoryStore(), { close: async () => {} })
    await (await running({ store })).stop()
    const bare = entity('job', { state: [], methods: {}, retired: ['main'] })
    const t = await start(bare as never, { store })
    await t.clock.advance('30s')
    expect(await toolsOf(t).list(true)).toMatchObject([
      { kind: 'task', lastError: expect.stringContaining('declares no task main') },
    ])
    await t.stop()
    await using later = await start(jobOf(forEver, { attempts: 1 }), { store })
    await later.clock.advance('1m')
    expect(started).toHaveLength(2)
  })
})

describe('task validation', () => {
  const run = () => {}
  it.each([
    [{}, 'tasks.t.run must be a function'],
    [run, 'tasks.t must be { run }'],
    [{ run, failed: 1 }, 'tasks.t.failed must be'],
    [{ run, attempts: 0 }, 'tasks.t.attempts must be'],
    [{ run, concurrency: 1.5 }, 'tasks.t.concurrency must be'],
    [{ run, timeout: 'soon' }, 'tasks.t.timeout of e must be a duration'],
    [{ run, attempt: 1 }, 'did you mean attempts?'],
  ])('rejects an invalid task definition: %j', (t, message) => {
    expect(() => entity('e', { state: 0, methods: {}, tasks: { t: t as never } })).toThrow(
      expect.objectContaining({
        code: expect.stringMatching(/^INVALID_(DEFINITION|SETTING)$/),
        message: expect.stringContaining(message),
      }),
    )
  })

  it('rejects an unknown task name or an invalid key in start and cancelTask with an error code', async () => {
    await using t = await running()
    const changes: ((self: Self<number[]>) => void)[] = [
      (self) => self.start('constructor'),
      (self) => self.cancelTask('mian'),
      (self) => self.start('main', { key: 'x'.repeat(201) }),
      (self) => self.cancelTask('main', { key: 0 as never }),
      (self) => self.start('main', 'key' as never),
      undefined as never,
    ]
    const codes = await t.run(Promise.all(changes.map((change) => codeOf(t.task.commit(change)))))
    expect(codes.join(' ')).toBe(
      'UNKNOWN_TASK UNKNOWN_TASK INVALID_SETTING INVALID_SETTING INVALID_SETTING INVALID_ARGUMENTS',
    )
    expect(await t.inspect('job', 'a')).toMatchObject({ taskCount: 1 })
  })
})

it.each(['run', 'failed'])(
  "a task's nested call is applied only once across three days of downtime (calling handler: %s)",
  { tags: 'long' },
  async (place) => {
    let isUp = false
    const finish = () => (isUp ? undefined : Promise.reject(new UserError('AGAIN')))
    const job: ReturnType<typeof jobOf> = jobOf(
      async (task) => {
        if (place === 'failed') throw new UserError('NEVER')
        await task.call(job, 'b', { idempotencyKey: task.taskId }).push(1)
        await finish()
      },
      {
        attempts: place === 'failed' ? 1 : Infinity,
        failed: (self) => self.call(job, 'b').push(1).then(finish),
      },
    )
    const { store, contentOf } = watchedStore()
    await using t = await start(job, { store })
    await t.client.job('a').start()
    await t.clock.advance('5s')
    t.nodes[0]!.crash()
    await t.clock.advance('72h')
    await t.nodes[0]!.restart()
    await t.clock.advance('20m')
    expect((await contentOf('job|b')).text).toContain('job|a')
    isUp = true
    // A skip passes over expiry times, so each step of the release needs its own.
    for (const time of ['2h', '1m', '20m', '1m'] as const) await t.clock.advance(time)
    expect(await t.client.job('b').get()).toEqual([1])
    expect((await contentOf('job|b')).text).not.toContain('job|a')
  },
)

it.each(['commit', 'call'])(
  'a canceled task is throttled if it keeps retrying a rejected task.%s in a tight loop',
  async (kind) => {
    let refusals = 0
    const job: ReturnType<typeof jobOf> = jobOf(async (task) => {
      await new Promise((resolve) => task.signal.addEventListener('abort', resolve))
      while (refusals < 10_000) {
        const attempt = kind === 'call' ? task.call(job, 'b').get() : task.commit(push(1))
        refusals += Number((await codeOf(attempt)) === 'CALL_ENDED')
      }
    })
    await using t = await start(job)
    await t.client.job('a').start()
    await until(t, () => started.length === 1)
    await t.client.job('a').cancel()
    await t.clock.advance('10.5s')
    expect(refusals).toBe(110)
  },
)

it('an app with tasks fails to start on a store without row support, and testApp then restores the real timers', async () => {
  const store = { ...watchedStore().store, rows: undefined } as never
  const { setTimeout: real } = globalThis
  await expect(start(jobOf(forEver), { store, nodes: 3 })).rejects.toThrow(
    'tasks.main, tasks.other, and the store watched has no `rows`',
  )
  expect(globalThis.setTimeout).toBe(real)
})
