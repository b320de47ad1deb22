import { rmSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { sampleFolder, troupe, troupeStart } from '../support/troupe-command.ts'

const programs = postgresPrograms()

it.skipIf(programs === undefined)('troupe status reports a store outage', async () => {
  const [folder, server] = [sampleFolder(), await startPostgres(programs!)]
  onTestFinished(() => rmSync(folder, { recursive: true }))
  onTestFinished(() => server.stop())
  const node = await troupeStart(folder, { TROUPE_STORE: server.url, TROUPE_TOKEN: 'token' })
  onTestFinished(async () => void (await node.stop('SIGKILL')))
  const status = (...flags: string[]) =>
    troupe(folder, ['status', '--url', node.url, '--token', 'token', ...flags]).ended
  expect((await status()).output).not.toMatch(/Fenced|store/)

  await server.crash()

  await expect.poll(status, { timeout: 60_000 }).toMatchObject({
    code: 0,
    output: expect.stringMatching(/Fenced: [^]*The store is unavailable on /),
  })
  expect(JSON.parse((await status('--json')).output).members).toMatchObject([
    { state: 'up', isFenced: true, storeProblem: expect.any(String) },
  ])
})
