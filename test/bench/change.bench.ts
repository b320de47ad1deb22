import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type AppNode, defineApp, entity, start } from 'troupe'
import { connect } from 'troupe/client'
import { keyOf } from '../../packages/troupe/src/client/tuple.ts'
import { Encoder } from '../../packages/troupe/src/store/transfer/format.ts'
import { troupeStart } from '../processes/support/troupe-command.ts'
import { logger } from './accounts.ts'
import { timedCommand } from './built-command.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { alsoAtMost, ratioAtLeast, ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { newStore, storeKinds } from './stores.ts'

type Kind = Parameters<typeof newStore>[0]

/** `troupe check` on BENCH_ENTITIES entities, `troupe backfill` on a fiftieth of them, and the cost of `defaults`. */
export const suite: Suite = ({ quick }) => {
  const count = Number(process.env['BENCH_ENTITIES'] ?? (quick ? 1_000 : 1_000_000))
  const kinds = storeKinds()
  const first = kinds[0] as Kind
  return [
    ...kinds.map((kind) => check(kind, count)),
    backfill(first, Math.ceil(count / 50), quick ? 100 : 5_000),
    defaults(first, quick ? 50 : 1_000),
  ]
}

const counterOf = (
  name: string,
  options: { defaults?: { count: number; labels: string[] } } = {},
) =>
  entity(name, {
    state: { count: 0, labels: [] as string[] },
    ...options,
    methods: { add: (self) => ++self.state.count },
  })
const app = defineApp({
  name: 'bank',
  entities: {
    plain: counterOf('plain'),
    filled: counterOf('filled', { defaults: { count: 0, labels: [] } }),
  },
})

/** The release that is checked and backfilled adds a field to an indexed type. */
const RELEASE = `import { defineApp, entity } from 'troupe'
const account = entity('account', {
  state: { balance: 0, owner: '', email: '', history: [], isClosed: false },
  defaults: { isClosed: false },
  indexes: { byOwner: (state) => [state.owner] },
  methods: {},
})
const plain = entity('plain', { state: 0, methods: { add: (self) => ++self.state } })
export default defineApp({ name: 'bank', entities: { account, plain } })`

/** A project with that release, and a store with accounts of the release before it. */
async function newProject(kind: Kind, count: number) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  const { store, remove } = await newStore(kind)
  writeFileSync(join(folder, 'app.ts'), RELEASE)
  const encoder = new Encoder((bytes) => appendFileSync(join(folder, 'sample'), bytes), '')
  for (let i = 0; i < count; i++) {
    const state = {
      balance: i,
      owner: `Customer ${i}`,
      email: `customer-${i}@example.com`,
      history: [i, 2, 3],
    }
    const sessions = [['xrc11nt89UEMsMcOW6OcG', i, 1.7e12 + i, [[i, '1']]]]
    encoder.add({
      kind: 'entity',
      id: `account|${String(i).padStart(9, '0')}`,
      revision: 7,
      tags: ['account'],
      indexes: [{ index: 'account|byOwner@1', key: keyOf([state.owner], '') }],
      version: 1,
      stateRevision: 7,
      bytes: Buffer.from(JSON.stringify({ troupe: 1, sessions, state })),
    })
  }
  encoder.add({ kind: 'index', name: 'account|byOwner@1' })
  encoder.finish()
  const run = (...args: string[]) => timedCommand(folder, ...args, '--store', store)
  await run('import', 'sample')
  return { folder, store, run, remove: () => (rmSync(folder, { recursive: true }), remove()) }
}

function countIn(output: string, pattern: RegExp): number {
  return Number(pattern.exec(output)?.[1]?.replaceAll(',', '') ?? 0)
}
const OUTDATED = /Note on account: ([\d,]+)/

