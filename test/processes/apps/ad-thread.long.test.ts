import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { AdInAnswer } from '../../../apps/ad-server/src/serving/routes/ad-answer.ts'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'
import { Command, root, startBuilt } from '../support/start-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-ads-'))
const TIGHT_MICROS = 50_000
const SERVE = '/v1/serve?site=site-1&slot=top'
const BOTH = `${SERVE}&slot=side`
const WAIT = { timeout: 30_000, interval: 100 }

function start(store: string, ...flags: string[]) {
  const program = ['--import', `${root}test/processes/support/thread-faults.mjs`]
  program.push(`${root}apps/ad-server/bin/troupe-ad-server.js`)
  const common =
    'node --host 127.0.0.1 --port 0 --name one --admin-token the-admin-token-of-this-test --drain-ms 300 --store'
  return new Command([...program, ...common.split(' '), join(folder, store), ...flags], {})
}

let node: Command
const ports = { main: 0, serving: 0 }
/** By campaign: the prices in all replies. */
const paid = new Map<string, number>()

async function startNode() {
  node = start('store', '--serve-port', '0', '--catalog', join(folder, 'catalog.json'))
  const [, serving, main] = await node.says(/"servePort":(\d+)[^]*"port":(\d+).*node is ready/)
  Object.assign(ports, { main: Number(main), serving: Number(serving) })
}

async function get(port: keyof typeof ports, path: string, method = 'GET') {
  const response = await fetch(`http://127.0.0.1:${ports[port]}${path}`, {
    method,
    redirect: 'manual',
    headers: { authorization: 'Bearer the-admin-token-of-this-test' },
  })
  const { date: _, ...headers } = Object.fromEntries(response.headers)
  const body = await response.text()
  const ads: AdInAnswer[] = body.startsWith('{"site"') ? JSON.parse(body).ads.filter(Boolean) : []
  for (const { campaignId, cpmMicros } of ads)
    paid.set(campaignId, (paid.get(campaignId) ?? 0) + Math.floor(cpmMicros / 1_000))
  return { status: response.status, headers, body, ads }
}

const admin = async (path: string, method = 'GET') =>
  JSON.parse((await get('main', `/v1/admin${path}`, method)).body)
const charges = async () =>
  new Map<string, number>(
    (await admin('/stats')).campaigns.flatMap(
      ({ campaignId, spentMicros }: { campaignId: string; spentMicros: number }) =>
        spentMicros > 0 ? [[campaignId, spentMicros]] : [],
    ),
  )
const chargesEqualPrices = () => vi.waitFor(async () => expect(await charges()).toEqual(paid), WAIT)
const sumOf = (sums: Map<string, number>) => [...sums.values()].reduce((a, b) => a + b, 0)

/** Four clients request ads from the serving thread until `action` has ended. Each reply has the time of its request. */
async function underLoad(
  action: (replies: { sentAt: number; ads: AdInAnswer[]; reason?: string }[]) => Promise<unknown>,
) {
  const replies: Parameters<typeof action>[0] = []
  const load = { isOver: false, failures: 0 }
  const clients = [1, 2, 3, 4].map(async () => {
    while (!load.isOver) {
      const sentAt = performance.now()
      const reply = await get('serving', BOTH).catch((error) => {
        if (error.cause?.code !== 'ECONNREFUSED') load.failures++
      })
      if (reply)
        replies.push({ sentAt, ads: reply.ads, reason: reply.headers['x-ad-reason'] ?? '' })
      await sleep(reply ? 5 : 20)
    }
  })
  try {
    await action(replies)
  } finally {
    load.isOver = true
    await Promise.all(clients)
  }
  return { replies, failures: load.failures }
}

beforeAll(async () => {
  const [shoes, hats] = ['shoes', 'hats'].map((name) =>
    campaignOf(name, { dailyBudgetMicros: 1e12 }),
  )
  const tight = campaignOf('tight', { dailyBudgetMicros: TIGHT_MICROS, maxCpmMicros: 9e6 })
  writeFileSync(join(folder, 'catalog.json'), JSON.stringify(scenarioOf(shoes!, hats!, tight)))
  await startNode()
  await vi.waitFor(async () => expect((await get('serving', BOTH)).ads).toHaveLength(2), WAIT)
}, 90_000)

