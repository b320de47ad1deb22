import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished } from 'vitest'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

async function mock(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const KITS: Record<string, (work: () => Promise<unknown>) => Promise<unknown>> = {
  async testApp(work) {
    const caller = entity('caller', { state: {}, methods: { run: () => work() } })
    await using t = await testApp(defineApp({ name: 'mocks', entities: { caller } }), { nodes: 1 })
    return await t.client.caller('1').run()
  },
  async TestCluster(work) {
    await using cluster = await TestCluster.start({ nodes: 1, virtualGlobals: true })
    const probe = cluster.createProbe()
    const caller = Behaviors.receive(async () => (probe.ref.tell(await work()), Behaviors.same))
    cluster.nodes[0].system.systemActorOf(caller, 'caller').tell('run')
    return await probe.receiveMessage()
  },
}

describe.each(Object.entries(KITS))('the global fetch under %s', (_, onNode) => {
  it("gets a mock's stream on virtual time, until its timeout fires", async () => {
    const url = await mock((_request, response) => {
      response.flushHeaders()
      void (async () => {
        for (let i = 0; i < 10; i++) await sleep(200).then(() => response.write('x'))
        response.end()
      })()
    })
    const seen = await onNode(async () => {
      const [startedAt, events] = [Date.now(), [] as unknown[]]
      const { body } = await fetch(url, { signal: AbortSignal.timeout(700) })
      try {
        for await (const _chunk of body!) events.push(Date.now() - startedAt)
      } catch (error) {
        events.push((error as Error).name)
      }
      return events
    })
    expect(seen).toEqual([200, 400, 600, 'TimeoutError'])
  })

  it('gets concurrent replies whole, and in the order in which the pauses end', async () => {
    const url = await mock(({ url: path = '' }, response) => {
      const end = () => response.end('x'.repeat(1e6))
      if (path === '/0') end()
      else setTimeout(end, Number(path.slice(1)))
    })
    const seen = await onNode(async () => {
      const [startedAt, replies] = [Date.now(), [] as string[]]
      const get = async (ms: number) => {
        const { length } = await (await fetch(`${url}/${ms}`)).text()
        replies.push(`${length} after ${Date.now() - startedAt}`)
      }
      await Promise.all([9_000, 0, 4_000].map(get))
      return replies
    })
    expect(seen).toEqual(['1000000 after 0', '1000000 after 4000', '1000000 after 9000'])
  })
})

it('a test that stops during the pause of a mock lets that mock close, and wakes no crashed caller', async () => {
  const server = createServer((_, response) => setTimeout(() => response.end(), 60_000))
  onTestFinished(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  let isAwake = false
  const caller = entity('caller', {
    state: {},
    methods: { run: () => void fetch(url).finally(() => (isAwake = true)) },
  })
  const t = await testApp(defineApp({ name: 'mocks', entities: { caller } }), { nodes: 1 })
  await t.client.caller('1').run()

  await t.stop()

  await once(server.close(), 'close')
  await sleep(20)
  expect(isAwake).toBe(false)
})