function check(kind: Kind, count: number): BenchCase {
  let project: Awaited<ReturnType<typeof newProject>>
  return {
    name: `check-${kind}`,
    unit: `s/${count} entities`,
    rounds: { rounds: 3, warmUps: 0 },
    goals: [ratioAtMost(2), alsoAtMost('peakMB', 256)],
    open: async () => void (project = await newProject(kind, count)),
    async ours() {
      const { output, seconds, mb } = await project.run('check')
      verify('states that need the default', countIn(output, OUTDATED), count)
      return { value: seconds, also: { peakMB: mb } }
    },
    rawName: 'troupe export',
    async raw() {
      const { output, seconds } = await project.run('export', '--out', 'export')
      verify('exported entities', countIn(output, /Exported ([\d,]+)/), count)
      return seconds
    },
    close: () => project.remove(),
  }
}

/** Returns a function that writes to `callers` entities, with one call in flight to each, until `end` settles. */
function writer(add: (id: string) => Promise<number>, callers: number) {
  const counts = Array.from({ length: callers }, () => 0)
  return async (end: Promise<unknown>): Promise<number> => {
    const round = { isOver: false, calls: 0, startedAt: performance.now() }
    const loops = counts.map(async (_, i) => {
      for (; !round.isOver; round.calls++) verify('count', await add(`c${i}`), ++counts[i]!)
    })
    await Promise.all([...loops, end.finally(() => (round.isOver = true))])
    return (1_000 * round.calls) / (performance.now() - round.startedAt)
  }
}

function backfill(kind: Kind, count: number, aloneMs: number): BenchCase {
  let project: Awaited<ReturnType<typeof newProject>>
  let node: Awaited<ReturnType<typeof troupeStart>>
  let writeUntil: ReturnType<typeof writer>
  return {
    name: `calls-beside-backfill-${kind}`,
    unit: 'calls/s',
    rounds: { rounds: count > 20_000 ? 1 : 3, warmUps: 0 },
    goals: [ratioAtLeast(0.5)],
    async open() {
      project = await newProject(kind, count)
      node = await troupeStart(project.folder, {
        TROUPE_STORE: project.store,
        TROUPE_TOKEN: 'the-token-of-the-tests',
      })
      const client = connect<typeof app>(node.url, { token: 'the-token-of-the-tests' })
      writeUntil = writer((id) => client.plain(id).add(), 16)
      await writeUntil(sleep(aloneMs))
    },
    async ours() {
      const command = timedCommand(
        project.folder,
        'backfill',
        'account',
        '--url',
        node.url,
        '--token',
        'the-token-of-the-tests',
      )
      const value = await writeUntil(command)
      const { output, seconds, mb } = await command
      verify('backfilled entities', countIn(output, /Backfilled account: ([\d,]+)/), count)
      verify(
        'states that need the default',
        countIn((await project.run('check')).output, OUTDATED),
        0,
      )
      const nodeKb = countIn(readFileSync(`/proc/${node.pid}/status`, 'utf8'), /VmHWM:\s*(\d+)/)
      return {
        value,
        also: {
          entitiesPerS: count / seconds,
          commandPeakMB: mb,
          nodePeakMB: (nodeKb * 1_024) / 1e6,
        },
      }
    },
    rawName: 'the same calls alone',
    raw: () => writeUntil(sleep(aloneMs)),
    close: () => node.stop().then(project.remove),
  }
}

function defaults(kind: Kind, roundMs: number): BenchCase {
  let place: Awaited<ReturnType<typeof newStore>>
  let node: AppNode<typeof app.entities>
  const filled = writer((id) => node.client.filled(id).add(), 64)
  const plain = writer((id) => node.client.plain(id).add(), 64)
  return {
    name: `writes-with-defaults-${kind}`,
    unit: 'calls/s',
    goals: [ratioAtLeast(0.95)],
    async open() {
      place = await newStore(kind)
      node = await start(app, { store: place.store, logger })
    },
    ours: () => filled(sleep(roundMs)),
    rawName: 'the same type without defaults',
    raw: () => plain(sleep(roundMs)),
    close: () => node.stop().then(place.remove),
  }
}
