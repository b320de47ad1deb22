import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { IS_SHORT_RUN } from '../../simulation/seeds.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

const appWith = (entities: string) => `
import { actor, defineApp, entity } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'

const memo = (text) =>
  Behaviors.receive((message) => {
    if (message.type === 'Set') return memo(message.text)
    if (message.type !== 'Get') throw new Error('no such message')
    message.replyTo.tell(text)
    return Behaviors.same
  })
const note = EntityType.create('note', () => memo(''))
const door = entity('door', { state: 0, methods: { ring: (self) => ++self.state } })
export default defineApp({
  name: 'notes',
  entities: { ${entities} },
  actors: [actor('board', () => memo('welcome'))],
})
`

function projectOf(app: string) {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'app.ts'), app)
  return folder
}

describe.skipIf(chromiumPath === undefined)('the dashboard', () => {
  const problems: string[] = []
  let folder: string
  let dev: Awaited<ReturnType<typeof troupeDev>>
  let browser: Browser
  let page: Page
  const shows = (text: string | RegExp) =>
    expect.poll(() => page.locator('main').innerText(), { timeout: 60_000 }).toMatch(text)
  const button = (name: string) => page.getByRole('button', { name, exact: true })

  beforeAll(async () => {
    folder = sampleFolder()
    dev = await troupeDev(folder)
    browser = await launchChromium()
    page = await browser.newPage()
    page.on('pageerror', ({ message }) => problems.push(message))
    page.on('console', (line) => /Content Security/.test(line.text()) && problems.push(line.text()))
    await page.goto(`${dev.url}/_troupe`)
  })
  afterEach(() => expect(problems).toEqual([]))
  afterAll(async () => {
    await browser.close()
    await dev.stop()
    rmSync(folder, { recursive: true })
  })

  it("lets the user open and call an entity with the keyboard alone, and escapes HTML in the entity's ID and state", async () => {
    const html = '<img src=x onerror=alert(1)>'
    await dev.client.counter(html).note(`</pre>${html}`)
    for (const name of ['Entities', html]) {
      const target = page.getByText(name, { exact: true }).first()
      await target.waitFor()
      while ((await target.and(page.locator(':focus')).count()) === 0)
        await page.keyboard.press('Tab')
      await page.keyboard.press('Enter')
    }
    await shows(`</pre>${html}`)
    await expect.poll(() => page.locator(':focus').getAttribute('aria-label')).toBe('State')
    await page.keyboard.press('Tab')
    await page.keyboard.press('Tab')
    await page.keyboard.type('[42]\n')
    await shows(/"count": 42[^]*Reminders \(1\)[^]*forget[^]*Result: 42/)
    expect(await page.locator('img').count()).toBe(0)
  })

  it("shows each node's replica of a replicated key, and the reason for a dead letter", async () => {
    await dev.client.counter('a').view()
    await fetch(`${dev.url}/drop`)
    await page.getByRole('link', { name: 'Replicated data' }).click()
    await button('views').click()
    await shows(/(node-\d\s+.*7.*\s*){3}/)
    await page.getByRole('link', { name: 'Dead letters' }).click()
    await shows(/MailboxFull.*overloaded.*Lost to/)
  })

  it('refreshes a key less often if the nodes need long to report it, and says so', async () => {
    await dev.client.counter('a').view()
    const isKeyReport = ({ pathname }: URL) => pathname.endsWith('/data')
    await page.route(isKeyReport, async (route) => {
      await new Promise((resolve) => setTimeout(resolve, 600))
      await route.continue()
    })
    await page.getByRole('link', { name: 'Replicated data' }).click()
    await button('views').click()
    await shows(/refreshes every 30 s/)
    await page.unroute(isKeyReport)
  })

  it('paginates a list of thousands of entities, and keeps the rendered page small', async () => {
    const count = IS_SHORT_RUN ? 11_000 : 100_000
    expect((await fetch(`${dev.url}/fill/${count}`)).status).toBe(200)
    await page.getByRole('link', { name: 'Entities' }).click()
    await shows('n10000')
    await button('Next').click()
    await shows(/Page 2[^]*n1001/)
    expect(await page.locator('main *').count()).toBeLessThan(200)
    await page.getByRole('link', { name: 'Cluster' }).click()
    await shows(new RegExp(`counter\\.add.*ms\\s+${count / 1_000},001\\s+0`))
    expect(await page.locator('.shard').count()).toBeGreaterThan(80)
  })

  it('kills and adds nodes with its buttons, and shows that the new node receives shards', async () => {
    await button('kill node-1').click()
    await shows('node-1 (down)')
    expect(await page.locator('.link.broken').count()).toBe(2)
    await button('Add node').click()
    await shows(/node-4\tup.*?\t[1-9]/)
  })

  it('under troupe start, offers neither fault injection buttons nor a timeline', async () => {
    await using node = await troupeStart(folder, {
      TROUPE_STORE: 'production',
      TROUPE_ADVERTISED_HOST: '127.0.0.1',
      TROUPE_TOKEN: 'the-token-of-the-tests',
    })
    await page.goto(`${node.url}/_troupe/`)
    await page.getByLabel('Token').fill('the-token-of-the-tests')
    await page.keyboard.press('Enter')
    await page.getByText(/^\d+ idle$/).click()
    await shows(/up, leader[^]*counter\.add/)
    expect(await page.getByRole('button').count()).toBe(0)
    expect(await page.getByRole('link', { name: 'Timeline' }).count()).toBe(0)
    const headers = { authorization: 'Bearer the-token-of-the-tests' }
    expect((await fetch(`${node.url}/_troupe/timeline`, { headers })).status).toBe(404)
  })

  it('lists sharded actors beside stored entities, and sends a message to an actor from both pages', async () => {
    await using notes = await troupeDev(projectOf(appWith('note, door')), '--nodes', '1')
    const html = '<img src=x onerror=alert(1)>'
    const id = `a/b &${html}`
    const send = async (verb: string, message: string) => {
      await page.getByLabel('Message (JSON)').fill(message)
      await button(verb).click()
    }
    await page.setViewportSize({ width: 360, height: 700 })
    onTestFinished(() => page.setViewportSize({ width: 1280, height: 720 }))
    await page.goto(`${notes.url}/_troupe/#entities`)
    const type = page.getByLabel('Type')
    expect(await type.inputValue()).toBe('door')
    expect(await type.locator('option').allInnerTexts()).toEqual(['note', 'door (stored)'])

    await type.selectOption({ value: 'note' })
    await page.getByLabel('Id', { exact: true }).fill(id)
    await page.keyboard.press('Enter')
    await shows('Not running.')
    await page.keyboard.press('Tab')
    await page.keyboard.type('{"type":"Get"}\n')
    await shows(`Reply from note/${id}: ""`)
    await shows(/Running ids: 1[^]*node-1\s+idle/)
    await send('Tell', JSON.stringify({ type: 'Set', text: html }))
    await shows(`Sent to note/${id}.`)
    await send('Tell', '{type: Get}')
    await shows('the message is not valid JSON')
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)

    await page.getByRole('link', { name: 'Actors' }).click()
    await button('note').click()
    await button(id).click()
    await send('Ask', '{"type":"Get"}')
    await shows(`Reply from note/${id}: "${html}"`)
    expect(await page.locator('img').count()).toBe(0)
    await button('board').click()
    await send('Ask', '{"type":"Get"}')
    await shows('Reply from board: "welcome"')
    await send('Ask', '{"type":"Other"}')
    await shows('no such message')
  })

  it('under troupe start, lists the types of an app with only sharded actors, and explains why it has no message form', async () => {
    await using node = await troupeStart(projectOf(appWith('note')), {
      TROUPE_STORE: 'production',
      TROUPE_ADVERTISED_HOST: '127.0.0.1',
      TROUPE_TOKEN: 'the-token-of-the-tests',
    })
    await page.goto(`${node.url}/_troupe/#entities`)
    await page.getByLabel('Token').fill('the-token-of-the-tests')
    await page.keyboard.press('Enter')
    await page.getByLabel('Id', { exact: true }).fill('7')
    await page.keyboard.press('Enter')
    await shows(/note \/ 7[^]*Not running[^]*only under troupe dev/)
    expect(await page.getByLabel('Message (JSON)').count()).toBe(0)
  })
})
