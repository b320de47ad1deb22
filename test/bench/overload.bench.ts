import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import pg from 'pg'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { alsoAtLeast, alsoAtMost, valueAtLeast, valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { closedLoop, type Nodes, type Overload, overload, startNodes } from './overload/load.ts'
import { recovery } from './overload/recovery.ts'
import { storeKinds } from './stores.ts'

/** Nodes with default settings on PostgreSQL, offered more calls, asks or entities than they can hold. */
export const suite: Suite = ({ quick }) => {
  if (!storeKinds().includes('postgres')) return []
  const load = { seconds: quick ? 1 : 30, entities: 100 }
  return [
    calls('3x-http', { ...load, generator: 'http', factor: 3 }, 0.8),
    calls('3x-socket', { ...load, generator: 'websocket', factor: 3 }, 0.8),
    calls(
      '3x-lean-cold',
      { ...load, generator: 'lean', factor: 3, entities: quick ? 100 : 5_000 },
      0.8,
    ),
    calls('10x-lean', { ...load, generator: 'lean', factor: 10 }, 0.5),
    {
      name: 'actors-stall',
      unit: 's to recover',
      goals: [valueAtMost(10)],
      rounds: { rounds: 3, warmUps: 0 },
      ours: async () =>
        (await recovery({ kind: 'stall', seconds: quick ? 1 : 15, ask: { attempts: 3 } }))
          .recoverySeconds,
    },
    {
      name: 'actors-locked-table',
      unit: 's to recover',
      goals: [valueAtMost(25)],
      rounds: { rounds: 3, warmUps: 0 },
      ours: async () =>
        (
          await recovery({
            kind: 'lock',
            seconds: quick ? 1 : 10,
            ask: { attempts: 3, retryTimeouts: false },
          })
        ).recoverySeconds,
    },
    {
      name: 'actors-burst',
      unit: 'of capacity',
      goals: [
        valueAtLeast(0.9),
        alsoAtLeast('callsInTime', 0.95),
        alsoAtMost('recoverySeconds', 3),
      ],
      rounds: { rounds: 3, warmUps: 0 },
      async ours() {
        const { answered, ...also } = await recovery({
          kind: 'burst',
          seconds: load.seconds,
          ask: { startWithinMs: 500 },
        })
        return { value: answered, also }
      },
    },
    costOfWrites('cost-http', 'http', quick),
    costOfWrites('cost-socket', 'websocket', quick),
    onSmallHeap('million-ids', 256, quick ? 1_000 : 1_000_000, ({ page }, each) =>
      each(async (id) => verify('length', await page(id).length(), 0)),
    ),
    onSmallHeap('large-states', 256, quick ? 100 : 20_000, async ({ page }, each) => {
      await each((id) => page(id).fill(100_000))
      await each(async (id) => verify('length', await page(id).length(), 100_000))
    }),
    onSmallHeap('decoded-states', 128, quick ? 2 : 200, async ({ board }, each) => {
      await each(async (id) => {
        await board(id).draw()
        for (const moves of [1, 2]) {
          await board(id).move()
          verify('moves', await board(id).moves(), moves)
        }
      }, 8)
    }),
    onSmallHeap('day-of-keys', 96, quick ? 1 : 150, async ({ page }, each) => {
      await each(async (id) => {
        await closedLoop(
          200,
          (n) => n < 2_000,
          () => page(id, { idempotencyKey: randomUUID() }).fill(0),
        )
        verify('writes', await page(id).writes(), 2_000)
      }, 2)
    }),
  ]
}

/** Each round has a new node and database. */
function onNode(heapMb: number | undefined, run: (nodes: Nodes) => ReturnType<BenchCase['ours']>) {
  return {
    rounds: { rounds: 3, warmUps: 0 },
    async ours() {
      const nodes = await startNodes(1, heapMb)
      try {
        return await run(nodes)
      } finally {
        await nodes.stop()
      }
    },
  }
}

function calls(name: string, load: Overload, goal: number): BenchCase {
  return {
    name,
    unit: 'of capacity',
    goals: [valueAtLeast(goal)],
    ...onNode(undefined, async (nodes) => {
      const { answered, ...also } = await overload(nodes, load)
      return { value: answered, also }
    }),
  }
}

/** Writes of 200 bytes to 1,000 entities, 64 at a time, and what the node and the database spend on each. */
function costOfWrites(name: string, transport: 'http' | 'websocket', quick: boolean): BenchCase {
  return {
    name,
    unit: 'us of node CPU/write',
    ...onNode(undefined, async (nodes) => {
      const { page } = nodes.clients(transport)[0]!
      const database = new pg.Client(nodes.store)
      await database.connect()
      const spent = async () => {
        const { rows } = await database.query(
          `select pg_backend_pid() as pid, pg_current_wal_lsn() - '0/0' as wal`,
        )
        const node = await nodes.metric('process_cpu_seconds_total')
        return [node * 1e6, serverCpuUs(rows[0].pid), Number(rows[0].wal)]
      }
      const count = quick ? 1_000 : 20_000
      const write = () =>
        closedLoop(
          64,
          (n) => n < count,
          (n) => page(`p${n % 1_000}`).fill(200),
        )
      await write()
      const before = await spent()
      await write()
      const [value, databaseUs, walBytes] = (await spent()).map(
        (each, i) => (each - before[i]!) / count,
      )
      await database.end()
      verify('writes', await page('p0').writes(), (2 * count) / 1_000)
      return { value: value!, also: { databaseUs: databaseUs!, walBytes: walBytes! } }
    }),
  }
}

/** The CPU time of a backend's whole server. That of the parent process includes the connections that have closed. */
function serverCpuUs(backend: string): number {
  const stat = (pid: string) => readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  const parent = stat(backend)[1]!
  const children = readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8').trim().split(' ')
  const ticks = [parent, ...children].flatMap((pid) => stat(pid).slice(11, 15))
  return 10_000 * ticks.reduce((sum, each) => sum + Number(each), 0)
}

type Client = ReturnType<Nodes['clients']>[number]
type Each = (act: (id: string) => Promise<unknown>, width?: number) => Promise<unknown>

/** Uses `count` entities, which together need more than the heap. Any call that fails ends the case. */
function onSmallHeap(
  name: string,
  heapMb: number,
  count: number,
  use: (client: Client, each: Each) => Promise<unknown>,
): BenchCase {
  return {
    name,
    unit: 'entities/s',
    ...onNode(heapMb, async (nodes) => {
      const startedAt = performance.now()
      await use(nodes.clients('websocket')[0]!, (act, width = 200) =>
        closedLoop(
          width,
          (n) => n < count,
          (n) => act(`e${n}`),
        ),
      )
      const value = (count * 1_000) / (performance.now() - startedAt)
      return { value, also: { rssMb: (await nodes.metric('process_resident_memory_bytes')) / 1e6 } }
    }),
    rounds: { rounds: 1, warmUps: 0 },
  }
}
