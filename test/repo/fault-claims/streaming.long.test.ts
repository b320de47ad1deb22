/** Checks the claims of docs/recipes/streaming.md, on its own code. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { manualApp, type Untyped } from './manual-app.ts'
import { all, PATIENT, survives } from './survives.ts'

const { app } = await manualApp('recipes/streaming', "entity('reply'")
const cookie = 'session=a-random-token'

function words(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${i} `)
}

/** Returns an upstream that continues `words(count)` at one word a second, and the list of its requests. */
function slowUpstream(count: number) {
  const requests: { textSoFar: string; signal: AbortSignal }[] = []
  async function* upstream(_prompt: string, textSoFar: string, signal: AbortSignal) {
    requests.push({ textSoFar, signal })
    for (const word of words(count).slice(textSoFar.split(' ').length - 1)) {
      await new Promise((resolve) => setTimeout(resolve, 1_000))
      signal.throwIfAborted()
      yield word
    }
  }
  return { deps: { upstream }, requests }
}

/** Shows the reply as the page does, and reconnects as `EventSource` does, after 3 s. */
function openPage(t: Untyped) {
  const page = { text: '', end: undefined as string | undefined, connections: 0, lastId: '0' }
  async function read() {
    const response = await t.fetch('/replies/1', {
      headers: { cookie, 'last-event-id': page.lastId },
    })
    page.connections++
    for await (const chunk of response.body) {
      for (const [, id, data] of Buffer.from(chunk)
        .toString()
        .matchAll(/id: (.*)\ndata: (.*)\n\n/g)) {
        const { text = '', end } = JSON.parse(data!)
        Object.assign(page, { text: page.text + text, end, lastId: id })
      }
    }
  }
  const ended = (async () => {
    for (let attempts = 0; attempts < 20 && page.end === undefined; attempts++) {
      await read().catch(() => {})
      if (page.end === undefined) await t.clock.advance('3s')
    }
  })()
  return Object.assign(page, { ended })
}

async function storedParts(t: Untyped): Promise<Untyped[]> {
  const parts = await all<Untyped>(t.client.reply.stream('1', 'parts'))
  return parts.map(({ entry }) => entry)
}

describe('the streaming recipe', () => {
  it('resumes from the stored text in a deploy, and shows each word once', async () => {
    const { deps, requests } = slowUpstream(120)
    await using t: Untyped = await testApp(app, { deps })
    await t.client.reply('1').begin('ann', 'Count.')
    const page = openPage(t)
    await t.clock.advance('10s')

    await t.deploy(app)
    await page.ended

    expect(page).toMatchObject({ text: words(120).join(''), end: 'done' })
    expect(page.connections).toBeGreaterThan(1)
    expect(requests.length).toBeGreaterThan(1)
    for (const { textSoFar } of requests.slice(1)) expect(textSoFar).toMatch(/^0 1 2 3 4 5 6 7 8 /)
  })

  it.each([0, 1, 2])('keeps a watched reply through the crash of node %i', async (index) => {
    await using t: Untyped = await testApp(app, { deps: slowUpstream(60).deps })
    await t.client.reply('1').begin('ann', 'Count.')
    const page = openPage(t)
    await t.clock.advance('10s')

    await t.nodes[index].crash()
    await page.ended

    expect(page).toMatchObject({ text: words(60).join(''), end: 'done' })
  })

  it('cancels within 25 s after the last of two viewers has left, and not after the first', async () => {
    const { deps, requests } = slowUpstream(500)
    await using t: Untyped = await testApp(app, { deps })
    await t.client.reply('1').begin('ann', 'Count.')
    const open = (i: number) => t.nodes[i].fetch('/replies/1', { headers: { cookie } })
    const [first, second] = [await open(0), await open(1)]

    await first.body.cancel()
    await t.clock.advance('2m')
    await second.body.cancel()
    await t.clock.advance('14s')
    expect(requests.map(({ signal }) => signal.aborted)).toEqual([false])
    await t.clock.advance('11s')

    expect(requests.map(({ signal }) => signal.aborted)).toEqual([true])
    expect((await storedParts(t)).at(-1)).toEqual({ end: 'cancelled' })
    await t.settled()
  })

  it("refuses an unknown session, and another user's reply", async () => {
    await using t: Untyped = await testApp(app, { deps: slowUpstream(3).deps })
    await t.client.reply('1').begin('bob', 'Count.')

    expect((await t.fetch('/replies/1')).status).toBe(404)
    expect((await t.fetch('/replies/1', { headers: { cookie } })).status).toBe(404)
  })

  it('sends the stored text to an HTTP upstream whose first request was cut off', async () => {
    const bodies: unknown[] = []
    async function reply(request: IncomingMessage, response: ServerResponse): Promise<void> {
      if (bodies.push(await json(request)) > 1) return void response.end('world')
      response.write('hello ')
      await expect.poll(() => page.text, { timeout: 20_000 }).toBe('hello ')
      response.destroy()
    }
    const server = createServer((request, response) => void reply(request, response))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    vi.stubEnv('UPSTREAM_URL', `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    onTestFinished(() => {
      vi.unstubAllEnvs()
      server.close().closeAllConnections()
    })
    await using t: Untyped = await testApp(app, { real: true, nodes: 1 })

    await t.client.reply('1').begin('ann', 'Greet.')
    const page = openPage(t)
    await page.ended

    expect(page).toMatchObject({ text: 'hello world', end: 'done' })
    expect(bodies).toEqual(['', 'hello '].map((textSoFar) => ({ prompt: 'Greet.', textSoFar })))
    expect(t.errors.splice(0)).toHaveLength(1)
  })
})

survives(
  'the streaming recipe stores each word once, and ends the reply once',
  app,
  { deps: slowUpstream(3).deps },
  async (t: Untyped, faults) => {
    await faults.pause()
    await t.client.reply('1', PATIENT).begin('ann', 'Count.')
    await faults.end()

    const parts = await storedParts(t)
    const { end } = parts.pop()
    // No page watches, so a long fault cancels the reply.
    expect(['done', 'cancelled']).toContain(end)
    expect(parts).toEqual(words(end === 'done' ? 3 : parts.length).map((text) => ({ text })))
  },
)
