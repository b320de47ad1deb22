import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { memoryStore } from '@troupe/persistence'
import { actor, type ActorRef, Behaviors, defineApp, entity, refOf, request } from 'troupe'
import { simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished } from 'vitest'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

const job = entity('job', {
  state: { log: [] as string[], readyAt: 0 },
  methods: {
    relay(self, hops: number) {
      self.state.log.push('relayed')
      if (hops > 0) self.send(job, `${self.id}+`).relay(hops - 1)
    },
    /** Its reminder fails for `ms`, and then starts a task, which sends. */
    chain(self, ms: number) {
      self.state.readyAt = self.now() + ms
      self.remind('flaky', 0)
      self.remind('note', '2h')
    },
    repeat: (self, name: 'note' | 'slow', every: number) => self.remind(name, 0, { every }),
    run: (self, task: 'work' | 'hang' | 'doomed') => self.start(task, { key: 'k' }),
    sendBroken: (self) => self.send(job, 'target').broken(),
    broken() {
      throw new TypeError('no such field')
    },
    spawn: () => new Promise<void>(() => execFile(process.execPath, ['--version'])),
  },
  queries: { log: (self) => self.state.log },
  reminders: {
    flaky(self) {
      if (self.now() < self.state.readyAt) throw new Error('not yet')
      self.start('work')
    },
    note: (self) => void self.state.log.push('noted'),
    async slow(self) {
      await sleep(300)
      self.state.log.push('slow')
    },
  },
  tasks: {
    work: {
      async run(task) {
        await sleep(50)
        await task.commit((self) => self.send(job, `${task.id}+`).relay(1))
      },
    },
    hang: { run: () => new Promise(() => {}) },
    doomed: { attempts: 2, run: () => Promise.reject(new Error('out of paper')) },
  },
})
const app = defineApp({ name: 'jobs', entities: { job } })
const quiet = () => {}
const logger = {
  trace: quiet,
  debug: quiet,
  info: quiet,
  warn: quiet,
  error: quiet,
  child: () => logger,
}

describe.each([false, true])('settled() (real: %s)', (real) => {
  it(
    'waits for reminders, tasks and sends, including their retries, but not for reminders that are due later',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { real, nodes: 1, logger, strict: false })
      await t.settled()
      await t.client.job('a').chain(real ? 5_000 : 600_000)
      await t.settled()
      expect(await t.client.job('a++').log()).toEqual(['relayed'])
      expect(await t.inspect('job', 'a')).toMatchObject({
        state: { log: [] },
        reminders: [{ name: 'note' }],
      })
    },
  )
})

it('settled() does not wait for later occurrences of a repeating reminder', async () => {
  await using t = await testApp(app)
  const startedAt = t.clock.now()
  await t.client.job('a').repeat('note', 10_000)
  await t.client.job('b').repeat('slow', 100)
  await t.settled()
  expect(await t.client.job('a').log()).toEqual(['noted'])
  expect(await t.client.job('b').log()).toContain('slow')
  expect(t.clock.now() - startedAt).toBeLessThan(2_000)
})

it('settled() waits for the stored work of entities that are not loaded', async () => {
  const store = memoryStore()
  const first = await testApp(app, { store, logger, strict: false })
  await first.client.job('a').chain(30_000)
  await first.stop()
  await using t = await testApp(app, { store, logger, strict: false })
  await t.client.job('b').chain(30_000)
  await t.restart()
  await t.settled()
  expect([await t.client.job('a++').log(), await t.client.job('b++').log()]).toEqual([
    ['relayed'],
    ['relayed'],
  ])
})

it('settled() waits for a chain of a reminder, a task and sends under random faults in simulateApp', async () => {
  await simulateApp(app, { seeds: 2, logger, strict: false }, async (t) => {
    const faults = t.faults({ duration: '20s' })
    await t.client.job('a', { timeout: '10m' }).chain(10_000)
    await t.settled()
    await faults
    expect(await t.client.job('a++').log()).toEqual(['relayed'])
  })
})

