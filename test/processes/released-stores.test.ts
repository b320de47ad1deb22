import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runAdServer } from '../compat/ad-server.ts'
import { expectCompatible, RELEASES, unpack } from '../compat/fixture.ts'
import { root } from '../repo/repository.ts'
import { postgresPrograms, startPostgres } from './postgres-server.ts'

const programs = postgresPrograms()

/** Unpacks a fixture, and restores its dump into a new server. */
async function restore(release: string, name: string) {
  const server = await startPostgres(programs as string)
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

describe.each(RELEASES)('release %s', (release) => {
  describe.each(['persistence', 'durable-keys'] as const)('a %s store', (format) => {
    it('opens whole and accepts writes in LMDB', () =>
      expectCompatible(format, unpack(release, format)))

    it.skipIf(programs === undefined)('opens whole and accepts writes in PostgreSQL', async () =>
      expectCompatible(format, await restore(release, format)),
    )
  })

  it('the ad server continues from a --data folder', async () => {
    const { folder, expected } = unpack(release, 'ad-server')
    const { spent, scenarioMs } = await runAdServer(root, folder, '--for 3s --rate 2 --speed 1')
    expect(scenarioMs).toBeGreaterThan(expected.scenarioMs)
    for (const [campaign, micros] of Object.entries<number>(expected.spent)) {
      expect(spent[campaign], campaign).toBeGreaterThanOrEqual(micros)
    }
  })
})
