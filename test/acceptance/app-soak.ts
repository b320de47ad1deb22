import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { sampleFolder, troupeStart } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import { grouped, played, quantile } from './acceptance-test.ts'
import type app from './app-soak-sample.ts'

const MINUTES = 30
const CARTS_PER_SECOND = 30

export const appSoak = played({
  name: 'app-soak',
  proves:
    'Three troupe start nodes on PostgreSQL keep a flat heap through 30 minutes of entity churn, and lose nothing.',
  minutes: MINUTES + 1,
  parts: 1,
  async play() {
    const database = await startPostgres(
      postgresPrograms() ?? assert.fail('PostgreSQL is not installed'),
      'on',
    )
    const folder = sampleFolder()
    copyFileSync(join(root, 'test/acceptance/app-soak-sample.ts'), join(folder, 'app.ts'))
    const token = randomUUID()
    const env = { TROUPE_STORE: database.url, TROUPE_TOKEN: token, NODE_OPTIONS: '--expose-gc' }
    try {
      await using a = await troupeStart(folder, env)
      await using b = await troupeStart(folder, env)
      await using c = await troupeStart(folder, env)
      return await churn([a.url, b.url, c.url], token)
    } finally {
      await database.stop()
      rmSync(folder, { recursive: true })
    }
  },
  figure({ carts, heapsMb }) {
    // Entities and call ids are kept for some minutes, so the heap rises at first.
    const [middle, end] = [quantile(heapsMb.slice(10, 20), 0.5), quantile(heapsMb.slice(20), 0.5)]
    const text = `${grouped(carts)} entities created and deleted; median heap of all nodes ${middle.toFixed(1)} MB in minutes 11 to 20, ${end.toFixed(1)} MB in minutes 21 to 30 (by minute: ${heapsMb.map(Math.round).join(' ')})`
    assert.ok(end < middle * 1.03, text)
    return text
  },
})

async function churn(urls: string[], token: string) {
  const clients = urls.map((url) => connect<typeof app>(url, { token }))
  const heapsMb: number[] = []
  const startedAt = Date.now()
  let carts = 0
  for (let second = 1; second <= MINUTES * 60; second++) {
    await Promise.all(
      Array.from({ length: CARTS_PER_SECOND }, () =>
        clients[carts % 3]!.cart(`${carts++}`).fill('x'.repeat(200)),
      ),
    )
    await sleep(Math.max(startedAt + second * 1_000 - Date.now(), 0))
    if (second % 60 !== 0) continue
    const reports = await Promise.all(
      urls.map(async (url) => JSON.parse(await (await fetch(url)).text())),
    )
    for (const { members } of reports) assert.equal(members, 3)
    heapsMb.push(reports.reduce((sum, { heapMb }) => sum + heapMb, 0))
  }
  await sleep(20_000)
  for (const id of ['opened', 'closed']) assert.equal(await clients[0]!.total(id).add(0), carts, id)
  return { carts, heapsMb }
}
