/** A database whose password is in a file, and changes. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { memoryStore } from '@troupe/persistence'
import { CapturedLogs } from '@troupe/testkit'
import { start } from 'troupe'
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { openStore } from '../../../packages/troupe/src/store/open-store.ts'
import { withPasswordFile } from '../../../packages/troupe/src/store/store-setting.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import {
  program,
  sampleFolder,
  succeed,
  troupe,
  troupeDev,
  troupeStart,
} from '../support/troupe-command.ts'
import app from '../support/troupe-sample.ts'

const programs = postgresPrograms()
const server = (programs && (await startPostgres(programs))) as Awaited<
  ReturnType<typeof startPostgres>
>
afterAll(() => server?.stop())

const NAME = 'pass word#1&é%.txt'
const FIRST = ' first-sécret:/@%41 '
const WAIT = { timeout: 60_000 }
let [folder, file, store, databases] = ['', '', '', 0]

async function sql(text: string, url = server.url) {
  const pool = postgresPool(url)
  try {
    return (await pool.query(text)).rows
  } finally {
    await pool.end()
  }
}

/** Returns a URL with a wrong password. */
async function newDatabase(owner = 'with_password') {
  await sql(`create database shop${++databases} owner ${owner}`)
  return server.url
    .replace('postgres@', `${owner}:stale@`)
    .replace('/postgres?', `/shop${databases}?`)
}

async function rotate(password: string) {
  await sql(`alter role with_password password '${password}'`)
  writeFileSync(`${file}.new`, `${password}\n`)
  renameSync(`${file}.new`, file)
}

const asAdmin = (url: string) => url.replace('with_password:stale', 'postgres')
const open = async (url = store) => (await openStore(withPasswordFile(url, file))).close()
const startNode = () =>
  troupeStart(folder, {
    TROUPE_STORE: store,
    TROUPE_STORE_PASSWORD_FILE: NAME,
    TROUPE_TOKEN: 'the-token-of-the-tests',
    TROUPE_LOG_LEVEL: 'debug',
  })