afterAll(async () => {
  node.process.kill('SIGKILL')
  await node.ended
  rmSync(folder, { recursive: true })
})

describe("the ad server's main port and --serve-port", () => {
  it.each([
    ['GET', '/v1/serve', 400],
    ['GET', `${SERVE}&slot=top`, 400],
    ['GET', `${SERVE}&site=other`, 400],
    ['GET', `${SERVE}&x=${'x'.repeat(8_000)}`, 414],
    ['POST', SERVE, 405],
    ['HEAD', SERVE, 405],
    ['GET', '/v1/serve?pub=n%C3%B6ne&slot=top', 204],
    ['GET', '/v1/serve?site=site-1&slot=none', 204],
    ['GET', '/v1/imp', 400],
    ['GET', '/v1/imp?t=forged', 403],
    ['GET', '/v1/click?t=forged', 403],
    ['GET', '/v1/ad.js', 200],
    ['GET', '/v1/creatives/shoes-1.svg', 200],
    ['GET', '/creatives/none.svg', 404],
    ['GET', '/healthz', 200],
    ['GET', '/readyz', 200],
    ['GET', '/none', 404],
  ])(
    'return the same status, headers and body for the same request (case %#, method %s)',
    async (method, path, status) => {
      const reply = await get('main', path, method)
      expect(reply.status).toBe(status)
      expect(await get('serving', path, method)).toEqual(reply)
    },
  )

  it.each([
    ['main', 'serving'],
    ['serving', 'main'],
  ] as const)(
    'count an impression once if its beacon is sent to both ports (first: %s, second: %s)',
    async (first, second) => {
      const before = await admin('/stats')
      const { ads, headers } = await get(first, `${SERVE}&slot=none`)
      const [{ impUrl, clickUrl, creativeId }] = ads as [AdInAnswer]
      expect(headers).toMatchObject({
        'x-ad-unknown': 'slot=none',
        'access-control-allow-origin': '*',
      })
      expect(Object.keys(ads[0]!).join()).toBe(
        'slot,campaignId,creativeId,version,assetUrl,mime,width,height,impUrl,clickUrl,cpmMicros',
      )
      expect([(await get(first, impUrl)).status, (await get(second, impUrl)).status]).toEqual([
        204, 409,
      ])
      for (const port of [first, second])
        expect((await get(port, clickUrl)).headers['location']).toBe(
          `https://${creativeId}.example/`,
        )
      expect(await admin('/stats')).toMatchObject({
        requests: before.requests + 1,
        impressions: before.impressions + 1,
        clicks: before.clicks + 1,
        beaconsRefused: { replayed: (before.beaconsRefused.replayed ?? 0) + 2 },
      })
    },
  )
})

