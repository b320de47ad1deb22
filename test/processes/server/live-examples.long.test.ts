import { once } from 'node:events'
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import {
  type AddressInfo,
  connect as dial,
  createServer as createTcpServer,
  type Socket,
} from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { connect } from 'troupe/client'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type agent from '../../../examples/agent/app.ts'
import { scriptedAnswer } from '../../../examples/agent/model.ts'
import type chat from '../../../examples/chat/app.ts'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { troupe, troupeDev } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 300_000 })
const HTML = '<img src=x onerror=alert(1)>'
const problems: string[] = []
let browser: Browser

describe.skipIf(chromiumPath === undefined)('live updates in Chromium under troupe dev', () => {
  beforeAll(async () => void (browser = await launchChromium()))
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(() => browser.close())

  it('the chat example shows each message once and in order across a node kill and an app reload', async () => {
    const dev = await startExample('chat')
    const { room } = connect<typeof chat>(dev.url)
    const ann = await signIn(dev.url, 'ann')
    await submit(ann, 'User to invite', 'bob')
    await eventually(() => texts(ann, '#members .name')).toEqual(['ann', 'bob'])
    const sent = Array.from({ length: 55 }, (_, i) => `old ${i}`)
    for (const text of sent) await room('general', { as: { id: 'ann' } }).post(text)
    const bob = await signIn(await otherOrigin('chat', dev.url), 'bob')
    const messages = (page: Page) => texts(page, '.message p')
    const online = (page: Page) => texts(page, '.online + .name')
    await eventually(() => messages(bob)).toEqual(sent.slice(5))
    await bob.getByRole('button', { name: 'Load earlier' }).click()

    const cat = await signIn(dev.url, 'cat')
    await eventually(() => cat.getByRole('alert').textContent()).toContain('FORBIDDEN')
    await submit(bob, 'User to invite', 'cat')
    await eventually(() => texts(bob, '#members .name')).toContain('cat')
    await cat.getByRole('button', { name: 'Try again' }).click()
    await cat.getByRole('button', { name: 'Load earlier' }).click()
    await using watch = troupe(dev.folder, ['watch', 'room', 'general', 'people', '--url', dev.url])
    await watch.line('"cat"')

    const pages = [ann, bob, cat]
    async function everyonePosts(text: string) {
      for (const [i, page] of pages.entries()) {
        sent.push(`${text} ${i}`)
        await submit(page, 'Message', `${text} ${i}`)
      }
    }
    async function expectAgreement() {
      await eventually(async () => (await messages(ann)).toSorted()).toEqual(sent.toSorted())
      const stored: string[] = []
      for await (const { entry } of room.stream('general', 'messages')) stored.push(entry.text)
      for (const page of pages) {
        await eventually(() => messages(page)).toEqual(stored)
        await eventually(() => online(page)).toEqual(['ann', 'bob', 'cat'])
      }
    }
    await everyonePosts(HTML)
    await dev.killOwner('room', 'general')
    await everyonePosts('after the kill')
    await expectAgreement()
    appendFileSync(join(dev.folder, 'app.ts'), '\n// saved\n')
    await everyonePosts('during the reload')
    await dev.ready()
    await everyonePosts('after the reload')
    await expectAgreement()

    await ann.getByRole('button', { name: 'Remove bob' }).click()
    await eventually(() => bob.getByRole('alert').textContent()).toContain('FORBIDDEN')
    const callAs = (id: string, method: string, text: string) =>
      dev.run('call', 'room', 'general', method, `"${text}"`, '--as', JSON.stringify({ id }))
    expect(await callAs('bob', 'post', 'let me in')).toMatchObject({
      code: 1,
      output: expect.stringContaining('FORBIDDEN'),
    })
    expect(await callAs('cat', 'post', 'secret')).toEqual({
      code: 0,
      output: `${sent.length + 1}`,
    })
    await eventually(async () => (await messages(ann)).slice(sent.length)).toEqual(['secret'])
    expect(await messages(bob)).toHaveLength(sent.length)
    await cat.close()
    await eventually(() => online(ann)).toEqual(['ann'])
    await submit(ann, 'User to invite', 'dan')
    await watch.line('"dan"')
    expect(await ann.locator('img').count()).toBe(0)
  })

  it("the chat example does not show a signed-out user's messages to the next user of the page", async () => {
    const dev = await startExample('chat')
    const { room } = connect<typeof chat>(dev.url)
    const [asAnn, asBob] = [{ as: { id: 'ann' } }, { as: { id: 'bob' } }]
    await room('general', asAnn).join()
    await room('general', asAnn).invite('bob')
    const page = await signIn(await slowLink(dev.url, 12_000), 'ann')
    await page.evaluate('window.wasLoaded = true')
    await submit(page, 'Room to create or join', 'diary')
    await eventually(() => page.title()).toBe('# diary')
    await submit(page, 'Message', 'secret')
    await eventually(() => texts(page, '.message p')).toEqual(['secret'])
    for (let i = 0; i < 30; i++) await room('diary', asAnn).post('secret '.repeat(280))

    await dev.killOwner('room', 'diary')
    await submit(page, 'Message', 'secret, perhaps unsent')
    await page.getByLabel('Message', { exact: true }).fill('secret draft')
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.evaluate(WATCH_FOR_SECRETS)
    await submit(page, 'Your name', 'bob')
    await page.locator('#post fieldset:enabled').waitFor()
    expect(await page.getByLabel('Message', { exact: true }).inputValue()).toBe('')
    await submit(page, 'Message', 'hello')
    await eventually(() => texts(page, '.message.mine p')).toEqual(['hello'])
    await eventually(() => texts(page, '.online + .name')).toEqual(['bob'])
    await submit(page, 'Room to create or join', 'diary')
    await eventually(() => page.getByRole('alert').textContent()).toContain('FORBIDDEN')

    const entries = async (id: string, as: typeof asAnn) => {
      const all: string[] = []
      for await (const { entry } of room.stream(id, 'messages', as))
        all.push(`${entry.from}: ${entry.text.slice(0, 5)}`)
      return [...new Set(all)]
    }
    expect([await entries('diary', asAnn), await entries('general', asBob)]).toEqual([
      ['ann: secre'],
      ['bob: hello'],
    ])
    expect(await page.evaluate('[window.wasLoaded, window.hasShownSecret]')).toEqual([true, false])
  })

  it("the agent example shows the model's complete response after a page reload and a node kill", async () => {
    const dev = await startExample('agent', GATED_AGENT)
    const gate = join(dev.folder, 'gate')
    const page = await open(await otherOrigin('agent', dev.url))
    const answers = () => texts(page, '.answer')
    const start = (question: string) =>
      scriptedAnswer(question)
        .split(/(?<= )/, 10)
        .join('')
    await page.locator('#ask:enabled').waitFor()
    await submit(page, 'Question', HTML)
    await eventually(answers).toEqual([start(HTML)])
    await page.reload()
    await eventually(answers).toEqual([start(HTML)])

    const { hash } = new URL(page.url())
    await dev.killOwner('conversation', hash.slice(1))
    writeFileSync(gate, '')
    await eventually(() => texts(page, '.note')).toEqual([''])
    expect(await answers()).toEqual([scriptedAnswer(HTML)])
    let attempts = 0
    const { conversation } = connect<typeof agent>(dev.url)
    for await (const { entry } of conversation.stream(hash.slice(1), 'events'))
      if (entry.type === 'attempt') attempts++
    expect(attempts).toBeGreaterThan(1)

    rmSync(gate)
    await submit(page, 'Question', 'Again')
    await eventually(answers).toEqual([scriptedAnswer(HTML), start('Again')])
    // The model is held at the gate, so a cancel that waited for it would never return.
    await page.getByRole('button', { name: 'Stop' }).click()
    await eventually(() => texts(page, '.note')).toEqual(['', 'Stopped'])
    writeFileSync(gate, '')
    const stranger = await open(`${dev.url}/${hash}`)
    await eventually(() => stranger.getByRole('alert').textContent()).toContain('FORBIDDEN')
    expect(await texts(stranger, '#turns p')).toEqual([])
    await page.reload()
    await eventually(() => texts(page, '.note')).toEqual(['', 'Stopped'])
    expect(await answers()).toEqual([scriptedAnswer(HTML), start('Again')])
    expect(await page.locator('img').count()).toBe(0)
  })

  it("the dashboard's entity page shows new collection and stream rows without polling, and escapes their HTML", async () => {
    const dev = await startExample('chat', SHELF, '--nodes', '1')
    const put = (text: string) => dev.run('call', 'shelf', 's1', 'put', JSON.stringify(text))
    await put('first')
    const page = await open(`${dev.url}/_troupe/`, WITHOUT_POLL)
    await page.getByRole('link', { name: 'Entities' }).click()
    await page.getByText('s1', { exact: true }).click()
    // The timeline below shows the same text again.
    const shown = async () => (await page.locator('main').innerText()).replace(/\nTimeline[^]*/, '')
    await eventually(shown).toMatch(/Collection items[^]*first[^]*Stream log[^]*first/)

    for (const text of ['second', HTML]) {
      await put(text)
      await eventually(async () => (await shown()).split(text).length - 1).toBe(3)
    }
    expect(await page.locator('img').count()).toBe(0)
  })
})

