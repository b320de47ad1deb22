import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { Client } from 'pg'
import { expect, onTestFinished } from 'vitest'
import { startPostgres } from '../processes/support/postgres-server.ts'
import { contentAfter, type Format, NEXT_STEP } from './formats.ts'
import { FIXTURES } from './sets.ts'

/** Unpacks a fixture into a folder that is removed after the test. */
export function unpack(release: string, name: string) {
  const source = join(FIXTURES, release, name)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-compat-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const file of readdirSync(source, { recursive: true, encoding: 'utf8' }).filter((each) =>
    each.endsWith('.gz'),
  )) {
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file.slice(0, -3)), gunzipSync(readFileSync(join(source, file))))
  }
  return { folder, expected: JSON.parse(readFileSync(join(source, 'expected.json'), 'utf8')) }
}

/** Unpacks the PostgreSQL form of a fixture, and restores its dump into a new server. */
export async function restore(release: string, name: string, programs: string) {
  const server = await startPostgres(programs)
  onTestFinished(() => server.stop())
  const fixture = unpack(release, `${name}-postgres`)
  const client = new Client(server.url)
  await client.connect()
  try {
    await client.query(readFileSync(join(fixture.folder, 'dump.sql'), 'utf8'))
  } finally {
    await client.end()
  }
  return { ...fixture, url: server.url }
}

/** Reads a fixture, writes to it and reopens it: each time the content is what the release had. */
export async function expectCompatible(
  format: Format,
  { expected, ...where }: ReturnType<typeof unpack> & { url?: string },
) {
  const place = { ...where, ageMs: Date.now() - expected.recordedAt - 60_000 }
  expect(await contentAfter(format, place, [])).toEqual(expected.stored)
  expect(await contentAfter(format, place, [NEXT_STEP])).toEqual(expected.continued)
  expect(await contentAfter(format, place, [])).toEqual(expected.continued)
}
