// The publisher's tag in Chromium. The test answers the browser's requests itself.
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { pageFile } from '../../../apps/ad-server/src/static-files.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'

const tag = (slot: string, more = 'data-when-shown', src = '/v1/ad.js') =>
  `<script async src="${src}" data-site="news" data-slot="${slot}" ${more}></script>`

describe.skipIf(!chromiumPath)("the publisher's ad script (ad.js)", () => {
  let browser: Browser
  beforeAll(async () => void (browser = await launchChromium()), 120_000)
  afterAll(() => browser.close())

  async function open(html: string, assetUrl = '/v1/creatives/tea.svg') {
    const page = await browser.newPage()
    onTestFinished(() => page.close())
    const paths: string[] = []
    const served: string[] = []
    const ad = { width: 30, height: 25, assetUrl, impUrl: '/v1/imp?t=1', clickUrl: '/v1/click?t=1' }
    await page.route('**/*', async (route) => {
      const { pathname, searchParams } = new URL(route.request().url())
      const send = (contentType: string, body: string) => route.fulfill({ contentType, body })
      paths.push(pathname)
      if (pathname === '/') return send('text/html', `<!doctype html>${html}`)
      if (pathname.endsWith('.js')) return route.fulfill({ path: pageFile('ad.js') })
      if (pathname.endsWith('.css')) {
        await expect.poll(() => served, { timeout: 30_000 }).toContain('plain')
        return send('text/css', '.narrow { display: none }')
      }
      if (pathname.startsWith('/files/')) return route.fulfill({ status: 404, json: {} })
      if (pathname.startsWith('/spa/')) return send('text/html', '<!doctype html>')
      if (pathname.startsWith('/no-cors/')) return route.abort()
      if (!pathname.endsWith('/serve'))
        return send('image/svg+xml', '<svg xmlns="http://www.w3.org/2000/svg"/>')
      served.push(searchParams.getAll('slot').join())
      return route.fulfill({ json: { ads: searchParams.getAll('slot').map(() => ad) } })
    })
    await page.goto('http://127.0.0.1/')
    const filled = (count: number) =>
      page
        .locator('.troupe-ad img')
        .nth(count - 1)
        .waitFor({ state: 'attached' })
    return { page, paths, served, filled }
  }

  it('requests the ads for hidden ad slots in one batch once those slots become visible', async () => {
    const { page, served, filled } = await open(`
      <style id="hiding">.a, .c ins { display: none } .b { visibility: hidden }</style>
      <style>ins:empty { display: none }</style>
      ${['a', 'b', 'c'].map((slot) => `<div class="${slot}">${tag(slot)}</div>`).join('')}
      <details>${tag('d')}</details>
      <div style="display: contents">${tag('top')}</div>
      <div style="margin-top: 5000px">${tag('bottom')}</div>`)
    await filled(2)
    expect(served).toEqual(['top,bottom'])

    await page.evaluate('hiding.remove(); document.querySelector("details").open = true')
    await filled(6)
    expect(served).toEqual(['top,bottom', 'a,b,c,d'])
    expect(await page.locator('.troupe-ad > *').count()).toBe(6)
  })

  it('with data-when-shown, waits for a slow style sheet before requesting an ad', async () => {
    const { served, filled } = await open(`<link rel="stylesheet" href="/late.css">
      <div class="narrow">${tag('narrow')}</div><div hidden>${tag('plain', '')}</div>${tag('wide')}`)
    await filled(2)
    expect(served).toEqual(['plain', 'wide'])
  })

  it.each([
    ['/ads/v1/ad.js?v=2', '/v1/creatives/tea.svg', '/ads/v1', '/ads/v1/creatives/tea.svg'],
    ['/ads/v1/ad.js', '/v1/images/tea.svg', '/ads/v1', '/v1/images/tea.svg'],
    ['/static/js/ad.js', '/v1/creatives/tea.svg', '/v1', '/v1/creatives/tea.svg'],
  ])(
    "chooses the API base path from the script's URL (script: %s, ad image: %s, API base: %s)",
    async (src, assetUrl, base, image) => {
      const { page, paths } = await open(`<p>${tag('side', '', src)}`, assetUrl)

      await expect
        .poll(() => paths.slice(2), { timeout: 30_000 })
        .toEqual([`${base}/serve`, image, `${base}/imp`])
      expect(await page.getAttribute('.troupe-ad a', 'href')).toBe(
        `http://127.0.0.1${base}/click?t=1`,
      )
    },
  )

  it.each(['/files', '/spa', '/no-cors'])(
    'falls back to the API at the root path if the script is served under %s but the API is not',
    async (path) => {
      const { paths } = await open(`<p>${tag('side', '', `${path}/v1/ad.js`)}`)

      await expect
        .poll(() => paths.slice(2), { timeout: 30_000 })
        .toEqual([`${path}/v1/serve`, '/v1/serve', '/v1/creatives/tea.svg', '/v1/imp'])
    },
  )

  it('recreates and fills an ad container that the page removed while the ad slot was hidden', async () => {
    const { page, served, filled } = await open(`<p id="side" hidden>${tag('side')}`)
    await page.locator('.troupe-ad').evaluate((box) => box.remove())
    await page.evaluate('side.hidden = false')

    await filled(1)
    expect(served).toEqual(['side'])
  })
})