/** Runs a copy of the example. `entry` is the source of an app to run in its place. */
async function startExample(name: string, entry?: string, ...flags: string[]) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-example-'))
  cpSync(join(root, 'examples', name), folder, { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  if (entry !== undefined) writeFileSync(join(folder, 'entry.ts'), entry)
  const dev = await troupeDev(folder, entry === undefined ? 'app.ts' : 'entry.ts', ...flags)
  onTestFinished(async () => {
    await dev.stop()
    rmSync(folder, { recursive: true })
  })
  async function killOwner(type: string, id: string) {
    const { node } = JSON.parse((await dev.run('inspect', type, id, '--json')).output)
    expect(await dev.run('node', 'kill', node)).toMatchObject({ code: 0 })
  }
  return { ...dev, folder, killOwner }
}

/** Serves the example's page on another port, as its README describes. */
async function otherOrigin(name: string, appUrl: string) {
  const types: Record<string, string> = { '/page.js': 'text/javascript', '/page.css': 'text/css' }
  const server = createServer(({ url = '' }, response) => {
    const file = join(root, 'examples', name, 'public', url in types ? url : 'index.html')
    response.setHeader('content-type', types[url] ?? 'text/html')
    response.end(readFileSync(file, 'utf8').replace('data-server=""', `data-server="${appUrl}"`))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A proxy that limits what each connection receives. */
async function slowLink(url: string, bytesPerSecond: number) {
  const relay = async (client: Socket) => {
    const node = dial(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
    client
      .on('error', () => {})
      .on('close', () => node.destroy())
      .pipe(node)
    try {
      for await (const chunk of node as AsyncIterable<Buffer>)
        for (let at = 0; at < chunk.length; await sleep(100))
          client.write(chunk.subarray(at, (at += bytesPerSecond / 10)))
    } catch {
      // The browser has closed the connection.
    }
    client.end()
  }
  const server = createTcpServer((client) => void relay(client))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function open(url: string, script?: string) {
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  page.setDefaultTimeout(60_000)
  page.on('pageerror', ({ message }) => problems.push(message))
  page.on('console', (line) => /Content Security/.test(line.text()) && problems.push(line.text()))
  if (script !== undefined) await page.addInitScript(script)
  await page.goto(url)
  return page
}

async function signIn(url: string, name: string) {
  const page = await open(url)
  await submit(page, 'Your name', name)
  return page
}

async function submit(page: Page, label: string, text: string) {
  const input = page.getByLabel(label, { exact: true })
  await input.fill(text)
  await input.press('Enter')
}

function texts(page: Page, selector: string) {
  return page.locator(selector).allTextContents()
}

function eventually<T>(read: () => Promise<T>) {
  return expect.poll(read, { timeout: 60_000, interval: 100 })
}

const WATCH_FOR_SECRETS = `{
  const look = () => (window.hasShownSecret ||= document.body.textContent.includes('secret'))
  look()
  new MutationObserver(look).observe(document.body, { childList: true, subtree: true })
}`

/** The agent, with a model that waits after ten words until the file `gate` exists. */
const GATED_AGENT = `
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import app from './app.ts'
import { scriptedAnswer } from './model.ts'

async function* model(messages) {
  for (const [i, word] of scriptedAnswer(messages.at(-1).content).split(/(?<= )/).entries()) {
    while (i === 10 && !existsSync('gate')) await sleep(20)
    yield word
  }
}
export default { ...app, deps: { model: () => model } }
`

const SHELF = `
import { defineApp, entity } from 'troupe'

const shelf = entity('shelf', {
  state: {},
  collections: { items: '' },
  streams: { log: '' },
  methods: {
    put(self, text) {
      self.collection('items').set(text, text)
      self.append('log', text)
    },
  },
})
export default defineApp({ name: 'shelves', entities: { shelf } })
`

/** Drops the timers of the entity page's poll, which is repeated after a second. */
const WITHOUT_POLL = `{
  const { setTimeout } = window
  window.setTimeout = (run, ms, ...args) => (ms === 1000 ? 0 : setTimeout(run, ms, ...args))
}`
