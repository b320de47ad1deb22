import { copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { connect } from 'troupe/client'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { sampleFolder, troupeStart } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import { type default as app, ENTITIES } from '../simulation/cluster-size-app.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { verify } from './harness/measure.ts'

const programs = postgresPrograms()
const WRITES_PER_SECOND = 20

/** The SQL statements that `troupe start` nodes with default settings send, as PostgreSQL counts them. Two cores cannot run 60. */
export const suite: Suite = ({ quick }) =>
  programs === undefined
    ? []
    : (quick ? [3] : [3, 10, 30]).map((size) => statements(programs, size, quick ? 1 : 10))

function statements(programs: string, size: number, seconds: number): BenchCase {
  const nodes: Awaited<ReturnType<typeof troupeStart>>[] = []
  const token = 'token-of-the-benchmark'
  const counts = Array.from({ length: ENTITIES }, () => 0)
  let server: Awaited<ReturnType<typeof startPostgres>> | undefined
  let database: pg.Client | undefined
  let client: ReturnType<typeof connect<typeof app>>
  let folder: string
  let writes = 0

  const write = async () => {
    const id = writes++ % ENTITIES
    verify('the count', await client.counter(`c${id}`).add(), ++counts[id]!)
  }
  /** The statements a second while `work` runs. Those inside a function are not counted again. */
  const rateDuring = async (work: () => Promise<unknown>) => {
    await database!.query('select pg_stat_statements_reset()')
    const startedAt = performance.now()
    await work()
    const { rows } = await database!.query<{ total: string; roster: string }>(
      `select sum(calls) as total, sum(calls) filter (where query ~ '(read|swap)_record') as roster
       from pg_stat_statements where query !~ 'pg_stat_statements'`,
    )
    const elapsed = (performance.now() - startedAt) / 1_000
    return { total: Number(rows[0]!.total) / elapsed, roster: Number(rows[0]!.roster) / elapsed }
  }

  return {
    name: `idle-${size}`,
    unit: 'statements/s',
    rounds: { rounds: 3, warmUps: 1 },
    async open() {
      folder = sampleFolder()
      copyFileSync(join(root, 'test/simulation/cluster-size-app.ts'), join(folder, 'app.ts'))
      server = await startPostgres(programs, 'on')
      await server.configure(
        'shared_preload_libraries=pg_stat_statements',
        `max_connections=${13 * size + 10}`,
      )
      database = new pg.Client(server.url)
      await database.connect()
      await database.query('create extension pg_stat_statements')
      while (nodes.length < size)
        nodes.push(await troupeStart(folder, { TROUPE_STORE: server.url, TROUPE_TOKEN: token }))
      client = connect<typeof app>(nodes[0]!.url, { token })
      await Promise.all(counts.map(write))
    },
    async ours() {
      const idle = await rateDuring(() => sleep(seconds * 1_000))
      const { rows } = await database!.query<{ count: string }>(
        "select count(*) from pg_stat_activity where application_name like 'troupe%'",
      )
      const busy = await rateDuring(() =>
        Promise.all(
          Array.from({ length: seconds * WRITES_PER_SECOND }, (_, i) =>
            sleep(((i + 1) * 1_000) / WRITES_PER_SECOND).then(write),
          ),
        ),
      )
      for (const { url } of nodes)
        verify('ready', (await fetch(`${url}/_troupe/ready`)).status, 200)
      verify('every node reads the roster', idle.roster >= size, true)
      return {
        value: idle.total,
        also: {
          'for the roster': idle.roster,
          connections: Number(rows[0]!.count),
          [`with ${WRITES_PER_SECOND} writes/s`]: busy.total,
        },
      }
    },
    async close() {
      await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
      await database?.end()
      await server?.stop()
      rmSync(folder, { recursive: true })
    },
  }
}
