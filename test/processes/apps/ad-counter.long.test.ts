import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { program, succeed } from '../support/troupe-command.ts'

const MAIN = 'apps/ad-counter/dist/main.js'
const device = (page: Page, n = 1) => page.getByRole('region', { name: `device-${n}` })
const hasStatus = (page: Page, status: string) =>
  device(page).getByRole('status').getByText(status).waitFor()
const hasRow = (page: Page, name: string) => page.getByRole('row', { name, exact: true }).waitFor()
const hasUnsynced = (page: Page, views: number) =>
  device(page)
    .getByText(new RegExp(`^${views} unsynced views?$`))
    .waitFor()
const view = (page: Page, ad: string, times: number) =>
  device(page).getByRole('button', { name: ad }).click({ clickCount: times })

it.skipIf(chromiumPath === undefined)(
  'the ad counter page keeps exact view counts across offline periods, reloads, two tabs and cleared storage',
  async () => {
    await using server = program(root, [process.execPath, MAIN, '--serve', '--port', '0', '--json'])
    const { url } = JSON.parse(await server.line('"url"'))
    await using browser = await launchChromium()
    const context = await browser.newContext()
    const errors: unknown[] = []
    context.on('weberror', (error) => errors.push(error.error()))
    const page = await context.newPage()
    await page.goto(url)
    await view(page, 'ad-1', 1)
    await hasRow(page, 'ad-1 1 5 active')
    await hasStatus(page, 'synced')

    // The offline switch, with a reload.
    await device(page).getByRole('switch').check()
    await view(page, 'ad-1', 4)
    await hasUnsynced(page, 4)
    await page.reload()
    await view(page, 'ad-1', 2)
    await hasStatus(page, 'offline')
    await device(page).getByText('ad-1: 6').waitFor()
    await hasRow(page, 'ad-1 1 5 active')
    await device(page).getByRole('switch').uncheck()
    await hasRow(page, 'ad-1 7 5 withdrawn')
    await hasUnsynced(page, 0)
    for (const n of [1, 2, 3, 4, 5])
      await device(page, n).getByRole('button', { name: 'ad-1', disabled: true }).waitFor()
    // A click where the withdrawn ad was counts no ad: the rows are checked at the end.
    await device(page).getByRole('button').first().click({ force: true })

    // Two tabs count at the same time, and one closes before it has synced.
    await device(page).getByRole('switch').check()
    const tab = await context.newPage()
    await tab.goto(url)
    await Promise.all([view(page, 'ad-2', 20), view(tab, 'ad-2', 20)])
    await Promise.all([hasUnsynced(page, 40), hasUnsynced(tab, 40)])
    await tab.close()
    await device(page).getByRole('switch').uncheck()
    await hasRow(page, 'ad-2 40 5 withdrawn')
    await hasUnsynced(page, 0)

    // The browser itself is offline.
    await page.evaluate('navigator.serviceWorker.ready')
    await context.setOffline(true)
    await hasStatus(page, 'offline')
    await view(page, 'ad-3', 1)
    await hasUnsynced(page, 1)
    await page.reload()
    await view(page, 'ad-3', 1)
    await hasUnsynced(page, 2)
    await context.setOffline(false)
    await hasRow(page, 'ad-3 2 5 active')
    await hasUnsynced(page, 0)

    // The storage is cleared under the open page, and then before a reload.
    const devtools = await context.newCDPSession(page)
    const clear = () =>
      devtools.send('Storage.clearDataForOrigin', { origin: url, storageTypes: 'indexeddb' })
    await device(page).getByRole('switch').check()
    await view(page, 'ad-4', 2)
    await hasUnsynced(page, 2)
    await clear()
    await view(page, 'ad-4', 1)
    await hasUnsynced(page, 3)
    await device(page).getByRole('switch').uncheck()
    await hasStatus(page, 'synced')
    await clear()
    await page.reload()
    await view(page, 'ad-4', 1)
    await hasRow(page, 'ad-4 4 5 active')
    await hasStatus(page, 'synced')

    for (const row of [
      'ad-1 7 5 withdrawn',
      'ad-2 40 5 withdrawn',
      'ad-3 2 5 active',
      'ad-4 4 5 active',
    ])
      await hasRow(page, row)
    expect([...errors, ...(await page.getByRole('alert').allInnerTexts())]).toEqual([])

    // An unreachable cluster is reported once, and not by each device.
    await server.stop()
    await page.getByText('The cluster is unreachable').waitFor()
    await hasStatus(page, 'offline')
    expect(await page.locator('.error').count()).toBe(1)
  },
)

it('the ad counter runs with 1,000 ads in a 200 MB heap and loses no views', async () => {
  const output = await succeed(root, [
    process.execPath,
    '--max-old-space-size=200',
    MAIN,
    '--ads',
    '1000',
    '--json',
  ])
  expect(output).toContain('"lost":0,"replicasAgree":true')
})
