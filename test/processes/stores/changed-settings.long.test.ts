import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import { appWith, changeSettings, Outside } from '../../simulation/app-settings.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()

async function newStore(kind: string): Promise<string> {
  if (kind === 'PostgreSQL') {
    const server = await startPostgres(programs!)
    onTestFinished(() => server.stop())
    return server.url
  }
  const folder = mkdtempSync(join(tmpdir(), 'troupe-settings-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

it.skipIf(programs === undefined).each(['a folder', 'PostgreSQL'])(
  'on %s, every entity keeps its data and work through starts with other shards and settings',
  { timeout: 240_000 },
  async (kind) => {
    const outside = new Outside()
    const options = { real: true, nodes: 1, store: await newStore(kind) }
    await using t = await testApp(appWith(outside, { shards: 2 }), options)
    let draws = 0

    await changeSettings(t, outside, {
      starts: [
        { shards: 300, spread: 'Kafka', role: 'worker', isSmall: true },
        { shards: 7, sharesShards: true },
      ],
      below: (bound) => draws++ % bound,
      stopAll: () => t.nodes[0].leave(),
    })

    expect(outside.mails).toHaveLength(32)
  },
)