it(
  'settled() rejects after an hour of virtual time, and names the failing reminders and sends',
  { tags: 'long' },
  async () => {
    await using t = await testApp(app, { logger, strict: false })
    await t.client.job('a').chain(10 * 3_600_000)
    await t.client.job('b').sendBroken()
    const startedAt = t.clock.now()
    const { message } = (await t.settled().catch((error: unknown) => error)) as Error
    expect(message).toMatch(/job\/a: reminder flaky, \d\d failed attempts, last error: .*not yet/)
    expect(message).toMatch(
      /job\/b: send broken to job\/target, \d\d failed attempts, .*no such field/,
    )
    expect(Math.round((t.clock.now() - startedAt) / 60_000)).toBe(60)
  },
)

it('settled() rejects with the name of a task that hangs', { tags: 'long' }, async () => {
  await using t = await testApp(app, { logger })
  await t.client.job('a').run('hang')
  await expect(t.settled()).rejects.toThrow('job/a: task hang (key k), still running')
})

it(
  'settled() rejects with the name of an entity that has due work but cannot be loaded',
  { tags: 'long' },
  async () => {
    const store = memoryStore()
    const first = await testApp(app, { nodes: 1, store })
    await first.client.job('a').repeat('note', 1_000)
    await first.stop()
    const migrate = () => {
      throw new Error('bad migration')
    }
    const next = entity('job', { state: 0, version: 2, migrate, methods: {}, retired: ['note'] })
    await using t = await testApp(defineApp({ name: 'jobs', entities: { job: next } }), {
      strict: false,
      nodes: 1,
      store,
      logger,
    })
    await t.clock.advance('2s')
    await expect(t.settled()).rejects.toThrow(
      /job\/a: reminder note.*cannot be loaded.*bad migration/,
    )
  },
)

it('settled() works on a store without peek() or a due-time index', async () => {
  const store = Object.assign(memoryStore(), { peek: undefined, due: undefined, rows: undefined })
  const relay = entity('relay', {
    state: 0,
    methods: { begin: (self) => self.remind('pass', 0), add: (self) => ++self.state },
    reminders: { pass: (self): void => self.send(relay, 'b').add() },
  })
  await using t = await testApp(defineApp({ name: 'old', entities: { relay } }), {
    store: store as never,
  })
  await t.client.relay('a').begin()
  await t.settled()
  expect((await t.inspect('relay', 'b')).state).toBe(1)
})

it('settled() rejects for a task that has no attempts left, and shows its last error', async () => {
  await using t = await testApp(app, { logger, strict: false })
  await t.client.job('a').run('doomed')
  await expect(t.settled()).rejects.toThrow(/no attempts left\n.*2 failed attempts.*out of paper/)
})

it('settled() names both causes when a due reminder cannot run because no node is running and the store is failing', async () => {
  await using t = await testApp(app, { nodes: 1, logger })
  await t.client.job('a').repeat('note', 60_000)
  await t.settled()
  t.store.fail()
  t.nodes[0].crash()
  await t.settled()
  await t.clock.advance('2m')
  await expect(t.settled()).rejects.toThrow(
    /reminder note.*\n.*No node is running.*\n.*store is failing/,
  )
})

it('a request to an actor that times out while it waits for a worker thread names the thread', async () => {
  type Hash = { type: 'Hash'; replyTo: ActorRef<unknown> }
  const Hasher = actor('hasher', () =>
    Behaviors.handle<Hash>({
      Hash() {
        const thread = new Worker('setInterval(() => {}, 1_000)', { eval: true })
        onTestFinished(() => void thread.terminate())
        return once(thread, 'message')
      },
    }),
  )
  await using t = await testApp(defineApp({ name: 'hashes', actors: [Hasher] }), {
    nodes: 1,
    logger,
    strict: false,
  })
  await expect(request(refOf(t.nodes[0], Hasher), { type: 'Hash' })).rejects.toThrow(
    /^.*did not answer Hash.*a worker thread/,
  )
})

it('a call that times out on virtual time while it waits for real I/O fails with an error that suggests { real: true }', async () => {
  await using t = await testApp(app, { nodes: 1, logger })
  await expect(t.client.job('a').spawn()).rejects.toThrow(/a child process.*\{ real: true \}/)
})
