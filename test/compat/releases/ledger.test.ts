import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect as dial, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { postgresPool } from '../../processes/support/postgres-pool.ts'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import type app from './ledger-app.ts'
import { RELEASE } from './releases.ts'
import { installApp, newStore, PATIENCE, bothSides } from './sides.ts'

describe(`a three-node cluster on PostgreSQL that is upgraded from release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it('runs each slow method once, and stores each job or logs it as dropped', async () => {
    const [store, token] = [await newStore('PostgreSQL'), 'token-of-the-ledger-test']
    const pool = postgresPool(store)
    onTestFinished(() => pool.end())
    await pool.query('create table ledger (entry text)')
    async function start(side: typeof current) {
      installApp(side, readFileSync(join(import.meta.dirname, 'ledger-app.ts'), 'utf8'))
      const variables = {
        TROUPE_STORE: store,
        TROUPE_TOKEN: token,
      }
      const node = await troupeStart(side.project, { ...variables, ...PATIENCE }, side.checkout)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    const nodes = [await start(released), await start(released), await start(released)]
    // Each new connection goes to the node that stops next, so that its stop closes open calls.
    const balancer = createServer((socket) =>
      pipeline(socket, dial(Number(new URL(nodes[0]!.url).port), '127.0.0.1'), socket, () => {}),
    )
    await once(balancer.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void balancer.close())
    const client = connect<typeof app>(
      `http://127.0.0.1:${(balancer.address() as AddressInfo).port}`,
      { token },
    )

    const [mailed, queued, logs]: [Promise<string>[], Promise<string>[], string[]] = [[], [], []]
    const deployed = new AbortController()
    async function traffic() {
      for (let i = 0; !deployed.signal.aborted; i++, await sleep(50)) {
        // Four actors get all jobs, so that their stashes fill.
        const url = `${nodes.at(-1)!.url}/${i % 4}/job-${i}`
        queued.push(fetch(url).then((response) => response.text()))
        if (i % 4 === 0)
          mailed.push(client.user(`${i}`).mail(`mail-${i}`, i % 8 === 0 ? 4_000 : 7_000))
      }
    }
    async function replaceAll() {
      for (let i = 0; i < 3; i++) {
        nodes.push(await start(current))
        logs.push((await nodes.shift()!.stop('SIGTERM')).output)
      }
    }
    await Promise.all([traffic(), replaceAll().finally(() => deployed.abort())])
    const [mails, jobs] = [await Promise.all(mailed), await Promise.all(queued)]
    for (const node of nodes) logs.push((await node.stop('SIGTERM')).output)

    const entries: string[] = (await pool.query('select entry from ledger')).rows.map(
      ({ entry }) => entry,
    )
    const having = (prefix: string) => entries.filter((entry) => entry.startsWith(prefix)).sort()
    expect(mails.length).toBeGreaterThan(20)
    expect(having('mail')).toEqual(mails.toSorted())

    const warnings = logs.flatMap((log) =>
      log.split('\n').filter((line) => line.includes('did not finish its work')),
    )
    const dropped = warnings
      .map((line) => JSON.parse(line))
      .reduce((sum, { queued, stashed }) => sum + queued + stashed, 0)
    expect(jobs.filter((reply) => !reply.startsWith('job'))).toEqual([])
    expect(new Set(having('job')).size).toBe(having('job').length)
    expect(dropped).toBeGreaterThan(0)
    expect(having('job').length + dropped).toBe(jobs.length)
  }, 400_000)
})
