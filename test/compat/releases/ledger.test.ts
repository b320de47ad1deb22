import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { type AddressInfo, connect as dial, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { postgresPool } from '../../processes/support/postgres-pool.ts'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import type app from './ledger-app.ts'
import { newStore, patienceOf, sidesOf } from './sides.ts'

describe("a three-node cluster on PostgreSQL that is upgraded from release 0.9.0 to `defaults: '0.10'`", () => {
  const { released, current } = sidesOf('0.9.0')

  it('logs the exact number of actor messages dropped in the first rolling deploy after the upgrade', async () => {
    const [store, token] = [await newStore('PostgreSQL'), 'token-of-the-ledger-test']
    const pool = postgresPool(store)
    onTestFinished(() => pool.end())
    await pool.query('create table ledger (entry text)')
    async function start(side: typeof current) {
      copyFileSync(join(import.meta.dirname, 'ledger-app.ts'), join(side.project, 'app.ts'))
      const variables = {
        TROUPE_STORE: store,
        TROUPE_TOKEN: token,
        DEFAULTS: side === current ? '0.10' : '0.9',
      }
      const node = await troupeStart(
        side.project,
        { ...variables, ...patienceOf('0.9.0') },
        side.checkout,
      )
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

    /** Replaces each node under traffic. Returns the entries that were accepted, and the logs of the stopped nodes. */
    async function deploy(name: string) {
      const [mails, jobs, logs]: [Promise<string>[], Promise<string>[], string[]] = [[], [], []]
      const deployed = new AbortController()
      async function traffic() {
        for (let i = 0; !deployed.signal.aborted; i++, await sleep(50)) {
          // Only the second deploy has few actors, whose stashes fill, so the logs count only its jobs.
          const url = `${nodes.at(-1)!.url}/${name}${name === 'upgrade' ? i : i % 4}/${name}-job-${i}`
          jobs.push(fetch(url).then((response) => response.text()))
          if (i % 4 === 0)
            mails.push(
              client.user(`${name}${i}`).mail(`${name}-mail-${i}`, i % 8 === 0 ? 4_000 : 7_000),
            )
        }
      }
      async function replaceAll() {
        for (let i = 0; i < 3; i++) {
          nodes.push(await start(current))
          logs.push((await nodes.shift()!.stop('SIGTERM')).output)
        }
      }
      await Promise.all([traffic(), replaceAll().finally(() => deployed.abort())])
      return { mails: await Promise.all(mails), jobs: await Promise.all(jobs), logs }
    }

    const upgrade = await deploy('upgrade')
    const { mails, jobs, logs } = await deploy('deploy')
    for (const node of nodes) logs.push((await node.stop('SIGTERM')).output)

    const entries: string[] = (await pool.query('select entry from ledger')).rows.map(
      ({ entry }) => entry,
    )
    const having = (prefix: string) => entries.filter((entry) => entry.startsWith(prefix)).sort()
    expect(upgrade.jobs.filter((reply) => !reply.startsWith('upgrade-job'))).toEqual([])
    expect(new Set(having('upgrade-mail'))).toEqual(new Set(upgrade.mails))
    expect(mails.length).toBeGreaterThan(20)
    expect(having('deploy-mail')).toEqual(mails.toSorted())

    const warnings = logs.flatMap((log) =>
      log.split('\n').filter((line) => line.includes('did not finish its work')),
    )
    const dropped = warnings
      .map((line) => JSON.parse(line))
      .reduce((sum, { queued, stashed }) => sum + queued + stashed, 0)
    expect(jobs.filter((reply) => !reply.startsWith('deploy-job'))).toEqual([])
    expect(new Set(having('deploy-job')).size).toBe(having('deploy-job').length)
    expect(dropped).toBeGreaterThan(0)
    expect(having('deploy-job').length + dropped).toBe(jobs.length)
  }, 400_000)
})
