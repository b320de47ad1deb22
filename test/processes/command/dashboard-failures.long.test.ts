// The tests share one cluster. Those that end a node come last.
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { sampleFolder, troupeDev } from '../support/troupe-command.ts'

const PATIENT = { timeout: 60_000 }

describe.skipIf(chromiumPath === undefined)('the dashboard', { timeout: 180_000 }, () => {
  const problems: string[] = []
  let folder: string
  let dev: Awaited<ReturnType<typeof troupeDev>>
  let browser: Browser
  let page: Page
  const text = () => page.locator('main').innerText()
  const shows = (expected: string | RegExp) => expect.poll(text, PATIENT).toMatch(expected)
  const hides = (expected: string | RegExp) => expect.poll(text, PATIENT).not.toMatch(expected)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const open = (hash: string) => page.goto(`${dev.url}/_troupe/#${hash}`)
  const follow = () => page.getByRole('link', { name: 'Show in the timeline' }).first().click()
  const send = async (verb: string, message: object) => {
    await page.getByLabel('Message (JSON)').fill(JSON.stringify(message))
    await button(verb).click()
  }
  const api = async (path: string, init = {}) => {
    const response = await fetch(`${dev.url}/_troupe/${path}`, init)
    const { result, error } = JSON.parse(await response.text())
    expect(error).toBeUndefined()
    return result
  }
  const post = (path: string, body: object = []) =>
    api(path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    })
  const isInTimeline = async (name: string) =>
    (await api(`timeline?actors=true&name=${name}`)).count === 1

  beforeAll(async () => {
    folder = sampleFolder('failures-sample.ts')
    ;[dev, browser] = await Promise.all([troupeDev(folder), launchChromium()])
    page = await browser.newPage()
    page.on('pageerror', ({ message }) => problems.push(message))
  }, 180_000)
  afterEach(async () => {
    expect(problems).toEqual([])
    // The sample's errors and arguments contain this tag.
    expect(await page.locator('main u').count()).toBe(0)
  })
  afterAll(async () => {
    await browser.close()
    await dev.stop()
    rmSync(folder, { recursive: true })
  })

  it('shows the failure of a told message, and of a replicated write that the reply does not mention', async () => {
    await open('actors?name=painter')
    await send('Ask', { type: 'Spill' })
    await shows(/The write to colors failed: Error: <u>out of paint[^]*Reply from painter: "ok"/)
    await send('Tell', { type: 'Throw' })
    await shows('Throw to painter failed: Error: <u>out of paint')
    expect(await text()).not.toContain('The write to colors')
    await follow()
    await shows(/The flow of #\d+[^]*Throw\s+Failed: Error: <u>out of paint/)
  })

  it('shows the last error and the restarts of an actor and a sharded actor that throw at each start', async () => {
    await open('actors')
    await shows(/broken\s+local.*<u>no configuration/)
    await button('broken').click()
    await shows(/Restarts[^]*broken\s+node-\d\s+[1-9]\d*\s.*Start: <u>no configuration/)
    await post('actors/tell?target=dud/7', { type: 'Get' })
    await open('actors?name=dud&id=7')
    await shows(/dud\/7\s+node-\d\s+[1-9]\d*\s.*Start: <u>no configuration/)
  })

  it("shows stuck work's arguments, and links it and a dead letter to their entries in the timeline", async () => {
    await post('entities/lot/vase/sell', ['<u>visa'])
    await open('work')
    await shows(/send charge to wallet\/vase\s+\["<u>visa",250\]/)
    await follow()
    await shows(/charge\('<u>visa', 250\)[^]*Failed: DECLINED: <u>no funds/)
    await open('work')
    page.once('dialog', (dialog) => void dialog.accept())
    await button('Drop').click()
    await shows('No reminder, send or task is failing')

    await post('actors/ask?target=painter', { type: 'Lose' })
    await open('dead-letters')
    await page
      .getByRole('row', { name: /^ActorStopped/ })
      .first()
      .getByRole('link')
      .click()
    await shows(/Lost\s+from painter\s+Failed: Dropped: ActorStopped\s+caused by #/)
    expect(await text()).not.toContain('out of paint')
  })

  it('restores each selection after a reload, and the previous one on Back', async () => {
    await post('actors/ask?target=gauge/a%3F%26', { type: 'Get' })
    await post('actors/ask?target=painter', { type: 'Paint', name: 'door' })
    for (const [hash, names, expected] of [
      ['entities', ['vase'], /lot \/ vase\s+State/],
      ['actors', ['gauge', 'a?&'], /node-\d\s+idle/],
      ['data', ['colors'], '"door": "red"'],
    ] as const) {
      await open(hash)
      for (const name of names) await button(name).click()
      await page.reload()
      await shows(expected)
    }
    await page.goBack()
    await shows('Choose a key')
  })

  it('acts once on a double click, also if the first request has finished before the second click', async () => {
    await open('entities?type=lot&id=clock')
    await button('Call').click()
    await shows('Result: 1')
    // The result has moved the button, so a click at the mouse's position would miss it.
    await button('Call').dispatchEvent('click', { detail: 2 })
    await page.getByLabel('Method').selectOption('get')
    await button('Call').click()
    await shows(/get\(\)\s+→ \d/)
    expect(await post('entities/lot/clock/get')).toBe(1)
  })

  it('shows the error of a failed request instead of the last figures', async () => {
    const isApi = ({ pathname }: URL) => !/[/.](js|css|)$/.test(pathname)
    for (const [hash, figure] of [
      ['cluster', 'node-1'],
      ['actors?name=gauge', 'Running ids'],
      ['entities?type=lot&id=vase', 'Outbox'],
      ['work', 'is failing'],
      ['data?key=colors', 'Keys: '],
    ] as const) {
      await open(hash)
      await shows(figure)
      await page.route(isApi, (route) => route.abort())
      await hides(figure)
      await shows('UNREACHABLE')
      await page.unroute(isApi)
    }
  })

  it('during a held partition, shows who reaches whom, the entities of both sides, and the entries that differ', async () => {
    await post('entities/lot/lamp/bid')
    const { node: owner } = await api('entities/lot/lamp')
    const [first, second] = dev.nodes.map(({ name }) => name).filter((name) => name !== owner)
    await open('data?key=troupe/mirror/prices')
    await shows(/The replicas agree[^]*("lamp": 1[^]*){3}/)
    await post(`nodes/isolate?node=${owner}&hold=true`)
    await shows(`${first} and ${second} reach each other.`)
    await shows(`${owner} reaches no other node.`)

    const differences = () => page.getByRole('group', { name: 'Entries that differ' }).innerText()
    const cells = (inOwner: string, inOthers: string) =>
      dev.nodes.map(({ name }) => (name === owner ? inOwner : inOthers)).join('\\s+')
    const { url } = dev.nodes.find(({ name }) => name === owner)!
    const headers = { 'content-type': 'application/json' }
    await fetch(`${url}/_troupe/entities/lot/lamp/bid`, { method: 'POST', headers, body: '[]' })
    await expect
      .poll(differences, PATIENT)
      .toMatch(new RegExp(`differ 1[^]*lamp\\s+${cells('2', '1')}`))

    await open('actors?name=painter')
    await page.getByLabel('From node').selectOption(owner)
    await send('Ask', { type: 'Everywhere', name: 'wall' })
    await shows('The write to colors is unconfirmed')
    await post(`actors/ask?target=painter&node=${first}`, { type: 'Paint', name: 'roof' })
    await open('data?key=colors')
    const rows = `roof\\s+${cells('missing', '"red"')}\\s+wall\\s+${cells('"blue"', 'missing')}`
    await expect.poll(differences, PATIENT).toMatch(new RegExp(`differ 2[^]*${rows}`))

    const route = (node: string | undefined, ...stops: string[]) =>
      post(`actors/ask?target=painter&node=${node}`, { type: 'Route', name: 'tour', stops })
    await route(owner, 'a', 'b')
    await route(first, 'b', 'a')
    await open('data?key=routes')
    await expect
      .poll(differences, PATIENT)
      .toMatch(new RegExp(`differ 1[^]*tour\\s+${cells('."a", "b".', '."b", "a".')}`))

    await open('entities?type=lot&id=lamp')
    await shows(new RegExp(`State on ${owner}.*\\s+2`))
    expect(await text()).not.toContain('UNREACHABLE')
  })

  it("says that a kill has ended the held partition, and keeps the killed node's messages", async () => {
    const { nodes } = await api('status')
    const { name } = nodes.find(({ isHeld }: { isHeld: boolean }) => !isHeld)
    await open('cluster')
    await post(`actors/ask?target=painter&node=${name}`, { type: 'BeforeKill' })
    await button(`kill ${name}`).click()
    await shows(`The held partition has ended, because ${name} was killed.`)
    await shows(`No reply from ${name} (down).`)
    expect(await isInTimeline('BeforeKill')).toBe(true)
  })

  it('shows a failed reload on every page until a good save, and keeps the messages from before the reload', async () => {
    const file = join(folder, 'app.ts')
    const source = readFileSync(file, 'utf8')
    writeFileSync(file, `const = 'postgres://shop:hunter2@db'\n${source}`)
    await shows(/The reload failed[^]*app\.ts:1:7: Expected identifier/)
    await open('timeline')
    await shows(/last good version[^]*The reload failed: app\.ts:1:7/)
    expect(await text()).not.toMatch(/reloaded|hunter2/)

    await open('work')
    await post('actors/ask?target=painter', { type: 'BeforeReload' })
    writeFileSync(file, source)
    await dev.ready()
    await hides(/The reload failed|held partition/)
    await open('timeline')
    await shows(/The app was reloaded[^]*BeforeReload/)
  })

  it('shows the line to add when a reload is refused', async () => {
    const file = join(folder, 'app.ts')
    const source = readFileSync(file, 'utf8')
    const withPurse = (field: string) => {
      const purse = `entity('purse', { state: { ${field}: 0 }, methods: { add: (self) => ++self.state.${field} } })`
      return source.replace('entities: {', `$& purse: ${purse},`)
    }
    await open('work')
    writeFileSync(file, withPurse('cents'))
    await dev.ready()
    await post('entities/purse/ann/add')

    writeFileSync(file, withPurse('balance'))

    await shows(/The reload failed[^]*add storedAs: \{ balance: 'cents' \}/)
    expect(await post('entities/purse/ann/add')).toBe(2)
    writeFileSync(file, source.replace('defineApp({', "$& retired: ['purse'],"))
    await dev.ready()
    await hides('The reload failed')
  })

  it('does not call an actor on a paused node "not running"', async () => {
    await open('actors?name=painter')
    await shows(/(node-\d\s+idle[^]*){3}/)
    await post('nodes/pause?node=2')
    await shows(/Timers[^]*node-2 did not reply: it is paused/)
    await open('actors?name=gauge&id=unused')
    await shows(/It may run on a node that does not reply\.\s+node-2 did not reply/)
    expect(await text()).not.toContain('Not running')
    await post('nodes/resume?node=2')
  })

  it('cuts a node from the store with its button, and shows that until it is healed', async () => {
    await open('cluster')
    await button('cut-store node-3').click()
    await shows(/Cut from the store until you heal it: node-3[^]*node-3\t.*cut from the store/)
    await button('heal node-3').click()
    await hides(/cut from the store/i)
  })
})
