import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { QUESTIONS } from './site-questions.ts'
import { program } from '../support/troupe-command.ts'

const dist = join(root, 'scripts/site/dist')

describe.skipIf(chromiumPath === undefined)('the site of npm run docs', () => {
  let server: ReturnType<typeof program>
  let browser: Browser
  let page: Page
  let url: string
  const errors: string[] = []

  beforeAll(async () => {
    // The script installs packages, for which it needs the host's certificates.
    const { NODE_EXTRA_CA_CERTS } = process.env
    server = program(root, [process.execPath, 'scripts/docs.mjs', '--serve', '0'], {
      NODE_EXTRA_CA_CERTS,
    })
    url = /http:[^ ]+(?=\/\.)/.exec(await server.line('The site is at', 580_000))![0]
    browser = await launchChromium()
    page = await browser.newPage()
    page.on('pageerror', (error) => errors.push(error.message))
    page.on('response', (response) => response.status() >= 400 && errors.push(response.url()))
  }, 600_000)
  afterAll(async () => {
    await browser?.close()
    await server.stop()
    expect(errors).toEqual([])
  })

  async function search(text: string) {
    await page.goto(url)
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill(text)
    await page.locator('a.result').first().waitFor()
    return page.locator('a.result').evaluateAll((all) => all.map((a) => a.getAttribute('href')!))
  }

  it('has no link to a missing page, picture or heading', () => {
    const texts = new Map(
      readdirSync(dist, { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith('.html'))
        .map((file) => [`/${file}`, readFileSync(join(dist, file), 'utf8')]),
    )
    const isDead = (from: string, link: string) => {
      const [path = '', anchor = ''] = decodeURI(link).split('#')
      const file =
        path === '' ? from : posix.resolve(posix.dirname(from), path.replace(/\/$/, '/index.html'))
      if (!texts.has(file)) return !existsSync(join(dist, file))
      return anchor !== '' && !texts.get(file)!.includes(` id="${anchor}"`)
    }
    const links = [...texts].flatMap(([from, html]) =>
      Array.from(
        html.matchAll(/<(?:a|img)\b[^>]* (?:href|src)="(?![a-z]+:)([^"]*)"/g),
        ([, link]) => [from, link!] as const,
      ),
    )

    expect(links.length).toBeGreaterThan(10_000)
    expect(links.filter(([from, link]) => isDead(from, link)).slice(0, 20)).toEqual([])
  })

  it('lists each page of docs/README.md in the sidebar', async () => {
    await page.goto(url)
    const rows = readFileSync(join(root, 'docs/README.md'), 'utf8').match(/^\| \[/gm)!
    expect(await page.locator('.VPSidebar a').count()).toBe(rows.length)
  })

  it.each(['majority', 'partition', 'passivation', 'reminder', 'mailbox', 'handoff', 'gossip'])(
    'ranks the manual above the internals in a search for %s',
    async (word) => {
      const first = (await search(word)).slice(0, 3)
      expect(first).toHaveLength(3)
      expect(first.filter((link) => !/^\/(docs\/(?!internals)|api-names|#)/.test(link))).toEqual([])
    },
  )

  it("puts a right page first for at least 17 of a newcomer's 20 questions", async () => {
    const missed: string[] = []
    for (const [question, ...pages] of QUESTIONS) {
      const [first] = await search(question)
      if (!pages.some((name) => first!.startsWith(`/docs/${name}.html`)))
        missed.push(`${question}: ${first}`)
    }
    expect(QUESTIONS.length - missed.length, missed.join('\n')).toBeGreaterThanOrEqual(17)
  }, 240_000)

  it.each([390, 1280, 1920])('hides no code in a window of %i pixels', async (width) => {
    await page.setViewportSize({ width, height: 800 })
    await page.goto(`${url}/docs/one-page.html`)
    const hidden = await page
      .locator('.vp-doc pre')
      .evaluateAll((all) => all.map((pre) => pre.scrollWidth - pre.clientWidth))
    await page.setViewportSize({ width: 1280, height: 720 })

    expect(new Set(hidden)).toEqual(new Set([0]))
  })

  it('finds an exported name, and leads to its API page and back', async () => {
    expect(await search('writeMajorityPlus')).toContain('/api-names.html#writemajorityplus')
    await page.goto(`${url}/api-names.html`)
    await page
      .getByRole('link', { name: /^writeMajorityPlus in / })
      .first()
      .click()
    await page.getByRole('heading', { name: 'Function writeMajorityPlus' }).waitFor()
    await page.getByRole('link', { name: 'Manual', exact: true }).first().click()
    await page.getByRole('heading', { name: /^Manual/ }).waitFor()
  })

  it.each(['why', 'internals/architecture'])('draws the three diagrams of %s', async (name) => {
    await page.goto(`${url}/docs/${name}.html`)
    await expect.poll(() => page.locator('.diagram svg').count(), { timeout: 30_000 }).toBe(3)
  })
})
