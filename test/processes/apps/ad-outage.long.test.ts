import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { startBuilt } from '../support/start-command.ts'

it(
  'two ad server nodes keep serving ads during a PostgreSQL outage, and charge for those ads after the outage',
  { timeout: 240_000 },
  async ({ skip }) => {
    const postgres = await startPostgres(postgresPrograms() ?? skip())
    const folder = mkdtempSync(join(tmpdir(), 'troupe-ads-'))
    onTestFinished(async () => (await postgres.stop(), rmSync(folder, { recursive: true })))
    const catalog = join(folder, 'catalog.json')
    writeFileSync(catalog, JSON.stringify(scenarioOf(campaignOf('shoes'), campaignOf('hats'))))
    const urls: string[] = []
    for (const name of ['one', 'two']) {
      const flags = `node --host 127.0.0.1 --port 0 --cluster-port 0 --name ${name} --admin-token the-admin-token-of-this-test --catalog`
      const command = startBuilt([...flags.split(' '), catalog], { TROUPE_STORE: postgres.url })
      onTestFinished(async () => void (command.process.kill('SIGKILL'), await command.ended))
      urls.push(`http://127.0.0.1:${(await command.says(/"port":(\d+).*node is ready/))[1]}`)
    }
    const admin = async (path: string, method = 'GET') =>
      JSON.parse(
        await (
          await fetch(`${urls[0]}/v1/admin${path}`, {
            method,
            headers: { authorization: 'Bearer the-admin-token-of-this-test' },
          })
        ).text(),
      )
    const paid = { impressions: 0, spentMicros: 0 }
    /** The creatives that each node shows on a page with two slots. */
    const shown = () =>
      Promise.all(
        urls.map(async (url) => {
          const text = await (await fetch(`${url}/v1/serve?site=site-1&slot=top&slot=side`)).text()
          const ads: { creativeId: string; cpmMicros: number }[] = JSON.parse(
            text || '{"ads":[]}',
          ).ads.filter(Boolean)
          paid.impressions += ads.length
          for (const { cpmMicros } of ads) paid.spentMicros += Math.floor(cpmMicros / 1_000)
          return ads
            .map(({ creativeId }) => creativeId)
            .sort()
            .join()
        }),
      )
    const BOTH = urls.map(() => 'hats-1,shoes-1')
    const patiently = { timeout: 90_000, interval: 200 }
    await expect.poll(shown, patiently).toEqual(BOTH)
    // A charge follows the requests for a reserve through the campaign's mailbox and store.
    await expect.poll(async () => (await admin('/reports')).totals, patiently).toMatchObject(paid)

    await postgres.crash()
    // An ordinary lease lasts 30 s.
    for (const end = performance.now() + 32_000; performance.now() < end; await sleep(200))
      expect(await shown()).toEqual(BOTH)
    expect(await admin('/campaigns/hats/pause', 'POST')).toMatchObject({
      code: 'UNCONFIRMED',
      error: expect.stringContaining('the store is unavailable'),
    })
    expect(await shown()).toEqual(['shoes-1', 'shoes-1'])

    await postgres.restart()
    await expect.poll(async () => (await admin('/reports')).totals, patiently).toMatchObject(paid)
    expect((await admin('/campaigns/hats')).status).toBe('Paused')
  },
)
