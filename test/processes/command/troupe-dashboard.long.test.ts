import { rmSync } from 'node:fs'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { IS_SHORT_RUN } from '../../simulation/seeds.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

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
      TROUPE_TOKEN: 'right',
    })
    await page.goto(`${node.url}/_troupe/`)
    await page.getByLabel('Token').fill('right')
    await page.keyboard.press('Enter')
    await page.getByText(/^\d+ idle$/).click()
    await shows(/up, leader[^]*counter\.add/)
    expect(await page.getByRole('button').count()).toBe(0)
    expect(await page.getByRole('link', { name: 'Timeline' }).count()).toBe(0)
    const headers = { authorization: 'Bearer right' }
    expect((await fetch(`${node.url}/_troupe/timeline`, { headers })).status).toBe(404)
  })
})
