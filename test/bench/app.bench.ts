import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineApp, entity, start } from 'troupe'
import { testApp } from 'troupe/test'
import { quantile } from '../acceptance/acceptance-test.ts'
import { sampleFolder, troupeDev } from '../processes/support/troupe-command.ts'
import sample from '../processes/support/troupe-sample.ts'
import { type Form, logger, orderOf, startAccounts } from './accounts.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { verify } from './harness/measure.ts'

/** The application layer and its command, with default settings. */
export const suite: Suite = ({ quick }) => [
  devCase('dev-start', async (_, __, startedAt) => startedAt),
  devCase('dev-reload', async (dev, folder) => {
    const file = join(folder, 'app.ts')
    const startedAt = performance.now()
    writeFileSync(file, readFileSync(file, 'utf8').replace('release 1', 'release 2'))
    await dev.ready()
    verify('new code', Number((await dev.client.counter('0').release()) === 'release 2'), 1)
    return startedAt
  }),
  devCase('dev-kill-oldest', async (dev) => {
    const startedAt = performance.now()
    verify('exit code', (await dev.run('node', 'kill', '1')).code ?? 1, 0)
    return startedAt
  }),
  {
    name: 'test-app-start',
    unit: 'ms',
    async ours() {
      const startedAt = performance.now()
      await using app = await testApp(sample)
      verify('count', await app.client.counter('a').add(1), 1)
      const ms = performance.now() - startedAt
      return { value: ms, also: { firstMs: (firstStartMs ??= ms) } }
    },
  },
  {
    name: 'test-app-idle-week',
    unit: 'ms',
    rounds: { rounds: 3, warmUps: 0 },
    async ours() {
      await using app = await testApp(sample)
      await app.client.counter('a').note('forgotten after an hour')
      const [startedAt, before] = [performance.now(), app.clock.now()]
      await app.clock.advance('7d')
      const ms = performance.now() - startedAt
      verify('hours', Math.round((app.clock.now() - before) / 36e5), 168)
      verify('reminders', (await app.inspect('counter', 'a')).reminderCount, 0)
      return ms
    },
  },
  writingCall('writing-call-single', 1, quick ? 20 : 500),
  writingCall('writing-call-256-in-flight', 256, quick ? 2 : 80),
  reminders(quick ? 2_000 : 1_000_000, quick ? 100 : 10_000),
]

let firstStartMs: number | undefined
const idsOf = (count: number, from = 0) => Array.from({ length: count }, (_, i) => `${from + i}`)

/** From the time that `act` returns until 30 entities on three processes have replied with their stored counts. */
function devCase(
  name: string,
  act: (
    dev: Awaited<ReturnType<typeof troupeDev>>,
    folder: string,
    startedAt: number,
  ) => Promise<number>,
): BenchCase {
  return {
    name,
    unit: 'ms',
    rounds: { rounds: 3, warmUps: 1 },
    async ours() {
      const folder = sampleFolder()
      try {
        const launchedAt = performance.now()
        await using dev = await troupeDev(folder)
        const round = (count: number) =>
          Promise.all(
            idsOf(30).map(async (id) =>
              verify('count', await dev.client.counter(id).add(1), count),
            ),
          )
        await round(1)
        if (name !== 'dev-start') await sleep(1_500)
        const startedAt = await act(dev, folder, launchedAt)
        await round(2)
        return performance.now() - startedAt
      } finally {
        rmSync(folder, { recursive: true })
      }
    },
  }
}

/** Each caller writes its own entity in LMDB, so pipelining gives no advantage. */
function writingCall(name: string, callers: number, calls: number): BenchCase {
  let folder: string
  let accounts: Awaited<ReturnType<typeof startAccounts>>
  const ids = idsOf(callers)
  const run = async (form: Form) => {
    const before = await accounts.stored(form, ids)
    const startedAt = performance.now()
    await Promise.all(
      ids.map(async (id) => {
        for (let i = 0; i < calls; i++) await accounts.deposit(form, id, orderOf(i))
      }),
    )
    const ms = performance.now() - startedAt
    verify('stored deposits', (await accounts.stored(form, ids)) - before, callers * calls)
    return (ms * 1e3) / (callers * calls)
  }
  return {
    name,
    unit: 'us/call',
    rounds: { rounds: 7, warmUps: 2 },
    open: async () => void (accounts = await startAccounts((folder = sampleFolder()))),
    ours: () => run('entity'),
    rawName: 'DurableState',
    raw: () => run('serial'),
    close: () => accounts.stop().then(() => rmSync(folder, { recursive: true })),
  }
}

/** A node restarts on a store with `pending` reminders, one for each entity. Then `due` more fire, 1,000 a second. */
function reminders(pending: number, due: number): BenchCase {
  let late: number[] = []
  const alarm = entity('alarm', {
    state: 0,
    methods: { set: (self, at: number) => self.remind('ring', new Date((self.state = at))) },
    reminders: { ring: (self) => late.push(self.now() - self.state) },
  })
  const app = defineApp({ name: 'alarms', entities: { alarm } })
  const schedule = async (
    store: string,
    from: number,
    count: number,
    at: (i: number) => number,
  ) => {
    await using node = await start(app, { store, logger })
    for (let i = 0; i < count; i += 1_000) {
      await Promise.all(
        idsOf(Math.min(1_000, count - i), from + i).map((id, k) =>
          node.client.alarm(id).set(at(i + k)),
        ),
      )
    }
  }
  return {
    name: 'reminders-p99-delay',
    unit: 'ms',
    rounds: { rounds: 1, warmUps: 0 },
    async ours() {
      const store = sampleFolder()
      late = []
      try {
        for (let i = 0; i < pending; i += 50_000)
          await schedule(store, i, Math.min(50_000, pending - i), () => Date.now() + 864e5)
        const firstAt = Date.now() + 3_000 + due / 2
        await schedule(store, pending, due, (i) => firstAt + i)
        await using node = await start(app, { store, logger })
        await sleep(Math.max(firstAt - Date.now() - 500, 0))
        globalThis.gc?.()
        const heapMb = process.memoryUsage().heapUsed / 1e6
        const { actorsStarted, actorsStopped } = node.system.metrics
        while (late.length < due && Date.now() < firstAt + due + 60_000) await sleep(100)
        verify('reminders on or after their time', late.filter((ms) => ms >= 0).length, due)
        let stored = 0
        for await (const _ of node.client.alarm.list()) stored++
        verify('stored entities', stored, pending + due)
        return {
          value: quantile(late, 0.99),
          also: { pending, heapMb, actors: actorsStarted - actorsStopped },
        }
      } finally {
        rmSync(store, { recursive: true })
      }
    },
  }
}
