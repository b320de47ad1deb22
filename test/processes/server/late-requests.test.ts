import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { nodePlatform } from '@troupe/actor'
import { memoryStore } from '@troupe/persistence'
import { CapturedLogs } from '@troupe/testkit'
import { defineApp, entity, type HttpListener, TroupeError } from 'troupe'
import { connect } from 'troupe/client'
import { expect, it, onTestFinished } from 'vitest'
import { type Backend, gateway } from '../../../packages/troupe/src/server/gateway/http-gateway.ts'
import { startNode } from '../../../packages/troupe/src/node/start.ts'

const account = entity('account', {
  state: { cents: 0 },
  methods: {
    deposit: (self, cents: number) => (self.state.cents += cents),
    balance: (self) => self.state.cents,
  },
})
const app = defineApp({ name: 'bank', entities: { account } })
const HOUR_MS = 3_600_000

async function listen(listener: HttpListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A node with a gateway, whose wall clock the test sets, behind a proxy that records each request. */
async function bank(aheadMs = 0) {
  const control = { aheadMs, holdsNext: false, dropped: [] as string[] }
  const platform = nodePlatform()
  const clock = { ...platform.clock, wallMs: () => Date.now() + control.aheadMs }
  const node = await startNode(app, {
    store: memoryStore(),
    platform: { ...platform, clock },
    logger: new CapturedLogs().logger,
  })
  onTestFinished(() => node.stop())
  const backend = { now: clock.wallMs, call: (call) => node.callEncoded(call) } as Backend
  const url = await listen(gateway(backend, 'local'))
  const requests: { headers: Record<string, string>; deliver(): Promise<Response> }[] = []
  const proxyUrl = await listen(async (incoming, outgoing) => {
    const body = await text(incoming)
    const headers = Object.fromEntries(
      Object.entries(incoming.headers).filter(
        ([name]) => name.startsWith('troupe-') && !control.dropped.includes(name),
      ),
    ) as Record<string, string>
    const deliver = () => fetch(url + incoming.url, { method: 'POST', headers, body })
    requests.push({ headers, deliver })
    if (control.holdsNext) {
      control.holdsNext = false
      outgoing.writeHead(504).end()
      return
    }
    const reply = await deliver()
    const replyHeaders = [...reply.headers].filter(([name]) => !control.dropped.includes(name))
    outgoing.writeHead(reply.status, Object.fromEntries(replyHeaders)).end(await reply.text())
  })
  return {
    control,
    backend,
    url,
    requests,
    client: connect<typeof app>(proxyUrl),
    balance: () => node.call({ type: 'account', id: 'ada', method: 'balance', args: [] }),
  }
}

it.each([
  [10_000, 200],
  [95_000, 504],
  [48 * HOUR_MS, 504],
])(
  "a call is not applied twice if its first attempt reaches the gateway %i ms after its retry (late attempt's status: %i)",
  async (delayMs, status) => {
    const { control, requests, client, balance } = await bank()
    control.holdsNext = true
    expect(await client.account('ada').deposit(100)).toBe(100)

    control.aheadMs = delayMs
    const late = await requests[0]!.deliver()

    expect(late.status).toBe(status)
    expect(await late.json()).toMatchObject(
      status === 200 ? { result: 100 } : { error: { code: 'CALL_EXPIRED' } },
    )
    expect(await balance()).toBe(100)
  },
)

it("a first attempt without a deadline header is deduplicated if it arrives 23 hours after the call's retry", async () => {
  const { control, requests, client, balance } = await bank()
  control.holdsNext = true
  control.dropped = ['troupe-deadline', 'troupe-time']
  expect(await client.account('ada').deposit(100)).toBe(100)

  control.aheadMs = 23 * HOUR_MS

  expect(await (await requests[0]!.deliver()).json()).toEqual({ result: 100 })
  expect(await balance()).toBe(100)
})

it.each([5 * HOUR_MS, -5 * HOUR_MS])(
  'a client whose clock is off by %i ms retries its first call once, but not its second call',
  async (aheadMs) => {
    const { requests, client } = await bank(aheadMs)

    expect(await client.account('ada').deposit(100)).toBe(100)
    expect(await client.account('ada').deposit(100)).toBe(200)

    const ids = requests.map(({ headers }) => headers['troupe-call-id'])
    expect(ids).toHaveLength(3)
    expect(ids[1]).toBe(ids[0])
  },
)

it('a call is not applied twice if an attempt that was rejected for a too distant deadline is redelivered later', async () => {
  const { control, requests, client, balance } = await bank(-5 * HOUR_MS)
  await client.account('ada').deposit(100)

  control.aheadMs = 0

  expect(await (await requests[0]!.deliver()).json()).toEqual({ result: 100 })
  expect(await balance()).toBe(100)
})

it("a client retries a call that timed out early because the client's clock was behind", async () => {
  const { backend, client } = await bank(HOUR_MS / 2)
  const { call } = backend
  backend.call = () => {
    backend.call = call
    return Promise.reject(new TroupeError('CALL_TIMED_OUT', 'cut short'))
  }

  expect(await client.account('ada', { timeout: '1h' }).deposit(100)).toBe(100)
})

it.each(['CALL_EXPIRED', 'CALL_TIMED_OUT'] as const)(
  "a client does not retry after %s if its clock agrees with the gateway's",
  async (code) => {
    const { backend, client, requests } = await bank()
    backend.call = () => Promise.reject(new TroupeError(code, 'from the node'))

    await expect(client.account('ada').deposit(100)).rejects.toMatchObject({
      code,
      message: 'from the node',
    })
    expect(requests).toHaveLength(1)
  },
)

it('the gateway rejects a troupe-deadline header that is non-numeric, expired or too far in the future', async () => {
  const { url, balance } = await bank()
  const statusFor = async (deadline: unknown) => {
    const init = { method: 'POST', body: '[100]', headers: { 'troupe-deadline': String(deadline) } }
    return (await fetch(`${url}/_troupe/entities/account/ada/deposit`, init)).status
  }

  expect(await statusFor('soon')).toBe(400)
  expect(await statusFor(1)).toBe(504)
  expect(await statusFor(Date.now() + HOUR_MS)).toBe(504)
  expect(await statusFor(Date.now() + 60_000)).toBe(200)
  expect(await balance()).toBe(100)
})
