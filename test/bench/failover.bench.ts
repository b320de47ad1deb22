import { copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import type app from '../acceptance/production-sample.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { sampleFolder, troupeStart } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import type { Figure, Suite } from './harness/bench-case.ts'
import { valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'

const programs = postgresPrograms()

/** Three troupe start nodes on default settings. The oldest also runs the shard coordinator. */
export const suite: Suite = () =>
  Object.entries({ youngest: 2, oldest: 0 }).map(([name, victim]) => ({
    name: `kill-${name}-${programs ? 'postgres' : 'folder'}`,
    unit: 'ms',
    ours: () => failoverMs(victim),
    goals: [valueAtMost(8_000)],
    rounds: { rounds: 3, warmUps: 0 },
  }))

/** From kill -9 until each of 300 entities has acknowledged a write on top of its earlier state. */
async function failoverMs(victim: number): Promise<Figure> {
  const folder = sampleFolder()
  copyFileSync(join(root, 'test/acceptance/production-sample.ts'), join(folder, 'app.ts'))
  const database = programs === undefined ? undefined : await startPostgres(programs, 'on')
  const token = 'token-of-the-benchmark'
  const nodes: Awaited<ReturnType<typeof troupeStart>>[] = []
  try {
    while (nodes.length < 3)
      nodes.push(
        await troupeStart(folder, { TROUPE_STORE: database?.url ?? 'data', TROUPE_TOKEN: token }),
      )
    await sleep(1_500)
    const client = connect<typeof app>(nodes[1]!.url, { token })
    const counters = Array.from({ length: 300 }, (_, i) => client.counter(`c${i}`))
    await Promise.all(counters.map((counter) => counter.add(1)))
    const owners = async () =>
      new Set(await Promise.all(counters.map((counter) => counter.owner()))).size
    verify('nodes with entities', await owners(), 3)
    const killedAt = Date.now()
    await nodes[victim]!.stop('SIGKILL')
    const counts = await Promise.all(counters.map((counter) => counter.add(1)))
    const tookMs = Date.now() - killedAt
    verify(
      'entities with both writes',
      counts.filter((count) => count === 2).length,
      counters.length,
    )
    verify('nodes with entities', await owners(), 2)
    const removedAt = JSON.parse(await nodes[1]!.line('member removed')).time
    return { value: tookMs, also: { removedMs: removedAt - killedAt } }
  } finally {
    await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
    await database?.stop()
    rmSync(folder, { recursive: true })
  }
}
