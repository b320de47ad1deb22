import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { appendFileSync, createReadStream, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Encoder } from '../../packages/troupe/src/store/transfer/format.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { timedCommand } from './built-command.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { alsoAtMost, ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'

/** `troupe export` plus `troupe import`, beside `pg_dump` plus `psql`. BENCH_ENTITIES sets the size. */
export const suite: Suite = ({ quick }) => {
  const programs = postgresPrograms()
  const count = quick ? 1_000 : Number(process.env['BENCH_ENTITIES'] ?? 100_000)
  if (!Number.isSafeInteger(count) || count < 1) throw new Error('BENCH_ENTITIES must be a count')
  return programs === undefined
    ? []
    : [transfer('postgres', programs, count), transfer('folder', programs, count)]
}

function transfer(kind: 'postgres' | 'folder', programs: string, count: number): BenchCase {
  let server: Awaited<ReturnType<typeof startPostgres>>
  let folder: string
  let expected: string
  const urlOf = (name: string) => server.url.replace('/postgres?', `/${name}?`)
  const storeOf = (name: string) => (kind === 'postgres' ? urlOf(name) : join(folder, name))
  const psql = (database: string, ...args: string[]) =>
    execFileSync(
      join(programs, 'psql'),
      ['-qAtX', '-v', 'ON_ERROR_STOP=1', ...args, urlOf(database)],
      { encoding: 'utf8' },
    )
  const emptyTarget = () => {
    rmSync(join(folder, 'target'), { recursive: true, force: true })
    psql(
      'postgres',
      '-c',
      'set client_min_messages = warning',
      '-c',
      'drop database if exists target',
      '-c',
      'create database target',
      '-c',
      'checkpoint',
    )
  }
  const troupe = (...args: string[]) => timedCommand(folder, ...args)
  return {
    name: `${kind}-to-${kind}`,
    unit: `s/${count} entities`,
    rounds: { rounds: count > 200_000 ? 1 : 3, warmUps: 0 },
    goals: [ratioAtMost(3), alsoAtMost('exportPeakMB', 256), alsoAtMost('importPeakMB', 256)],
    async open() {
      folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
      server = await startPostgres(programs, 'on')
      const file = join(folder, 'sample.jsonl')
      writeSample(file, count)
      expected = await digestOf(file)
      psql('postgres', '-c', 'create database source')
      for (const store of new Set([urlOf('source'), storeOf('source')]))
        await troupe('import', '--store', store, file)
      psql('source', '-c', 'vacuum')
    },
    async ours() {
      emptyTarget()
      const file = join(folder, 'export.jsonl')
      const out = await troupe('export', '--store', storeOf('source'), '--out', file)
      const back = await troupe('import', '--store', storeOf('target'), file)
      await troupe('export', '--store', storeOf('target'), '--out', file)
      verify('the imported store equals the sample', Number((await digestOf(file)) === expected), 1)
      return {
        value: out.seconds + back.seconds,
        also: {
          exportS: out.seconds,
          importS: back.seconds,
          exportPeakMB: out.mb,
          importPeakMB: back.mb,
        },
      }
    },
    rawName: 'pg_dump plus psql, uncompressed',
    raw() {
      emptyTarget()
      const dump = join(folder, 'dump.sql')
      const seconds = timed(() => {
        execFileSync(join(programs, 'pg_dump'), ['-f', dump, urlOf('source')])
        psql('target', '-f', dump)
      })
      verify(
        'restored entities',
        Number(psql('target', '-c', 'select count(*) from troupe.entities')),
        count,
      )
      return seconds
    },
    async close() {
      await server.stop()
      rmSync(folder, { recursive: true })
    },
  }
}

/** Records of about 200 bytes. One in ten has a second tag, one in ten a reminder, one in fifty five rows. */
function writeSample(file: string, count: number): void {
  const encoder = new Encoder((bytes) => appendFileSync(file, bytes), '')
  encoder.add({ kind: 'setting', name: 'app', value: 'bank' })
  for (let i = 0; i < count; i++) {
    const id = `account|${String(i).padStart(9, '0')}`
    const state = {
      balance: i,
      owner: `Customer ${i}`,
      email: `customer-${i}@example.com`,
      history: [i, 2, 3],
    }
    const sessions = [['xrc11nt89UEMsMcOW6OcG', i, 1.8e12 + i, [[i, '1']]]]
    encoder.add({
      kind: 'entity',
      id,
      revision: 7,
      tags: i % 10 === 0 ? ['account', `account|branch-${i % 997}`] : ['account'],
      dueAt: i % 10 === 1 ? 4e12 + ((i * 7_919) % 86_400_000) : undefined,
      version: 1,
      stateRevision: 7,
      bytes: Buffer.from(JSON.stringify({ troupe: 1, sessions, state })),
    })
    for (let row = 0; i % 50 === 2 && row < 5; row++)
      encoder.add({ kind: 'row', id, key: `c/${row}`, bytes: Buffer.from(`{"result":${i}}`) })
  }
  encoder.finish()
}

/** Of all lines but the header, in any order. */
async function digestOf(file: string): Promise<string> {
  let [lines, sum] = [0, 0]
  for await (const line of createInterface(createReadStream(file))) {
    const content = line.slice(0, line.lastIndexOf(',"crc"'))
    if (lines++ > 0)
      sum = (sum + createHash('md5').update(content).digest().readUIntBE(0, 6)) % 2 ** 48
  }
  return `${lines} ${sum}`
}

function timed(work: () => unknown): number {
  const start = performance.now()
  work()
  return (performance.now() - start) / 1_000
}