describe.skipIf(programs === undefined)('a PostgreSQL password file', () => {
  beforeEach(async () => {
    folder = sampleFolder()
    file = join(folder, NAME)
    if (databases === 0) await sql('create role with_password login')
    store = await newDatabase()
    await rotate(FIRST)
  })
  afterEach(() => rmSync(folder, { recursive: true }))

  it('lets three nodes under load survive password rotations and a PostgreSQL restart without losing a call', async () => {
    await using a = await startNode()
    await using b = await startNode()
    await using c = await startNode()
    const nodes = [a, b, c]
    const callers = Array.from({ length: 12 }, (_, i) => ({
      counter: nodes[i % 3]!.client.counter(`${i}`, { timeout: '90s' }),
      confirmed: [] as number[],
    }))
    const stop = new AbortController()
    onTestFinished(() => stop.abort())
    const traffic = Promise.allSettled(
      callers.map(async ({ counter, confirmed }) => {
        for (; !stop.signal.aborted; await sleep(20)) confirmed.push(await counter.add(1))
      }),
    )
    const allProgress = async () => {
      const goals = callers.map(({ confirmed }) => confirmed.length + 10)
      await expect
        .poll(() => callers.every(({ confirmed }, i) => confirmed.length >= goals[i]!), WAIT)
        .toBe(true)
    }
    await allProgress()

    await rotate('second-secret')
    await allProgress()
    await server.crash()
    await server.restart()
    await allProgress()

    // This time the file is late, and then missing.
    await sql("alter role with_password password 'third-secret'")
    await server.configure()
    for (const node of nodes) {
      expect(await node.line('password authentication failed')).toContain('--store-password-file')
      expect((await fetch(`${node.url}/_troupe/alive`)).status).toBe(200)
    }
    rmSync(file)
    await expect(a.client.counter('other', { timeout: '2s' }).add(1)).rejects.toMatchObject({
      code: 'CALL_TIMED_OUT',
    })
    await rotate('third-secret')
    await allProgress()
    // Durable keys have a connection of their own.
    await a.client.counter('other').view()

    stop.abort()
    expect((await traffic).filter(({ status }) => status === 'rejected')).toEqual([])
    for (const node of nodes) {
      const { code, output } = await node.stop()
      expect([code, output.match(/(first|second|third)-s|evicted/)?.[0]]).toEqual([0, undefined])
    }
    // A new node has only what the database holds.
    await using reader = await startNode()
    for (const [i, { confirmed }] of callers.entries()) {
      const { count } = await reader.client.counter(`${i}`).get()
      expect(confirmed).toEqual(Array.from({ length: count }, (_, n) => n + 1))
    }
  }, 300_000)

  it("is also used by the crash guard's watchdog thread to connect after the password has been rotated", async () => {
    const node = await startNode()
    onTestFinished(async () => void (await node.stop('SIGKILL')))
    await rotate('second-secret')
    node.client
      .counter('a', { timeout: '10s' })
      .spin()
      .catch(() => {})
    const culprits = () =>
      sql("select from troupe.coordination where name = 'culprits'", asAdmin(store))
    await expect.poll(culprits, WAIT).toHaveLength(1)
  })

  it('is not used for a --store of another command than start that has its own password', async () => {
    const own = store.replace(':stale@', `:${encodeURIComponent(FIRST)}@`)
    writeFileSync(file, 'of another role\n')
    const { output } = await troupe(folder, ['migrate', '--store', own], {
      TROUPE_STORE_PASSWORD_FILE: NAME,
    }).ended

    expect(output).toContain('is up to date')
  })

  it('is used by troupe migrate, dev, check, export and import', async () => {
    const flags = ['--store', store, '--store-password-file', NAME]
    const run = async (...args: string[]) =>
      (await troupe(folder, args, { TROUPE_STORE: store, TROUPE_STORE_PASSWORD_FILE: NAME }).ended)
        .output
    expect(await run('migrate', ...flags)).toContain('is up to date')
    {
      await using dev = await troupeDev(folder, '--nodes', '1', ...flags)
      expect(await dev.client.counter('a').add(2)).toBe(2)
    }
    expect(await run('check')).toContain('Checked 1 entity')
    expect(await run('export', '--out', 'out', '--store', store)).toContain('Exported 1 entity')
    for (const target of [(await newDatabase()).replace(':stale', ''), 'folder'])
      expect(await run('import', 'out', '--store', target)).toContain('Imported 1 entity')
    // The variable may belong to production.
    expect(await run('dev', '--port', '0', '--store', store)).toContain('authentication failed')
  })

  it('can be passed to start() as storePasswordFile', async () => {
    const { logger } = new CapturedLogs()
    {
      await using node = await start(app, { store, storePasswordFile: file, logger })
      await node.client.counter('a').add(2)
    }
    await sql('create role heir login; create role guest login')
    const copy = await newDatabase('heir')
    await succeed(folder, [
      join(programs!, 'pg_dump'),
      '-Fc',
      '--schema=troupe',
      '--file=dump',
      asAdmin(store),
    ])
    const restore = [join(programs!, 'pg_restore'), '--single-transaction', `--dbname=${copy}`]
    expect((await program(folder, [...restore, 'dump']).ended).code).toBe(1)
    await succeed(folder, [...restore, '--no-owner', '--no-acl', 'dump'])
    await troupe(folder, ['migrate', '--store', copy, '--role', 'guest']).ended
    await using node = await start(app, { store: copy.replace('heir:', 'guest:'), logger })
    expect(await node.client.counter('a').add(1)).toBe(3)
  })

  it('is rejected by start() if the store option is an object instead of a URL', async () => {
    await expect(start(app, { store: memoryStore(), storePasswordFile: file })).rejects.toThrow(
      'cannot be used with a store object',
    )
  })

  it('may have CRLF line endings or a byte order mark, and overrides the password in the URL', async () => {
    const wide = () => Buffer.from(`\ufeff${FIRST}\r\n`, 'utf16le')
    for (const content of [FIRST, `\ufeff${FIRST}\r\n`, `${FIRST}\n \n`, wide(), wide().swap16()]) {
      writeFileSync(file, content)
      await expect(open()).resolves.toBeUndefined()
    }
    for (const url of [
      store.replace(':stale', ''),
      store.replace('localhost', ''),
      `${store}&password=stale#end`,
    ])
      await expect(open(url)).resolves.toBeUndefined()
  })

  it("makes openStore fail with the file's path and the reason if the file is unusable", async () => {
    const fails = (reason: string) =>
      expect(open(asAdmin(store))).rejects.toThrow(`password file ${file}: ${reason}`)
    for (const [content, reason] of [
      ['', 'it is empty'],
      ['\r\n', 'it is empty'],
      ['user\nsecret', 'it is not one line'],
      ['x'.repeat(70_000), 'it is larger'],
    ] as const) {
      writeFileSync(file, content)
      await fails(reason)
    }
    rmSync(file)
    await fails('ENOENT')
    mkdirSync(file)
    await fails('it is not a regular file')
  })
})
