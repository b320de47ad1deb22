import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runAdServer } from '../compat/ad-server.ts'
import { expectCompatible, unpack } from '../compat/fixture.ts'
import { root } from '../repo/repository.ts'
import { postgresPrograms, startPostgres } from './postgres-server.ts'

const programs = postgresPrograms()

describe.each(['persistence', 'durable-keys'] as const)('a %s store of release 0.1.0', (format) => {
  it('opens whole and accepts writes in LMDB', () => expectCompatible(format, unpack(format)))

  it.skipIf(programs === undefined)('opens whole and accepts writes in PostgreSQL', async () => {
    const server = await startPostgres(programs as string)
    onTestFinished(() => server.stop())
    const fixture = unpack(`${format}-postgres`)
    const client = new Client(server.url)
    await client.connect()
    try {
      await client.query(readFileSync(join(fixture.folder, 'dump.sql'), 'utf8'))
    } finally {
      await client.end()
    }
    await expectCompatible(format, { ...fixture, url: server.url })
  })
})

it('the ad server continues from a --data folder of release 0.1.0', async () => {
  const { folder, expected } = unpack('ad-server')
  const { spent, scenarioMs } = await runAdServer(root, folder, '--for 3s --rate 2 --speed 1')
  expect(scenarioMs).toBeGreaterThan(expected.scenarioMs)
  for (const [campaign, micros] of Object.entries<number>(expected.spent)) {
    expect(spent[campaign], campaign).toBeGreaterThanOrEqual(micros)
  }
})
