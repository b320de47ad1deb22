// The tour of `npm start`, in the terminal and on the page, with real nodes.
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { Command, descendantsOf, gone, root, startBuilt } from '../support/start-command.ts'

const scratch = mkdtempSync(join(tmpdir(), 'troupe-tour-'))
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

const FLAGS = ['--page-port', '0', '--rate', '20']
/** Joins the lines that the terminal's text was wrapped into. */
const unwrapped = (text: string) => text.replaceAll(/\n {2}(?!Saw|Took|FAILED)/g, ' ')

/**
 * Runs `--tour` on a copy of the built ad server in which one text is replaced. The condition that is expected to fail
 * matches `failing`, and gets only five seconds.
 */
function tourOfMutant(file: string, from: string, to: string, failing = /^$/) {
  const folder = mkdtempSync(join(scratch, 'mutant-'))
  for (const name of ['dist', 'page', 'package.json'])
    cpSync(join(root, 'apps/ad-server', name), join(folder, name), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  const replace = (path: string, text: string, replacement: string): void => {
    const source = readFileSync(join(folder, 'dist', path), 'utf8')
    expect(source).toContain(text)
    writeFileSync(
      join(folder, 'dist', path),
      source.replace(text, () => replacement),
    )
  }
  replace(file, from, to)
  replace(
    'demo/launcher/tour/wait.js',
    '>= withinMs',
    `>= (${failing}.test(condition.what) ? 5000 : withinMs)`,
  )
  return new Command([join(folder, 'dist/main.js'), '--tour', ...FLAGS], {}).ended
}

/** Starts the demo without `--tour`, and waits for its traffic. */
async function startDemo(...flags: string[]) {
  const command = startBuilt([...FLAGS, '--admin-token', 'the-admin-token-of-this-test', ...flags])
  onTestFinished(async () => {
    command.process.kill()
    await command.ended
  })
  const [, url = ''] = await command.says(/live page at (\S+)[^]*ServeIndex/)
  const press = (step: number, headers = {}) =>
    fetch(`${url}tour/${step}`, { method: 'POST', headers })
  const status = async () => {
    const headers = { authorization: 'Bearer the-admin-token-of-this-test' }
    const response = await fetch(`${url}v1/admin/campaigns/coffee-club`, { headers })
    return ((await response.json()) as { status: string }).status
  }
  return { command, url, press, status }
}

const SLOW = { timeout: 90_000 }
const WHOLE_TOURS = { timeout: 240_000 }

describe('npm start -- --tour', WHOLE_TOURS, () => {
  it('shows the three actors and its four steps within 80 columns, and exits with 0', async () => {
    const { code, stdout } = await startBuilt(['--tour', ...FLAGS]).ended

    expect(unwrapped(stdout)).toMatch(
      new RegExp(
        [
          'AuctioneerEntity +8 on ',
          'CampaignEntity +6 on ',
          'ServeIndex +on every node',
          'Step 1 of 4',
          ' WriteMajority writes, confirmed by 2 of 3 nodes',
          '0 on node-1, 0 on node-2, [1-9]\\d* on node-3',
          'node-3 still serves that ad',
          'Step 2 of 4',
          '0 on node-1, 0 on node-2, 0 on node-3',
          'Step 3 of 4',
          ' WriteLocal write',
          '240 on node-1, 240 on node-2, 240 on node-3',
          'Step 4 of 4',
          'The entity moved from node-(\\d) to node-(?!\\1)',
          'The tour passed: 4 of 4',
        ].join('[^]*'),
      ),
    )
    expect(code).toBe(0)
    expect(stdout.split('\n').filter(({ length }) => length > 80)).toEqual([])
  })

  it('reports Ctrl-C as an interruption, and exits with 1', async () => {
    const command = startBuilt(['--tour', ...FLAGS])
    await command.says(/Step 3 of 4/)
    command.process.kill('SIGINT')
    const { code, stdout } = await command.ended

    expect(stdout).toContain('The tour was interrupted: ')
    expect(stdout).not.toContain('FAILED')
    expect(code).toBe(1)
  })

  it('passes step 3 if only auctions with reused bids have written', async () => {
    const { code, stdout } = await tourOfMutant(
      'actors/auctioneer/auctioneer-entity.js',
      "hasAsked ? 'BidsCollected' : 'BidsReused'",
      "'BidsReused'",
    )

    expect(unwrapped(stdout)).toMatch(/The auction of .* and led to \d+ WriteLocal write/)
    expect(code).toBe(0)
  })

  it('fails at step 1 if the removal is only WriteLocal', async () => {
    const { code, stdout } = await tourOfMutant(
      'actors/serve-index/serve-index-actor.js',
      'replica.write(namespace, bucket, plan, consistency)',
      'replica.write(namespace, bucket, plan)',
      /each write of RemoveCampaign/,
    )

    expect(unwrapped(stdout)).toMatch(
      /FAILED: waited .* for a majority to confirm each write of RemoveCampaign; last saw: \d+ WriteLocal writes[^]*FAILED: 0 of 4/,
    )
    expect(stdout).not.toContain('Saw:')
    expect(code).toBe(1)
  })

  it('fails at step 2 if the heal does nothing', async () => {
    const { code, stdout } = await tourOfMutant(
      'demo/launcher/tour/tour-cluster.js',
      'async endFault(mayRestart = true) {',
      "async endFault(mayRestart = true) { if (this.#fault?.cure === 'heal') return;",
      /to leave every replica$/,
    )

    expect(unwrapped(stdout)).toMatch(
      /FAILED: waited .* to leave every replica; last saw: 0 on node-1, 0 on node-2, [1-9][^]*FAILED: 1 of 4/,
    )
    expect(code).toBe(1)
  })

  it('fails at step 4 if the entity loses its spend', async () => {
    const { code, stdout } = await tourOfMutant(
      'actors/campaign/campaign-entity.js',
      'id: `campaign|',
      'id: process.pid + `campaign|',
      /to know the spend/,
    )

    expect(unwrapped(stdout)).toMatch(
      /FAILED: waited .* for the new entity to know the spend[^]*FAILED: 3 of 4/,
    )
    expect(code).toBe(1)
  })
})

describe('the tour on the page', WHOLE_TOURS, () => {
  it.skipIf(!chromiumPath)(
    'runs by keyboard without a sign-in, within the first screen',
    async () => {
      const { url } = await startDemo()
      await using browser = await launchChromium()
      const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
      const errors: Error[] = []
      page.on('pageerror', (error) => errors.push(error))
      await page.goto(url)
      const some = expect.stringMatching(/^coffee-club: [1-9]/)
      const none = 'coffee-club: 0 entries'
      const expected = [
        [[none, none, some], /Pause.*WriteMajority takedowns.*RemoveCampaign.*\d+ × WriteMajority/],
        [[none, none, none], /node-3 was reconnected/],
        [[some, some, some], /(CampaignBidRequest|BidsReused).*WriteLocal/],
        [[some, some, some], /GetSpendInfo.*was killed.*GetSpendInfo/],
      ] as const

      for (const [i, [entries, timeline]] of expected.entries()) {
        const step = page.locator('#tour li').nth(i)
        await step.locator('button[aria-disabled=false]').press('Enter')
        await step.locator('.passed, .failed').waitFor(SLOW)
        expect(await step.locator('.saw').textContent()).not.toContain('Failed')
        await expect
          .poll(() => page.locator('#nodes .chosen').allTextContents(), SLOW)
          .toEqual(entries)
        const dashboard = await browser.newPage()
        await dashboard.goto((await step.getByRole('link').getAttribute('href')) ?? '')
        await expect.poll(() => dashboard.locator('main').textContent(), SLOW).toMatch(timeline)
        await dashboard.close()
      }

      const { y, height } = (await page.locator('#tour').boundingBox())!
      expect(y + height).toBeLessThanOrEqual(800)
      expect(await page.getByLabel('Admin token').isVisible()).toBe(false)
      await page.setViewportSize({ width: 360, height: 740 })
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
      expect(errors).toEqual([])
    },
  )

  it("refuses another site's request and a step out of order, ends an abandoned hold, and starts no step while another node is isolated", async () => {
    const { command, url, press } = await startDemo()

    expect((await press(1, { origin: 'https://other.example' })).status).toBe(403)
    expect(await (await press(3)).json()).toEqual({ error: 'the next step is step 1' })
    expect((await press(1)).status).toBe(204)
    expect((await press(1)).status).toBe(409)
    await command.says(/node-3 was isolated[^]*node-3 healed/)

    // Without a hold, the majority evicts the node.
    await expect.poll(async () => (await press(3)).status, SLOW).toBe(204)
    await fetch(`${url}_troupe/nodes/isolate?node=node-2`, { method: 'POST' })
    const [output] = await command.says(/[^]*node-2 was evicted/)
    expect(output).not.toMatch(/exit code|node-3 was evicted/)
    // Step 3 has either passed before the cut, or failed at once.
    const refusals = async () => (await (await press(1)).text()) + (await (await press(4)).text())
    await expect.poll(refusals, SLOW).toContain('node-2 is isolated; heal it first')
  })

  it('names a fault that would fail the step, and its remedy', async () => {
    const { url, press } = await startDemo()
    const fault = (name: string) =>
      fetch(`${url}_troupe/nodes/${name}?node=node-2`, { method: 'POST' })

    await fault('kill')
    expect(await (await press(1)).text()).toContain('node-2 is down; restart it first')
    await fault('isolate')
    await fault('restart')
    expect(await (await press(1)).text()).toContain('node-2 is isolated; heal it first')
  })

  it('says why it does not run on fewer than three nodes', async () => {
    const { press } = await startDemo('--nodes', '1')

    expect(await (await press(1)).json()).toEqual({
      error: expect.stringContaining('--nodes 3 or more'),
    })
  })

  it.each(['SIGINT', 'SIGKILL'] as const)(
    'leaves no campaign paused in --data after %s',
    async (signal) => {
      const folder = join(scratch, signal)
      const first = await startDemo('--data', folder)
      await first.press(1)
      await expect.poll(first.status, SLOW).toBe('Paused')
      const nodes = descendantsOf(first.command.process.pid ?? 0)

      first.command.process.kill(signal)
      await first.command.ended
      await gone(nodes, 30_000)

      // Only a killed launcher leaves the resume to its successor.
      expect(existsSync(join(folder, 'paused-by-tour'))).toBe(signal === 'SIGKILL')
      expect(await (await startDemo('--data', folder)).status()).toBe('Active')
    },
  )
})
