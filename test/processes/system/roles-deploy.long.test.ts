import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { expect, it, onTestFinished } from 'vitest'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import type app from '../support/roles-sample.ts'
import { sampleFolder, troupeStart } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const token = 'the-token-of-the-roles-test'
const ROLES = ['api', 'worker', 'api', 'worker']

it.skipIf(programs === undefined)(
  'no call fails during a rolling deploy of two API nodes and two worker nodes',
  { timeout: 240_000 },
  async () => {
    const folder = sampleFolder('roles-sample.ts')
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const postgres = await startPostgres(programs!)
    onTestFinished(() => postgres.stop())
    const start = async (role: string, version: string) => {
      const node = await troupeStart(folder, {
        TROUPE_STORE: postgres.url,
        TROUPE_TOKEN: token,
        TROUPE_ROLES: role,
        TROUPE_APP_VERSION: version,
      })
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    const nodes: Awaited<ReturnType<typeof start>>[] = []
    for (const role of ROLES) nodes.push(await start(role, 'one'))

    const orders = new Map<string, number>()
    let [isOrdering, entry] = [true, nodes[0]!]
    const ordering = Array.from({ length: 20 }, async (_, i) => {
      while (isOrdering) {
        const count = await connect<typeof app>(entry.url, { token }).cart(`${i}`).order()
        expect(count).toBe((orders.get(`${i}`) ?? 0) + 1)
        orders.set(`${i}`, count)
        await sleep(200)
      }
    })
    const deploying = async () => {
      for (const [i, old] of [...nodes].entries()) {
        nodes[i] = await start(ROLES[i]!, 'two')
        // As a load balancer would, the test stops using a node before it ends.
        if (entry === old) entry = nodes[i]
        await sleep(2_000)
        expect((await old.stop()).code).toBe(0)
      }
    }
    await Promise.all([deploying().finally(() => (isOrdering = false)), ...ordering])

    const { report } = connect<typeof app>(entry.url, { token })
    for (const [id, count] of orders) {
      await expect
        .poll(async () => (await report(id).ranOn()).length, { timeout: 30_000 })
        .toBeGreaterThanOrEqual(2 * count)
      expect(new Set(await report(id).ranOn())).toEqual(new Set(['worker']))
    }
    expect(orders.size).toBe(20)
  },
)
