import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { troupeDev } from '../support/troupe-command.ts'

const APP = `
import { existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { defineApp, entity } from 'troupe'

const mailer = entity('mailer', {
  state: { sent: [] },
  methods: { mail: (self, text) => void self.state.sent.push(text) },
})
const stock = entity('stock', {
  state: { left: 5 },
  methods: {
    async reserve(self, note) {
      while (!existsSync('go')) await setTimeout(20)
      self.state.left--
      self.send(mailer, 'ada').mail(note)
    },
    broken: (self) => self.state.missing.length,
  },
})
const order = entity('order', {
  state: { status: 'new' },
  methods: {
    place(self, note) {
      self.state.status = 'open'
      self.send(stock, 'tea').reserve(note)
    },
  },
})
export default defineApp({ name: 'shop', entities: { order, stock, mailer } })
`

describe.skipIf(chromiumPath === undefined)('the timeline of troupe dev', () => {
  it('follows one order through three entities and a failover', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-timeline-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, 'app.ts'), APP)
    await using dev = await troupeDev(folder)
    await using browser = await launchChromium()
    const page = await browser.newPage()
    const problems: string[] = []
    page.on('pageerror', ({ message }) => problems.push(message))
    const text = () => page.locator('main').innerText()
    const shows = (expected: string | RegExp) =>
      expect.poll(text, { timeout: 60_000 }).toMatch(expected)
    const call = (path: string, args: unknown[]) =>
      fetch(`${dev.url}/_troupe/entities/${path}`, { method: 'POST', body: JSON.stringify(args) })

    const html = '<img src=x onerror=alert(1)>'
    await call('stock/coffee/broken', [])
    await call('order/1/place', [html])
    await page.goto(`${dev.url}/_troupe/`)
    await page.getByRole('link', { name: 'Timeline' }).click()
    await shows(/reserve\(.*\s+Running[^]*broken\(\)\s+Failed: TypeError/)
    const node = /Running[^]*?(node-\d)/.exec(await text())?.[1] as string
    await dev.run('node', 'kill', node)
    writeFileSync(join(folder, 'go'), '')

    await page.getByRole('link', { name: 'order / 1' }).click()
    await shows(
      new RegExp(
        [
          'order / 1, and what it caused',
          `mailer / ada[^]*state.sent\\[0\\]: '<img`,
          'reserve.* attempt 2[^]*state.left: 5 → 4\\s+send mail to mailer/ada',
          `${node} was killed`,
          `Interrupted: node ${node} stopped`,
          `place.*[^]*state.status: 'new' → 'open'`,
        ].join('[^]*'),
      ),
    )
    expect(await text()).not.toContain('broken')
    expect(await page.locator('img').count()).toBe(0)

    await page
      .getByRole('row')
      .filter({ hasText: 'mailer / ada' })
      .getByRole('link')
      .first()
      .click()
    await shows(/The flow of #\d+[^]*mailer \/ ada[^]*order \/ 1/)
    expect(problems).toEqual([])
  })
})
