// What the page of `npm start` shows during faults and after hasty clicks, on a phone. The tests share one cluster, and
// each leaves it to the next one as it is.
import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { type Command, startBuilt } from '../support/start-command.ts'

const SLOW = { timeout: 90_000 }
const PHONE = { width: 360, height: 640 }

describe.skipIf(!chromiumPath)("the demo's page", { timeout: 180_000 }, () => {
  let command: Command
  let browser: Browser
  let page: Page
  let [url, token] = ['', '']
  const posts: string[] = []
  const errors: Error[] = []

  beforeAll(async () => {
    command = startBuilt(['--page-port', '0', '--rate', '10'])
    browser = await launchChromium()
    ;[, url = '', token = ''] = await command.says(/sign in at (\S+)#token=(\w+)[^]*3\/3 nodes up/)
    page = await browser.newPage({ viewport: PHONE })
    page.setDefaultTimeout(SLOW.timeout)
    page.on('pageerror', (error) => errors.push(error))
    page.on('request', (request) => {
      if (request.method() === 'POST') posts.push(new URL(request.url()).pathname)
    })
    await page.goto(`${url}#token=${token}`)
  }, 180_000)
  afterEach(() => {
    posts.length = 0
    expect(errors).toEqual([])
  })
  afterAll(async () => {
    if (!command.process.killed) command.process.kill()
    await Promise.all([command.ended, browser.close()])
  })

  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const texts = (selector: string) =>
    expect.poll(async () => (await page.locator(selector).allInnerTexts()).join('\n'), SLOW)
  const admin = (method: string, path: string) =>
    fetch(`${url}v1/admin${path}`, { method, headers: { authorization: `Bearer ${token}` } })

  /** Presses a button that is at the screen's lower edge. */
  async function pressAtEdge(target: Locator): Promise<void> {
    await target.evaluate((element) => element.scrollIntoView({ block: 'end' }))
    await target.click()
  }

  async function expectOnScreen(output: Locator): Promise<void> {
    const { y, height } = (await output.boundingBox())!
    expect(y).toBeGreaterThanOrEqual(0)
    expect(y + height).toBeLessThanOrEqual(PHONE.height)
  }

  it('lists the categories in the campaign form, and refuses a blank name', async () => {
    await texts('#categories').toMatch(/^Categories of your pages: \w+, \w+/)
    await page.locator('#create').getByLabel('Name').fill('  ')
    await page.locator('#create').getByLabel('Landing page').fill(url)
    await button('Create campaign').click()

    expect(await page.locator('#create input:invalid').getAttribute('name')).toBe('name')
    expect(posts).toEqual([])
  })

  it('ignores the second click of a double click, even after the first one has finished', async () => {
    const row = page.locator('#managed li').first()
    await row.getByRole('button', { name: 'Pause' }).click()
    const resume = row.getByRole('button', { name: 'Resume' })
    await row.getByText('Paused on a majority').waitFor()
    await resume.dispatchEvent('click', { detail: 2 })
    expect(await row.locator('output').first().textContent()).toContain('Paused on a majority')

    await resume.dblclick()
    await row.getByText('Resumed').waitFor()
    expect(posts.map((path) => path.split('/').at(-1))).toEqual(['pause', 'resume'])
  })

  it('drops a deleted campaign from the cards and the tour, and refuses a step that names it', async () => {
    await texts('#nodes .campaigns').toContain('coffee-club')
    await texts('#tour .does').toContain('coffee-club')
    await admin('DELETE', '/campaigns/coffee-club')

    await texts('#nodes .campaigns, #tour .does').not.toContain('coffee-club')
    const stale = await fetch(`${url}tour/1?campaign=coffee-club`, { method: 'POST' })
    expect(await stale.text()).toContain('has just changed')
  })

  it('starts a step once on a double click, and pauses the campaign that it names', async () => {
    const step = page.locator('#tour li').first()
    await step.getByRole('button').dblclick()
    await step.locator('.passed, .failed').waitFor()
    const [, named] = /pauses (\S+)\./.exec(await step.locator('.does').innerText()) ?? []

    expect(await step.locator('.saw').innerText()).toContain(`Entries of ${named}: 0 on node-1`)
    expect(posts).toEqual(['/tour/1'])
    await texts('#replicas').toContain('replica lag unknown')
  })

  it("shows on the screen why a step cannot start during the user's own fault", async () => {
    await pressAtEdge(button('Kill node-2'))
    await page.getByText('Killed at').waitFor()
    await expectOnScreen(page.getByText('Killed at'))

    const refusal = page.locator('#tour output', { hasText: 'node-2 is down; restart it first' })
    // Step 2 starts by itself after 20 s. A press at that moment is ignored, or refused for another reason.
    await expect
      .poll(
        async () => {
          if (await refusal.isVisible()) return true
          await pressAtEdge(page.locator('#tour button[aria-disabled=false]'))
          return false
        },
        { ...SLOW, interval: 1_000 },
      )
      .toBe(true)
    await expectOnScreen(refusal)
  })

  it('removes an old failure at the next action, and shows no old figure in an outage', async () => {
    await button('Kill node-1').click()
    expect(await page.locator('#tour output').allTextContents()).toEqual(['', '', '', ''])
    await button('Kill node-3').click()

    await texts('#served').toBe('0.0 %')
    await texts('#replicas').toContain('replica lag unknown')
    await texts('.activity').toContain('spent today: unknown')
    await texts('#problem').toContain('Not up to date')
    await page.locator('#managed .money').first().waitFor({ state: 'hidden' })
    await page.locator('#totals dd').first().waitFor({ state: 'hidden' })
    await page.locator('#managed li').last().scrollIntoViewIfNeeded()
    await expectOnScreen(page.locator('#problem'))
  })

  it('forgets the token at a sign-out', async () => {
    await Promise.all([page.waitForEvent('load'), button('Sign out').click()])
    await button('Sign in to manage campaigns').waitFor()

    expect(await page.evaluate('sessionStorage.token')).toBe('')
    expect(await page.locator('#managed li').count()).toBe(0)
  })

  it('hides its figures once the demo has ended', async () => {
    command.process.kill()
    await page.getByText('so its figures are unknown').waitFor()

    expect(await page.locator('#served').isVisible()).toBe(false)
  })
})
