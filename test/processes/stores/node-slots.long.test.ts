import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lmdbStore } from '@troupe/replicator/lmdb'
import { DamagedCopy } from '@troupe/replicator/spi'
import { describe, expect, it, onTestFinished } from 'vitest'
import { keyStoreOf } from '../../../packages/troupe/src/store/open-store.ts'
import { root } from '../../repo/repository.ts'
import { seeds, storeKinds } from '../../simulation/seeds.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { pgBouncer, postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { launch, replaceAll } from '../support/replace-all.ts'
import { sampleFolder } from '../support/troupe-command.ts'

const ROUNDS = Number(process.env['TROUPE_REPLACEMENTS'] ?? seeds(5, 3))
const programs = postgresPrograms()

function removedLater(folder: string): string {
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function newStore(kind: string): Promise<string> {
  if (kind === 'a folder') return removedLater(mkdtempSync(join(tmpdir(), 'troupe-slots-')))
  const server = await startPostgres(programs!)
  onTestFinished(() => server.stop())
  return server.url
}

const current = () => ({ project: removedLater(sampleFolder('churn-sample.ts')), checkout: root })

describe.skipIf(programs === undefined)('node slots', () => {
  it.each(storeKinds(['a folder', 'PostgreSQL']))(
    'on %s keep a confirmed flag and an exact counter while all three nodes are replaced at once, with kills during the joins',
    { timeout: 120_000 + ROUNDS * 60_000 },
    async (kind) => {
      const release = current()
      const releases = Array.from({ length: ROUNDS + 1 }, () => release)
      const killed = await replaceAll(releases, await newStore(kind), { seed: 7, kills: true })

      expect(killed).toBeGreaterThan(0)
    },
  )

  it('on PostgreSQL are only those of the roster, report a damaged header or record of another slot, and reject for an outage instead', async () => {
    const server = await startPostgres(programs!)
    onTestFinished(() => server.stop())
    const pool = postgresPool(server.url)
    const listed = ['own', 'good', 'bad-header', 'bad-record']
    for (const slot of [...listed, 'of-another-cluster']) {
      const store = await keyStoreOf(server.url, slot)
      await store.load()
      await store.write(new Map([0, 1].map((id) => [id, Uint8Array.of(id + 1)])))
      await store.close()
    }
    // The policy raises an error for two rows, as a corrupt page does.
    await pool.query(`
      create role shop login;
      grant usage on schema troupe to shop;
      grant all on all tables in schema troupe to shop;
      alter table troupe.replica_records enable row level security;
      create policy damage on troupe.replica_records using
        (1 / (case when (node, id) in (('bad-header', 0), ('bad-record', 1)) then 0 else 1 end) = 1)`)
    await pool.end()
    const store = await keyStoreOf(server.url.replace('postgres@', 'shop@'), 'own', () => listed)
    onTestFinished(() => store.close())
    await store.load()
    const slots = store.troupeSlots!

    const lengths = [...(await slots.headers())].map(([slot, { length }]) => [slot, length])
    expect(Object.fromEntries(lengths)).toEqual({ good: 1, 'bad-header': 0, 'bad-record': 1 })
    expect((await slots.load('good')).size).toBe(2)
    await expect(slots.load('bad-record')).rejects.toBeInstanceOf(DamagedCopy)
    await server.crash()
    await expect(slots.load('good')).rejects.not.toBeInstanceOf(DamagedCopy)
    await expect(slots.headers()).rejects.toThrow()
    await server.restart()
  }, 120_000)

  it.skipIf(pgBouncer() === undefined)(
    'on PostgreSQL count as damaged only if the server reports corrupt data, and not for an error of a pooler',
    async () => {
      const server = await startPostgres(programs!)
      onTestFinished(() => server.stop())
      const codes = ['08P01', '53300', '57P01', '58030', 'XX000', 'XX001', 'XX002']
      for (const slot of [...codes, 'good']) {
        const store = await keyStoreOf(server.url, slot)
        await store.load()
        await store.write(new Map([[0, Uint8Array.of(1)]]))
        await store.close()
      }
      const pool = postgresPool(server.url)
      // A read of a slot that is named after an SQLSTATE fails with it.
      await pool.query(`
        create role shop login;
        grant usage on schema troupe to shop;
        grant all on all tables in schema troupe to shop;
        create function fail(code text) returns boolean language plpgsql cost 1e6 as
          $$ begin raise 'failed' using errcode = code; end $$;
        alter table troupe.replica_records enable row level security;
        create policy fail on troupe.replica_records using (length(node) <> 5 or fail(node))`)
      await pool.end()
      const slotsAt = async (url: string) => {
        const store = await keyStoreOf(url, 'own', () => ['good'])
        onTestFinished(() => store.close())
        await store.load()
        return store.troupeSlots!
      }
      const isDamaged = (read: Promise<unknown>) =>
        read.then(
          () => 'read',
          (error) => error instanceof DamagedCopy,
        )
      const slots = await slotsAt(server.url.replace('postgres@', 'shop@'))

      const judged = await Array.fromAsync(codes, (code) => isDamaged(slots.load(code)))
      expect(judged).toEqual([false, false, false, false, false, true, true])

      const url = await server.pooled('transaction', 1, 'query_wait_timeout = 0.5')
      const pooled = await slotsAt(url)
      const others = postgresPool(url)
      const other = await others.connect()
      await other.query('begin')
      await expect(pooled.headers()).rejects.toThrow('query_wait_timeout')
      expect(await isDamaged(pooled.load('good'))).toBe(false)
      await other.query('commit')
      other.release()
      await others.end()
      expect((await pooled.load('good')).size).toBe(1)
    },
    120_000,
  )

  it('in a folder are skipped while a paused process holds them, so its successor starts with the data', async () => {
    const [release, folder] = [current(), await newStore('a folder')]
    await using healthy = launch(release, folder)
    await healthy.url
    const paused = launch(release, folder)
    onTestFinished(async () => void (await paused.stop('SIGKILL')))
    await paused.get('/first')
    process.kill(paused.pid!, 'SIGSTOP')
    await healthy.line('evicted a node')

    await using successor = launch(release, folder)

    expect(await successor.get()).toBe('first 1')
    expect(await healthy.get('/second')).toBe('UpdateSuccess,UpdateSuccess')
  }, 120_000)

  it('in a folder cost a warning and not the start if another slot is damaged, and stay unchanged', async () => {
    const [release, folder] = [current(), await newStore('a folder')]
    const first = launch(release, folder)
    await first.get('/on')
    await first.stop()
    const foreign = lmdbStore({ path: join(folder, 'keys-foreign.mdb') })
    await foreign.load()
    await foreign.write(new Map([[0, new TextEncoder().encode('another program')]]))
    await foreign.close()
    writeFileSync(join(folder, 'keys-torn.mdb'), 'not an LMDB file')
    writeFileSync(join(folder, 'keys-empty.mdb'), '')
    writeFileSync(join(folder, 'keys-100%.mdb'), 'not a slot')
    const next = launch(release, folder)

    expect(await next.get()).toBe('on 1')
    const { output } = await next.stop()
    const warnings = output.split('\n').filter((line) => line.includes('node slot is damaged'))
    expect(warnings.map((line) => String(JSON.parse(line).slot)).sort()).toEqual([
      'foreign',
      'torn',
    ])
    expect(readFileSync(join(folder, 'keys-torn.mdb'), 'utf8')).toBe('not an LMDB file')
  }, 120_000)
})
