import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { startBuilt } from '../support/start-command.ts'

const programs = postgresPrograms()

function scratch() {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-ads-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

function start(args: string[], env = {}) {
  const command = startBuilt(args, env)
  const stop = () => (command.process.kill(), command.ended)
  onTestFinished(async () => void (await stop()))
  return { command, stop }
}

const firstAd = (url: string) =>
  vi.waitFor(async () => JSON.parse(await (await fetch(url)).text()).ads[0], 60_000)

it.for(['LMDB', 'PostgreSQL'])(
  'an ad server node keeps its catalog, spend and secrets across a restart (store: %s)',
  async (kind, { skip }) => {
    const folder = scratch()
    const postgres = kind === 'LMDB' ? undefined : await startPostgres(programs ?? skip())
    onTestFinished(() => postgres?.stop())
    const catalog = join(folder, 'catalog.json')
    writeFileSync(catalog, `\uFEFF${JSON.stringify(scenarioOf(campaignOf('shoes')))}`, 'utf16le')
    const startNode = async () => {
      const flags = 'node --host 127.0.0.1 --port 0 --name one --drain-ms 0 --catalog'.split(' ')
      const { command, stop } = start([...flags, catalog], {
        TROUPE_STORE: postgres?.url ?? folder,
        AD_ADMIN_TOKEN: 'the-admin-token-of-this-test',
      })
      const [, port] = await command.says(/"port":(\d+).*node is ready/)
      return {
        url: `http://127.0.0.1:${port}`,
        headers: { authorization: 'Bearer the-admin-token-of-this-test' },
        stop,
      }
    }
    const first = await startNode()
    const { headers } = first
    const ad = await firstAd(`${first.url}/v1/serve?site=site-1&slot=top`)
    for (const path of ['/', '/healthz', '/readyz', '/_troupe/ready'])
      expect((await fetch(first.url + path)).status, path).toBe(200)
    expect
      .soft(await (await fetch(`${first.url}/_troupe/metrics`)).text())
      .toMatch(/ad_requests_total\{outcome="served".*\} 1\n/)
    expect(
      (
        await fetch(`${first.url}/v1/admin/campaigns`, {
          method: 'POST',
          headers,
          body: 'x'.repeat(5e6),
        })
      ).status,
    ).toBe(413)
    await fetch(`${first.url}/v1/admin/campaigns/shoes/pause`, { method: 'POST', headers })
    expect((await first.stop()).code).toBe(0)

    const { url } = await startNode()
    const get = async (path: string) => (await fetch(`${url}/v1/admin${path}`, { headers })).json()
    for (const [maxCpmMicros, status] of [
      [6e6, 200],
      [-1, 400],
    ] as const) {
      writeFileSync(catalog, JSON.stringify(scenarioOf(campaignOf('shoes', { maxCpmMicros }))))
      expect(
        (await fetch(`${url}/v1/admin/catalog/reload`, { method: 'POST', headers })).status,
      ).toBe(status)
    }
    expect(await get('/campaigns')).toMatchObject([{ status: 'Paused', maxCpmMicros: 6e6 }])
    expect(JSON.stringify(await get('/campaigns/shoes/spend'))).toContain('"spentMicros":1000')
    expect((await fetch(url + ad.clickUrl, { redirect: 'manual' })).status).toBe(302)
  },
)

it('the ad server demo stores campaign sharding data in its data folder, but not the serve index buckets', async () => {
  const folder = scratch()
  const { command, stop } = start([...'--nodes 1 --rate 0 --page-port 0 --data'.split(' '), folder])
  const [url] = await command.says(/http:\S+/)
  expect(await firstAd(`${url}v1/serve?site=projects&slot=page-1-top`)).toMatchObject({
    width: 728,
  })
  await stop()
  const stored = Buffer.concat(
    readdirSync(folder)
      .filter((name) => name.endsWith('.mdb'))
      .map((name) => readFileSync(join(folder, name))),
  )
  expect([stored.includes('shard-campaign'), stored.includes('|bucket-')]).toEqual([true, false])
})
