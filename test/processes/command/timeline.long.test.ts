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

const ACTORS = `
import { defineApp, entity } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { DistributedData, ORSetKey, writeMajority } from 'troupe/replicator'
import { ClusterSharding, EntityType } from 'troupe/sharding'

const Seen = ORSetKey.create('seen')
const relay = EntityType.create('relay', ({ id }) =>
  Behaviors.receive(async (message, { system }) => {
    if (message.text === 'bad') throw new Error('no route')
    await Promise.resolve()
    if (id !== '6') return (pass(system, Number(id) + 1, message.text), Behaviors.same)
    const consistency = writeMajority({ timeoutMs: 20_000 })
    await DistributedData.get(system).update(Seen, (seen) => seen.add(message.text), { consistency })
    return Behaviors.same
  }),
)
const pass = (system, id, text) =>
  ClusterSharding.get(system).entityRef(relay, String(id)).tell({ type: 'Pass', text })
let system
const door = entity('door', { state: 0, methods: { ring: (self, text) => void pass(system, 1, text) } })
export default defineApp({ name: 'post', entities: { door, relay }, setup: (node) => void (system = node.system) })
`

const ASKING = `
import { defineApp, refOf } from 'troupe'
import { Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'

const price = EntityType.create('price', () =>
  Behaviors.receive(({ replyTo }) => (replyTo.tell(250), Behaviors.same)),
)
const basket = EntityType.create('basket', () =>
  Behaviors.receive(async ({ type, replyTo }, context) => {
    if (type !== 'Total') return Behaviors.same
    const tea = refOf(context, price, 'tea')
    const cents = request(tea, { type: 'Quote' })
    tea.tell({ type: 'Quote', replyTo: context.messageAdapter(() => ({ type: 'Quoted' })) })
    replyTo.tell(await cents)
    return Behaviors.same
  }),
)
export default defineApp({ name: 'shop', entities: { basket, price } })
`

const WRITING = `
import { defineApp } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { DistributedData, ORSetKey, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'

const sweeper = EntityType.create('sweeper', () =>
  Behaviors.receive(async ({ timeouts, replyTo }, { system }) => {
    const write = (timeoutMs, i) =>
      DistributedData.get(system).update(ORSetKey.create('key-' + i), (set) => set.add('x'), {
        consistency: writeMajority({ timeoutMs }),
      })
    await Promise.allSettled(timeouts.map(write))
    replyTo.tell('done')
    return Behaviors.same
  }),
)
export default defineApp({ name: 'sweep', entities: { sweeper } })
`

function projectOf(app: string) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-timeline-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'app.ts'), app)
  return folder
}

describe.skipIf(chromiumPath === undefined)('the dashboard timeline of troupe dev', () => {
  it('traces one order through three entities, including the retry after a node is killed', async () => {
    const folder = projectOf(APP)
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
    expect(await page.getByRole('table').innerText()).not.toContain('broken')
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

  it('draws a flow of actor messages across nodes, including a majority write and its acknowledgments', async () => {
    await using dev = await troupeDev(projectOf(ACTORS))
    await using browser = await launchChromium()
    const page = await browser.newPage()
    const texts = (selector: string) =>
      expect.poll(() => page.locator(selector).allInnerTexts(), { timeout: 60_000 })
    await page.goto(`${dev.url}/_troupe/#timeline`)
    await page.getByRole('button', { name: 'Stop updates' }).waitFor()

    await dev.run('call', 'door', '1', 'ring', '"<img src=x>"')
    await page
      .getByRole('row')
      .filter({ hasText: 'WriteMajority' })
      .getByRole('link')
      .first()
      .click()
    const acknowledged = expect.stringMatching(/^acknowledged/)
    await texts('.flow .arrow').toEqual([
      'call ring',
      ...Array(6).fill('Pass'),
      'WriteMajority seen',
      acknowledged,
      acknowledged,
    ])
    await texts('.flow .host').toEqual(['', 'node-1', 'node-2', 'node-3'])
    await texts('.entries code').toContain("Pass { text: '<img src=x>' }")
    expect(await page.locator('img').count()).toBe(0)

    await dev.run('call', 'door', '1', 'ring', '"bad"')
    await page.getByLabel('Only failures').check()
    await texts('.entries tbody tr').toEqual([
      expect.stringMatching(/relay \/ 1[^]*from door\/1[^]*no route/),
    ])

    const byDefault = await (await fetch(`${dev.url}/_troupe/timeline`)).text()
    expect([byDefault.includes('door'), byDefault.includes('relay')]).toEqual([true, false])
  })

  it('folds many writes of a flow into a row that expands, and keeps unconfirmed writes out of it', async () => {
    await using dev = await troupeDev(projectOf(WRITING), '--nodes', '2')
    await using browser = await launchChromium()
    const page = await browser.newPage({ viewport: { width: 1280, height: 300 } })
    const rows = page.locator('.entries tbody tr')
    const rowCount = () => expect.poll(() => rows.count(), { timeout: 60_000 })
    await page.goto(`${dev.url}/_troupe/#timeline?type=sweeper&effects=true`)
    await page.getByRole('button', { name: 'Stop updates' }).waitFor()
    // The two writes with a timeout of 1 ms cannot be acknowledged in time over the slow link.
    await dev.run('node', 'slow', '2', '50')
    const timeouts = [...Array(15).fill(20_000), 1, 1, ...Array(15).fill(20_000)]
    await dev.run('ask', 'sweeper/1', JSON.stringify({ type: 'Sweep', timeouts }))
    await rowCount().toBe(33)

    await rows.filter({ hasText: 'key-3' }).first().getByRole('link').first().click()
    const unconfirmed = expect.stringMatching(/key-1[56][^]*The write is unconfirmed/)
    await expect
      .poll(() => rows.allInnerTexts(), { timeout: 60_000 })
      .toEqual([
        expect.stringMatching(
          /30 × WriteMajority[^]*30 acknowledged by node-\d[^]*up to [\d.]+ ms/,
        ),
        unconfirmed,
        unconfirmed,
        expect.stringContaining('Sweep'),
      ])
    expect(await rows.first().getAttribute('aria-current')).toBe('true')

    const clickArrow = () => page.locator('.arrow', { hasText: '30 × WriteMajority' }).click()
    const topOf = async (text: string) =>
      Math.abs((await rows.filter({ hasText: text }).boundingBox())?.y ?? Infinity)
    await clickArrow()
    expect(await topOf('30 × WriteMajority')).toBeLessThan(100)
    await page.getByRole('button', { name: 'Expand' }).press('Enter')
    await rowCount().toBe(34)
    await clickArrow()
    expect(await topOf('key-0')).toBeLessThan(100)
    await page.getByRole('button', { name: 'Collapse' }).click()
    await rowCount().toBe(4)
  })

  it('shows a reply that is a plain number with the label "(reply)" and its value', async () => {
    await using dev = await troupeDev(projectOf(ASKING), '--nodes', '1')
    await using browser = await launchChromium()
    const page = await browser.newPage()
    const texts = (selector: string) =>
      expect.poll(() => page.locator(selector).allInnerTexts(), { timeout: 60_000 })
    await dev.run('ask', 'basket/1', '{"type":"Total"}')
    await page.goto(`${dev.url}/_troupe/`)
    await texts('td code').toEqual(
      expect.arrayContaining(['basket.Total', 'price.Quote', 'basket (reply)']),
    )
    await page.getByRole('link', { name: 'basket (reply)' }).click()
    await texts('.entries code').toEqual(['(reply) 250', '(reply) 250'])
  })
})