describe("the ad server's serving thread", () => {
  it.each(['/', '/v1/admin/stats', '/_troupe/ready', '/_troupe/metrics'])(
    'returns 404 for a path that only the main port serves: %s',
    async (path) => {
      expect([(await get('main', path)).status, (await get('serving', path)).status]).toEqual([
        200, 404,
      ])
    },
  )

  it("stops serving a campaign's ads as soon as the campaign's pause is confirmed", async () => {
    let confirmedAt = 0
    const { replies, failures } = await underLoad(async (seen) => {
      await vi.waitFor(() => expect(seen.length).toBeGreaterThan(50), WAIT)
      expect(await admin('/campaigns/hats/pause', 'POST')).toMatchObject({ status: 'Paused' })
      confirmedAt = performance.now()
      await vi.waitFor(
        () => expect(seen.filter(({ sentAt }) => sentAt > confirmedAt).length).toBeGreaterThan(50),
        WAIT,
      )
    })
    const hats = replies.filter(({ ads }) => ads.some((ad) => ad.campaignId === 'adv|hats'))
    expect([failures, hats.length > 0, hats.filter(({ sentAt }) => sentAt > confirmedAt)]).toEqual([
      0,
      true,
      [],
    ])
    await chargesEqualPrices()
  })

  it('stops serving ads while the main thread is stalled, and resumes afterward', async () => {
    const { failures } = await underLoad(async (seen) => {
      node.process.kill('SIGWINCH')
      await vi.waitFor(
        async () => expect((await get('serving', '/readyz')).body).toContain('is stalled'),
        { ...WAIT, interval: 10 },
      )
      await vi.waitFor(() => expect(seen.map(({ reason }) => reason)).toContain('stalled'), WAIT)
      await vi.waitFor(() => expect(seen.at(-1)?.ads).not.toHaveLength(0), WAIT)
    })
    expect(failures).toBe(0)
    await chargesEqualPrices()
    expect(paid.get('adv|tight') ?? 0).toBeLessThanOrEqual(TIGHT_MICROS)
  })

  it('restarts on the same port after it is killed, and no served ad goes uncharged', async () => {
    const { failures } = await underLoad(async (seen) => {
      await vi.waitFor(() => expect(seen.length).toBeGreaterThan(20), WAIT)
      node.process.kill('SIGUSR2')
      await node.says(/serving thread has ended[^]*serving thread is listening/)
      seen.length = 0
      await vi.waitFor(() => expect(seen.at(-1)?.ads[0]).toBeDefined(), WAIT)
    })
    expect((await get('main', '/_troupe/metrics')).body).toMatch(
      /ad_serving_thread_restarts_total\S* 1\n/,
    )

    // A graceful stop books the last ads. Only a request whose connection broke may be charged without a reply.
    await get('serving', BOTH)
    node.process.kill('SIGTERM')
    expect((await node.ended).code).toBe(0)
    await startNode()
    await vi.waitFor(async () => {
      const { totals } = await admin('/reports?from=2020-01-01')
      expect(totals.clicks).toBe(2)
      expect(totals.spentMicros).toBeGreaterThanOrEqual(sumOf(paid))
      expect(totals.spentMicros).toBeLessThanOrEqual(sumOf(paid) + failures * 14_000)
    }, WAIT)
  })

  it('is replaced when it hangs', async () => {
    node.process.kill('SIGCONT')

    await node.says(/serving thread hangs[^]*serving thread is listening/)

    await vi.waitFor(async () => expect((await get('serving', SERVE)).ads).toHaveLength(1), WAIT)
  })

  it('starts without NODE_OPTIONS preload modules if one of them fails because its port is in use', async () => {
    const agent = join(folder, 'agent.mjs')
    writeFileSync(
      agent,
      `import { createServer } from 'node:net'
      const server = createServer().unref().listen(Number(process.env.AGENT_PORT ?? 0), '127.0.0.1')
      server.on('listening', () => (process.env.AGENT_PORT = server.address().port))`,
    )
    const flags =
      'node --host 127.0.0.1 --port 0 --serve-port 0 --admin-token the-admin-token-of-this-test --store'.split(
        ' ',
      )
    const other = startBuilt([...flags, join(folder, 'agent')], {
      NODE_OPTIONS: `--import ${agent}`,
    })
    onTestFinished(async () => void (other.process.kill('SIGKILL'), await other.ended))

    const [, port] = await other.says(/without preloaded files[^]*"servePort":(\d+)/)

    expect((await fetch(`http://127.0.0.1:${port}/healthz`)).status).toBe(200)
  })

  it('if --serve-port is in use or invalid, the node exits with code 1', async () => {
    const holder = createServer().listen(0, '127.0.0.1')
    onTestFinished(() => void holder.close())
    await once(holder, 'listening')
    const { port } = holder.address() as { port: number }
    const [taken, invalid] = await Promise.all(
      [port, 'http'].map((each) => start(`other-${each}`, '--serve-port', `${each}`).ended),
    )
    expect(taken).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        `port ${port} is in use; choose another one with --serve-port`,
      ),
    })
    expect(invalid).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--serve-port (AD_SERVE_PORT) must be a whole number'),
    })
  })
})
