import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { chromiumPath, launchChromium } from './chromium.ts'
import { type Command, descendantsOf, gone, startBuilt } from './start-command.ts'

let command: Command
let url = ''
let token = ''
beforeAll(async () => {
  command = startBuilt(['--page-port', '0', '--rate', '20'])
  ;[, url = '', token = ''] = await command.says(/sign in at (\S+)#token=(\w+)[^]*3\/3 nodes up/)
}, 120_000)
afterAll(() => void command.process.kill())

it('hears the figures as they change', async () => {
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

it('shows what a node serves, and hands its beacons on', async () => {
  let answer: { status: number; ads: ({ impUrl: string; assetUrl: string } | null)[] }
  do answer = (await (await fetch(`${url}ad`)).json()) as typeof answer
  while (answer.status !== 200)
  const ad = answer.ads.find(Boolean)
  const beacon = await fetch(`${url}beacon?path=${encodeURIComponent(ad?.impUrl ?? '')}`)
  const image = await fetch(new URL(ad?.assetUrl ?? '', url))

  expect(beacon.status).toBe(204)
  expect(image.headers.get('content-type')).toBe('image/svg+xml')
  expect(await image.text()).toContain('.example')
})

it.each([
  ['a path that is no beacon', 'beacon?path=%2Fmembers', 400],
  ['a beacon with a line end', 'beacon?path=%2Fv1%2Fimp%3F%0D%0AHost%3A', 400],
  ['an unknown file', '..%2fpackage.json', 404],
  ['an unknown creative', 'creatives/x.svg', 404],
])('refuses %s', async (_, path, status) => {
  expect((await fetch(`${url}${path}`)).status).toBe(status)
})

it('refuses a foreign Host header', async () => {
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
  'on a phone: creates a campaign, shows its ad on another origin, counts a click, pauses it',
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
    await fetch(`${url}v1/admin/sites`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify({ siteId: 'mine', slots: [{ slotId: 'box', width: 336, height: 280 }] }),
    })
    const page = await browser.newPage({ viewport: { width: 360, height: 740 } })
    const errors: Error[] = []
    page
      .on('pageerror', (error) => errors.push(error))
      .on('dialog', (dialog) => void dialog.accept())
    const press = (name: string) => page.getByRole('button', { name }).first().click()
    const name = '<b>Tea</b> & "cake"'

    await page.goto(url)
    await page.getByLabel('Admin token').fill('wrong')
    await press('Sign in')
    await page.locator('#sign-in').getByText('missing or wrong').waitFor()
    await page.getByLabel('Admin token').fill(token)
    await press('Sign in')
    await page.getByLabel('Name').fill(name)
    await page.getByLabel('Landing page').fill(`${origin}/landing`)
    await page.selectOption('[name=size]', '336x280')
    await press('Create campaign')
    const row = page.locator('#managed li', { hasText: name })
    const copies = () =>
      expect.poll(() => row.locator('.badge').allTextContents(), { timeout: 30_000 })
    await copies().toEqual(['node-1: 1', 'node-2: 1', 'node-3: 1'])

    await page.selectOption('[name=site]', 'mine')
    tag = await page.innerText('#tag')
    const reader = await browser.newPage()
    const beacon = reader.waitForResponse(/v1\/imp/)
    await reader.goto(origin)
    expect((await beacon).status()).toBe(204)
    const [landing] = await Promise.all([
      reader.waitForEvent('popup'),
      reader.click('.troupe-ad img'),
    ])
    await landing.waitForURL(`${origin}/landing`)
    await row.locator('summary').click()
    await expect
      .poll(() => row.locator('td').allTextContents(), { timeout: 30_000 })
      .toEqual([expect.any(String), '1', '1', expect.stringContaining('66.67%')])
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)

    await press('Pause')
    await row.getByText('Paused on a majority').waitFor()
    await copies().toEqual(['node-1: none', 'node-2: none', 'node-3: none'])
    await reader.reload()
    expect(await reader.getAttribute('[data-empty]', 'data-empty')).toBe('noCandidates')
    await press('Remove')
    await row.getByText('Removed on a majority').waitFor()
    expect(errors).toEqual([])
  },
)

it('stops gracefully on SIGINT, with plain output where there is no terminal', async () => {
  const nodes = descendantsOf(command.process.pid ?? 0)
  command.process.kill('SIGINT')
  const { code, stdout } = await command.ended
  expect(code).toBe(0)
  expect(stdout).toMatch(/node-3 {2}up [^]*All nodes have left the cluster.\n$/)
  expect(stdout).not.toContain('\u001b')
  await gone(nodes, 10_000)
})
