import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { nodePlatform } from '@troupe/actor'
import { memoryStore } from '@troupe/persistence'
import { CapturedLogs } from '@troupe/testkit'
import type { Browser } from 'playwright-core'
import { defineApp, entity } from 'troupe'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Backend, gateway } from '../../../packages/troupe/src/server/gateway/http-gateway.ts'
import { startNode } from '../../../packages/troupe/src/node/start.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })
const account = entity('account', {
  state: { cents: 0 },
  methods: { deposit: (self, cents: number) => (self.state.cents += cents) },
})
const HOUR_MS = 3_600_000
const OF_0_2 = 'authorization, content-type, troupe-call-id, troupe-timeout, troupe-retry'
let browser: Browser

describe.skipIf(chromiumPath === undefined)(
  'connect() in a browser page behind a CORS proxy',
  () => {
    beforeAll(async () => void (browser = await launchChromium()))
    afterAll(() => browser.close())

    it.each([
      { allow: OF_0_2, expose: 'troupe-result', aheadMs: 0, deadlines: [false, false] },
      { allow: OF_0_2, expose: '*', aheadMs: 0, deadlines: [false, false] },
      { allow: '*, authorization', expose: '', aheadMs: HOUR_MS, deadlines: [true, false, false] },
      { allow: '*, authorization', expose: '', aheadMs: -HOUR_MS, deadlines: [true, false, false] },
      { allow: '*, authorization', expose: '*', aheadMs: HOUR_MS, deadlines: [true, true, true] },
    ])(
      'applies each call once (allowed headers: $allow; exposed headers: $expose; gateway clock $aheadMs ms ahead)',
      async ({ deadlines, ...options }) => {
        const { deposit, seen } = await pageBehind(options)

        expect([await deposit('acme/17'), await deposit('acme/17')]).toEqual([100, 200])
        expect(seen).toEqual(deadlines)
      },
    )

    it('does not mark a call as a retry when it resends the call after a rejected CORS preflight', async () => {
      const { deposit, control } = await pageBehind({ allow: OF_0_2, expose: '*' })

      const balances = await Promise.all(Array.from({ length: 12 }, () => deposit('ada')))

      expect(new Set(balances).size).toBe(12)
      expect(await deposit('ada')).toBe(1_300)
      expect(control.retries).toBe(0)
    })

    it.each([0, 1])(
      'still sends the deadline header on retries after a network failure (earlier successful calls: %i)',
      async (earlier) => {
        const { deposit, seen, control } = await pageBehind({
          allow: '*, authorization',
          expose: '*',
        })
        if (earlier > 0) await deposit('bob')
        control.cuts = 3

        expect(await deposit('ada')).toBe(100)

        expect(control.retries).toBeGreaterThan(0)
        expect(seen).not.toContain(false)
      },
    )

    it('rejects a call if the proxy strips the query string that carries the entity ID', async () => {
      const { deposit } = await pageBehind({
        allow: OF_0_2,
        expose: '',
        aheadMs: 0,
        hasQuery: false,
      })

      await expect(deposit('acme/17')).rejects.toThrow('a proxy must pass the query on')
    })
  },
)

/** `seen` tells for each call attempt whether it had a deadline. */
async function pageBehind({ allow = '', expose = '', aheadMs = 0, hasQuery = true }) {
  const platform = nodePlatform()
  const clock = { ...platform.clock, wallMs: () => Date.now() + aheadMs }
  const node = await startNode(defineApp({ name: 'bank', entities: { account } }), {
    store: memoryStore(),
    platform: { ...platform, clock },
    logger: new CapturedLogs().logger,
  })
  onTestFinished(() => node.stop())
  const backend = { now: clock.wallMs, call: (call) => node.callEncoded(call) } as Backend
  const routes = gateway(backend, { token: 'secret' })
  const seen: boolean[] = []
  const control = { cuts: 0, retries: 0 }
  const proxyUrl = await listen((request, response) => {
    // Chromium itself repeats a request that fails on a reused connection.
    response.setHeader('connection', 'close')
    response.setHeader('access-control-allow-origin', '*')
    response.setHeader('access-control-allow-headers', allow)
    response.setHeader('access-control-expose-headers', expose)
    if (request.method === 'OPTIONS') return void text(request).then(() => response.end())
    if (request.method === 'POST') seen.push('troupe-deadline' in request.headers)
    if ('troupe-retry' in request.headers) control.retries++
    if (request.method === 'POST' && control.cuts-- > 0) return void request.socket.destroy()
    if (!hasQuery) request.url = request.url!.split('?')[0]
    return void routes(request, response)
  })
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  await page.goto(await listen((_, response) => response.end()))
  await page.evaluate(`import('${proxyUrl}/_troupe/client.js').then(({ connect }) => {
    globalThis.client = connect('${proxyUrl}', { token: 'secret' })
  })`)
  const deposit = (id: string) =>
    page.evaluate(`client.account(${JSON.stringify(id)}, { timeout: '10s' }).deposit(100)`)
  return { deposit, seen, control }
}

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
