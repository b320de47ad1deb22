import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePorts } from '../../apps/ad-server/src/demo/launcher/http-ports.ts'

const COMMAND = 'apps/ad-server/bin/troupe-ad-server.js'

interface Ad {
  readonly creativeId: string
  readonly impUrl: string
  readonly clickUrl: string
}

/** Runs the built ad server of `checkout` on a `--data` folder; returns the spend by campaign and the time. */
export async function runAdServer(checkout: string, folder: string, flags: string) {
  const args = `${COMMAND} --nodes 1 --page-port 0 --json ${flags}`.split(' ')
  const { stdout } = await promisify(execFile)(process.execPath, [...args, '--data', folder], {
    cwd: checkout,
    timeout: 100_000,
  })
  const spent: Record<string, number> = {}
  for (const each of JSON.parse(stdout.trim().split('\n').at(-1) ?? '').campaigns) {
    spent[`${each.advertiserId}/${each.campaignId}`] = each.spentMicros
  }
  const scenarioMs: number = JSON.parse(
    readFileSync(join(folder, 'scenario-time.json'), 'utf8'),
  ).scenarioMs
  return { spent, scenarioMs }
}

/**
 * Runs the built ad server of `checkout` on a `--data` folder, with its admin API and no simulated traffic.
 * With `node`, it runs as one production node, whose store may also be a PostgreSQL URL.
 */
export async function startAdServer(
  checkout: string,
  folder: string,
  node?: { name: string; catalogFile: string },
) {
  const [port] = await freePorts(1)
  const flags = node
    ? [
        ...`node --host 127.0.0.1 --advertised-host 127.0.0.1 --port ${port} --drain-ms 0`.split(
          ' ',
        ),
        `--name=${node.name}`,
        `--catalog=${node.catalogFile}`,
        `--store=${folder}`,
      ]
    : [...`--nodes 1 --rate 0 --speed 1 --page-port ${port} --data`.split(' '), folder]
  const child = spawn(
    process.execPath,
    [COMMAND, ...flags, '--admin-token', 'the-admin-token-of-this-test'],
    {
      cwd: checkout,
      stdio: 'ignore',
      timeout: 200_000,
    },
  )
  const exited = once(child, 'exit')
  const request = (path: string, init: RequestInit = {}) =>
    fetch(`http://127.0.0.1:${port}${path}`, { redirect: 'manual', ...init })
  // oxlint-disable-next-line typescript/no-explicit-any -- JSON of several routes
  async function admin(path: string, method = 'GET', body?: object): Promise<any> {
    const headers = {
      authorization: 'Bearer the-admin-token-of-this-test',
      'content-type': 'application/json',
    }
    const response = await request(`/v1/admin/${path}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    })
    assert(response.ok, `${path}: status ${response.status}`)
    return response.json()
  }
  async function poll<T>(attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (child.exitCode !== null || child.killed) throw error
        await sleep(100)
      }
    }
  }
  /** Over all days, because the day may change between two runs. */
  async function spent(): Promise<number> {
    type Day = { date: string; spentMicros: number }
    const today: Day & { history: Day[] } = await admin('campaigns/compat-tea/spend')
    const earlier = today.history.filter(({ date }) => date !== today.date)
    return earlier.reduce((sum, day) => sum + day.spentMicros, today.spentMicros)
  }
  await poll(() => admin('catalog'))
  return {
    admin,
    request,
    spent,
    /** The report's rows for `date` and the day before. */
    async report(date: string): Promise<{ impressions: number; clicks: number }[]> {
      const from = new Date(Date.parse(date) - 86_400_000).toISOString().slice(0, 10)
      return (await admin(`reports?from=${from}&to=${date}&campaignId=compat-tea`)).rows
    },
    poll,
    /** Without the built-in scenario, which may change. */
    async catalog(): Promise<unknown[]> {
      const { campaigns, sites } = await admin('catalog')
      return [...campaigns, ...sites].filter((item) =>
        (item.campaignId ?? item.siteId).startsWith('compat'),
      )
    },
    /** Serves one ad, and waits until it is charged. */
    async sell(): Promise<Ad> {
      const before = await spent()
      const { ads } = await poll(async () => {
        const response = await request('/v1/serve?site=compat&slot=side')
        assert.equal(response.status, 200)
        return response.json() as Promise<{ ads: [Ad] }>
      })
      await poll(async () => assert((await spent()) > before))
      return ads[0]
    },
    async stop(): Promise<void> {
      child.kill('SIGTERM')
      await exited
    },
  }
}

/** Enters a site and three campaigns, of which only the cheapest may serve. */
export async function enterCatalog(server: Awaited<ReturnType<typeof startAdServer>>) {
  const size = { width: 301, height: 251 }
  await server.admin('sites', 'POST', {
    siteId: 'compat',
    floorCpmMicros: 500_000,
    slots: [{ slotId: 'side', ...size }],
  })
  for (const campaignId of ['compat-tea', 'compat-paused', 'compat-removed']) {
    await server.admin('campaigns', 'POST', {
      campaignId,
      name: 'Grüner Tee',
      maxCpmMicros: campaignId === 'compat-tea' ? 4e6 : 9e6,
      dailyBudgetMicros: 1e11,
      siteAllowlist: ['compat'],
      creatives: [{ creativeId: `${campaignId}-box`, ...size, landingUrl: 'https://tea.example/' }],
    })
  }
  await server.admin('campaigns/compat-paused/pause', 'POST')
  await server.admin('campaigns/compat-removed', 'DELETE')
  await server.admin('sites/compat/auction', 'POST')
}

/** Enters the catalog and sells one ad, which is clicked. */
export async function enterCampaigns(checkout: string, folder: string) {
  const server = await startAdServer(checkout, folder)
  try {
    await enterCatalog(server)
    const { clickUrl } = await server.sell()
    await server.request(clickUrl)
    const report = await server.poll(async () => {
      const { date } = await server.admin('campaigns/compat-tea/spend')
      const rows = await server.report(date)
      assert(rows.some((row) => row.impressions > 0) && rows.some((row) => row.clicks > 0))
      return { date, rows }
    })
    return { clickUrl, spent: await server.spent(), catalog: await server.catalog(), report }
  } finally {
    await server.stop()
  }
}
