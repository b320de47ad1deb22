import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { postgresCopies, sql, until } from '../processes/support/postgres-copies.ts'
import { postgresPrograms } from '../processes/support/postgres-server.ts'
import { troupeStart } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import { grouped, played } from './acceptance-test.ts'
import type bank from './restore-sample.ts'

type Servers = Awaited<ReturnType<typeof postgresCopies>>
type Bank = Awaited<ReturnType<typeof startBank>>

/** Takes a backup. Each call of the result restores it as docs/operating/backup.md describes, and returns the new URL. */
type Backup = (servers: Servers) => Promise<(name: string, port: number) => Promise<string>>

const LIVE_PORT = 5432
const ACCOUNTS = Array.from({ length: 40 }, (_, i) => `${i}`)
const ENV = {
  TROUPE_SECRET: randomUUID(),
  TROUPE_TOKEN: randomUUID(),
  TROUPE_ADVERTISED_HOST: '127.0.0.1',
}

export const restoreDrill = played({
  name: 'restore-drill',
  proves:
    'A bank under load is backed up, with pg_dump and to a point in time, restored beside its running cluster, and then restored for real. The copy never joins or disturbs the live cluster, and money is conserved in both.',
  minutes: 2,
  parts: 2,
  atOnce: 1,
  async play(part) {
    const servers = await postgresCopies(
      postgresPrograms() ?? assert.fail('this test needs PostgreSQL'),
    )
    const folder = mkdtempSync(join(tmpdir(), 'troupe-drill-'))
    const cleanUps: (() => Promise<unknown>)[] = []
    try {
      copyFileSync(join(root, 'test/acceptance/restore-sample.ts'), join(folder, 'app.ts'))
      await servers.init('live')
      await servers.asOwner('mkdir', 'archive')
      await servers.start('live', LIVE_PORT, {
        archive_mode: 'on',
        archive_command: 'cp %p ../archive/%f',
      })
      return await drill(servers, part % 2 ? dump : pointInTime, (name, store, nodes) =>
        startBank({ folder, name, store, nodes, cleanUps }),
      )
    } finally {
      await Promise.allSettled(cleanUps.map((cleanUp) => cleanUp()))
      await servers.remove()
      rmSync(folder, { recursive: true })
    }
  },
  figure: ({ live, restored, repeated }) =>
    `0 of ${grouped(live)} live transfers failed; the backups held ${grouped(restored)}, and the copies cleared ${grouped(repeated)} of them that were in transit; all balances add up`,
})

async function drill(
  servers: Servers,
  backUp: Backup,
  start: (name: string, store: string, nodes: number) => Promise<Bank>,
) {
  const live = await start('live', servers.urlOf(LIVE_PORT), 3)
  const members = await live.members()
  const stopLoad = live.load()
  await until('the bank is under load', async () => live.confirmed.length > 300)
  const before = [...live.confirmed]
  const restore = await backUp(servers)
  const begun = new Set(live.begun)
  const assertBackup = (transfers: ReadonlySet<string>) => {
    assert(
      before.every((id) => transfers.has(id)),
      'the backup lacks a confirmed transfer',
    )
    assert(
      [...transfers].every((id) => begun.has(id)),
      'the backup has a later transfer',
    )
  }

  const copy = await start('copy', await restore('copy', LIVE_PORT + 1), 2)
  const copyMembers = await copy.members()
  const restored = await copy.audit()
  assertBackup(restored)
  const repeated = copy.receipts().length
  assert(repeated > 0, 'the backup held no pending work')
  await serves(copy, restored)
  await copy.stop('SIGKILL')
  await sleep(3_000)

  await stopLoad()
  assert.deepEqual(await live.members(), members)
  assert.deepEqual(await live.audit(), new Set(live.confirmed))
  for (const { code, output } of await live.stop('SIGTERM')) {
    assert.equal(code, 0, output)
    assert.doesNotMatch(output, /evicted|expelling|newer owner/)
    // A node on the copy sends heartbeats while it waits for a proof, which leaves an idle link.
    const lines = output.split('\n').filter((line) => !/"level":30.*"link closed"/.test(line))
    assert.deepEqual(
      lines.filter((line) => copyMembers.some((each) => line.includes(`"${each}"`))),
      [],
    )
  }

  const final = await start('final', await restore('final', LIVE_PORT + 2), 3)
  assert.deepEqual(await final.audit(), restored)
  await serves(final, restored)
  return { live: live.confirmed.length, restored: restored.size, repeated }
}

