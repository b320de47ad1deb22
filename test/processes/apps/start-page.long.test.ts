import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { type Command, descendantsOf, gone, startBuilt } from '../support/start-command.ts'

let command: Command
let url = ''
let token = ''
beforeAll(async () => {
  command = startBuilt(['--page-port', '0', '--rate', '20'])
  ;[, url = '', token = ''] = await command.says(/sign in at (\S+)#token=(\w+)[^]*3\/3 nodes up/)
}, 120_000)
afterAll(() => void command.process.kill())

it.skipIf(!chromiumPath)(
  'the demo page links to an auction diagram that shows bid responses and replicated writes',
  async () => {
    await using browser = await launchChromium()
    const page = await browser.newPage()
    await page.goto(url)
    await page.getByRole('link', { name: 'Watch an auction' }).click()
    const diagram = await page.getByRole('figure').textContent()

    expect(diagram).toContain('CampaignBidResponse')
    expect(diagram).toContain('WriteLocal')
    await page.goBack()
    expect(page.url()).toBe(url)
  },
)

it("the demo page's /events endpoint streams summaries with a growing request count", async () => {
  const response = await fetch(`${url}events`)
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
  let text = ''
  while (reader !== undefined && text.split('event: summary\n').length < 4)
    text += (await reader.read()).value ?? ''
  await reader?.cancel()
  const events = [...text.matchAll(/^data: (.*)$/gm)].map(
    ([, json]) => JSON.parse(json ?? '') as { summary: { requests: number; nodesUp: number } },
  )

  expect(response.headers.get('content-type')).toBe('text/event-stream')
  expect(events.at(-1)?.summary.nodesUp).toBe(3)
  expect(events.at(-1)?.summary.requests).toBeGreaterThan(events[0]?.summary.requests ?? Infinity)
})

it("the demo page's server proxies ad requests and impression beacons, and serves each ad's image and landing page", async () => {
  let answer: {
    status: number
    ads: ({ impUrl: string; clickUrl: string; assetUrl: string } | null)[]
  }
  do answer = (await (await fetch(`${url}ad`)).json()) as typeof answer
  while (answer.status !== 200)
  const ad = answer.ads.find(Boolean)
  const beacon = await fetch(`${url}beacon?path=${encodeURIComponent(ad?.impUrl ?? '')}`)
  const image = await fetch(new URL(ad?.assetUrl ?? '', url))
  const landing = await fetch(new URL(ad?.clickUrl ?? '', url))

  expect(beacon.status).toBe(204)
  expect(image.headers.get('content-type')).toBe('image/svg+xml')
  expect(await image.text()).toContain('>127.0.0.1</text>')
  expect(landing.url).toContain(`${url}landing/`)
  expect(await landing.text()).toContain('made up this campaign')
})

it.each([
  ['a beacon URL with a path that is not a beacon', 'beacon?path=%2Fmembers', 400],
  ['a beacon URL with a line break', 'beacon?path=%2Fv1%2Fimp%3F%0D%0AHost%3A', 400],
  ['an unknown file', '..%2fpackage.json', 404],
  ['an unknown creative', 'creatives/x.svg', 404],
])("the demo page's server rejects a request for %s", async (_, path, status) => {
  expect((await fetch(`${url}${path}`)).status).toBe(status)
})

it("the demo page's server rejects a cross-origin request to kill a node with status 403", async () => {
  const headers = { origin: 'https://other.example' }
  const response = await fetch(`${url}_troupe/nodes/kill?node=node-1`, { method: 'POST', headers })

  expect(response.status).toBe(403)
})

it("the demo page's server rejects a foreign Host header with status 403", async () => {
  const status = await new Promise<number | undefined>((resolve, reject) => {
    request(url, { headers: { host: 'attacker.example' } }, (response) => {
      response.resume()
      resolve(response.statusCode)
    })
      .on('error', reject)
      .end()
  })

  expect(status).toBe(403)
})

it.skipIf(!chromiumPath)(
  'the demo page lets a user create, edit, pause and remove a campaign on a phone-sized screen',
  async () => {
    let tag = ''
    const publisher = createServer(({ url: path }, response) =>
      response
        .setHeader('content-type', 'text/html')
        .end(`<h1>News</h1>${path === '/' ? tag : ''}`),
    )
    await once(publisher.listen(0, '127.0.0.1'), 'listening')
    const origin = `http://127.0.0.1:${(publisher.address() as AddressInfo).port}`
    const browser = await launchChromium()
    onTestFinished(async () => {
      await browser.close()
      publisher.close()
    })
    const page = await browser.newPage({ viewport: { width: 360, height: 740 } })
    const errors: Error[] = []
    page
      .on('pageerror', (error) => errors.push(error))
      .on('dialog', (dialog) => void dialog.accept())
    const press = (name: string) => page.getByRole('button', { name, exact: true }).first().click()
    const name = '<b>Tea</b> & "cake"'

    await page.goto(url)
    await press('Sign in to manage campaigns')
    await page.getByLabel('Admin token').fill('tö€')
    await page.keyboard.press('Enter')
    await page.getByText('a character that no token can have').waitFor()
    await page.getByLabel('Admin token').fill('wrong')
    await page.keyboard.press('Enter')
    await page.locator('#sign-in').getByText('missing or wrong').waitFor()
    await page.getByLabel('Admin token').fill(token)
    await page.getByRole('button', { name: 'Sign in', exact: true }).click()
    await page.getByLabel('Site id').fill('mine')
    const afterLateRefusal = `import('./api.js').then(async ({ request }) => {
      const { token } = sessionStorage
      sessionStorage.token = 'earlier'
      const refused = request('GET', '/nodes').catch(() => {})
      sessionStorage.token = token
      await refused
      return sessionStorage.token
    })`
    expect(await page.evaluate(afterLateRefusal)).toBe(token)
    await page.getByLabel('Slot id').fill('box')
    await page.getByLabel('Width').fill('336')
    await page.getByLabel('Height').fill('280')
    await press('Add slot')
    await page.getByText('Added box to the new site mine').waitFor()
    const form = page.locator('#create')
    await form.getByLabel('Name').fill(name)
    await form.getByLabel('Landing page').fill(`${origin}/landing`)
    await form.getByLabel('Size').selectOption('336x280')
    await press('Create campaign')
    const row = page.locator('#managed li', { hasText: name })
    const copies = () =>
      expect.poll(() => row.locator('.badge').allTextContents(), { timeout: 30_000 })
    await copies().toEqual(['node-1: 1', 'node-2: 1', 'node-3: 1'])

    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await press('Copy tag')
    await page.getByText('Copied.').waitFor()
    tag = await page.evaluate('navigator.clipboard.readText()')
    expect(tag).toContain('data-slot="box"')
    const reader = await browser.newPage()
    const beacon = reader.waitForResponse(/v1\/imp/)
    await reader.goto(origin)
    expect((await beacon).status()).toBe(204)
    const [landing] = await Promise.all([
      reader.waitForEvent('popup'),
      reader.click('.troupe-ad img'),
    ])
    await landing.waitForURL(`${origin}/landing`)
    await row.getByText('Creatives', { exact: true }).click()
    await expect
      .poll(() => row.locator('td').allTextContents(), { timeout: 30_000 })
      .toEqual([expect.any(String), '1', '1', expect.stringContaining('66.67%')])
    await row.getByText('Today: 1 impression, 1 click').waitFor()

    // Polls leave the typed values and the focus alone.
    await row.getByText('Edit bid and budget').click()
    await row.getByLabel('Bid').fill('0.25')
    await press('Save')
    await row.getByText(/Not serving.*Bid at least \$0.5/).waitFor()
    await row.getByLabel('Bid').fill('7.25')
    await row.getByLabel('Daily budget').fill('0.001')
    for (let i = 0; i < 2; i++) await page.waitForResponse('**/admin/spend')
    await page.keyboard.press('Enter')
    await row.getByText('$0.001 cannot pay for one impression').waitFor()
    await row.getByLabel('Daily budget').fill('0')
    await press('Save')
    await row.getByText('$0 cannot pay for one impression. To stop spending, pause').waitFor()
    await row.getByLabel('Daily budget').fill('250.5')
    await press('Save')
    await row.getByText('bid $7.25 per 1,000').waitFor()
    await row.getByText('budget $250.50').waitFor()
    await row.getByText('Not serving').waitFor({ state: 'hidden' })
    await press('Add creative')
    await row.getByRole('link').nth(1).waitFor()
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)

    await press('Pause')
    await row.getByText('Paused on a majority').waitFor()
    const takedown = await row
      .getByRole('link', { name: 'Watch this takedown' })
      .getAttribute('href')
    const diagram = await browser.newPage()
    await diagram.goto(new URL(takedown ?? '', url).href)
    expect(await diagram.getByRole('figure').textContent()).toMatch(
      /Pause.*WriteMajority takedowns.*acknowledged.*RemoveCampaign/,
    )
    await diagram.close()
    await row.getByText('Paused', { exact: true }).waitFor()
    await copies().toEqual(['node-1: none', 'node-2: none', 'node-3: none'])
    await reader.reload()
    expect(await reader.getAttribute('[data-empty]', 'data-empty')).toBe('noCandidates')
    tag = tag.replace('"box"', '"bxo"')
    await Promise.all([
      reader.waitForEvent('console', (message) => message.text().includes('has no slot "bxo"')),
      reader.reload(),
    ])

    await press('Remove')
    await row.getByText('Removed on a majority').waitFor()
    await page.getByRole('row', { name: `${name} (removed)` }).waitFor()
    await page.locator('#chart canvas').waitFor()
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download CSV')])
    expect(await readFile(await download.path(), 'utf8')).toMatch(/cake""",[^,]+,mine,1,1,[1-9]/)
    await page.locator('#range [name=from]').fill('1999-01-01')
    await page.getByText('enter two days from 2000 to 2099').waitFor()
    expect(errors).toEqual([])
  },
)

it.skipIf(!chromiumPath)(
  "the demo page's Kill, Isolate, Restart and Heal buttons change a node's displayed state to down, isolated or up",
  async () => {
    await using browser = await launchChromium()
    const page = await browser.newPage()
    await page.goto(url)
    const state = page.locator('#nodes li:nth-child(3) .phase')
    // The node is healed while it cannot join, so that the test does not race with its eviction.
    for (const [faults, shown] of [
      [['Kill'], 'down phase bad'],
      [['Isolate', 'Restart'], 'isolated phase bad'],
      [['Heal'], 'up phase good'],
    ] as const) {
      for (const fault of faults) {
        await page.getByRole('button', { name: `${fault} node-3` }).click()
        await page.locator('#nodes output.good').waitFor({ timeout: 90_000 })
      }
      await expect
        .poll(async () => `${await state.textContent()} ${await state.getAttribute('class')}`, {
          timeout: 90_000,
        })
        .toBe(shown)
    }
  },
)

it('the demo stops its nodes gracefully and exits with code 0 on SIGINT', async () => {
  const nodes = descendantsOf(command.process.pid ?? 0)
  command.process.kill('SIGINT')
  const { code, stdout } = await command.ended
  expect(code).toBe(0)
  expect(stdout).toMatch(/node-3 {2}up [^]*All nodes have left the cluster.\n$/)
  expect(stdout).not.toContain('\u001b')
  await gone(nodes, 10_000)
})