async function serves(restored: Bank, transfers: ReadonlySet<string>) {
  const stopLoad = restored.load()
  await until('the restored bank serves', async () => restored.confirmed.length > 200)
  await stopLoad()
  assert.deepEqual(await restored.audit(), new Set([...transfers, ...restored.confirmed]))
}

const dump: Backup = async ({ run, urlOf }) => {
  await run('pg_dump', '--format=custom', '--schema=troupe', '--file=backup.dump', urlOf(LIVE_PORT))
  return async (name) => {
    const url = urlOf(LIVE_PORT, name)
    await sql(urlOf(LIVE_PORT), `create database ${name}`)
    await run(
      'pg_restore',
      '--single-transaction',
      '--no-owner',
      '--no-acl',
      `--dbname=${url}`,
      'backup.dump',
    )
    return url
  }
}

const pointInTime: Backup = async ({ asOwner, baseBackup, start, urlOf }) => {
  const live = urlOf(LIVE_PORT)
  await baseBackup(live, 'base')
  await sleep(1_000)
  const [{ time }] = await sql(live, 'select now()::text as time')
  await sleep(1_000)
  const [{ file }] = await sql(live, 'select pg_walfile_name(pg_switch_wal()) as file')
  await until('the WAL is archived', () =>
    asOwner('test', '-e', `archive/${file}`).then(
      () => true,
      () => false,
    ),
  )
  return async (name, port) => {
    await asOwner('cp', '-a', 'base', name)
    await asOwner('touch', `${name}/recovery.signal`)
    await start(name, port, {
      restore_command: 'cp ../archive/%f %p',
      recovery_target_time: time,
      recovery_target_action: 'promote',
    })
    const url = urlOf(port)
    await until(
      'the recovery has ended',
      async () => !(await sql(url, 'select pg_is_in_recovery() as on'))[0].on,
    )
    return url
  }
}

async function startBank(options: {
  folder: string
  name: string
  store: string
  nodes: number
  cleanUps: (() => Promise<unknown>)[]
}) {
  const { folder, name, store, cleanUps } = options
  const RECEIPTS = join(folder, `${name}.receipts`)
  const nodes: Awaited<ReturnType<typeof troupeStart>>[] = []
  const stop = (signal: NodeJS.Signals) => Promise.all(nodes.map((node) => node.stop(signal)))
  cleanUps.push(() => stop('SIGKILL'))
  while (nodes.length < options.nodes)
    nodes.push(await troupeStart(folder, { ...ENV, RECEIPTS, TROUPE_STORE: store }))
  const clients = nodes.map(({ url }) => connect<typeof bank>(url, { token: ENV.TROUPE_TOKEN }))
  const begun: string[] = []
  const confirmed: string[] = []
  return {
    begun,
    confirmed,
    stop,
    receipts: () => readFileSync(RECEIPTS, 'utf8').trim().split('\n'),
    async members() {
      const members = (await (await fetch(nodes.at(-1)!.url)).json()) as string[]
      assert.equal(members.length, nodes.length, `${name} has the members ${members.join()}`)
      return members
    },
    /** Returns the function that ends the load. It rejects if a transfer has failed. */
    load() {
      const ending = new AbortController()
      const caller = async () => {
        for (; !ending.signal.aborted; await sleep(40)) {
          const n = begun.push(`${name}-${begun.length}`) - 1
          const [from, to] = [ACCOUNTS[n % 40]!, ACCOUNTS[(n * 7 + (n >> 3)) % 40]!]
          await clients[n % clients.length]!.account(from).transfer(begun[n]!, to, 1 + (n % 97))
          confirmed.push(begun[n]!)
        }
      }
      const callers = Promise.all(Array.from({ length: 6 }, caller))
      callers.catch(() => {})
      const end = () => (ending.abort(), callers)
      cleanUps.push(end)
      return end
    },
    /** Waits until no money is in transit, checks the total, and returns the ids of all transfers. */
    async audit(): Promise<ReadonlySet<string>> {
      const read = () => Promise.all(ACCOUNTS.map((id) => clients[0]!.account(id).statement()))
      await until(`all transfers of ${name} have cleared`, async () => {
        const all = await read()
        return (
          all.flatMap(({ received }) => received).length >= all.flatMap(({ sent }) => sent).length
        )
      })
      const statements = await read()
      const sent = statements.flatMap((each) => each.sent)
      assert.equal(new Set(sent).size, sent.length, `${name} has applied a transfer twice`)
      assert.deepEqual(statements.flatMap((each) => each.received).sort(), sent.sort())
      const total = statements.reduce((sum, { balance }) => sum + balance, 0)
      assert.equal(total, ACCOUNTS.length * 1_000_000, `${name} has not conserved money`)
      return new Set(sent)
    },
  }
}
