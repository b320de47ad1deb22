// The publisher's tag in Chromium. The test answers the browser's requests itself.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { pageFile } from '../../../apps/ad-server/src/static-files.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'

const tag = (slot: string, src = '/v1/ad.js') =>
  `<script async src="${src}" data-site="news" data-slot="${slot}"></script>`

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
      if (pathname === '/frame') return send('text/html', `<!doctype html><body>${tag('side')}`)
      if (pathname.endsWith('.js')) return route.fulfill({ path: pageFile('ad.js') })
      if (pathname.endsWith('.css')) {
        await expect.poll(() => paths, { timeout: 30_000 }).toContain('/v1/ad.js')
        await sleep(500)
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
      <div style="margin-top: 1000px">${tag('bottom')}</div>`)
    await filled(2)
    expect(served).toEqual(['top,bottom'])

    await page.evaluate('hiding.remove(); document.querySelector("details").open = true')
    await filled(6)
    expect(served).toEqual(['top,bottom', 'a,b,c,d'])
    expect(await page.locator('.troupe-ad > *').count()).toBe(6)
  })

  it('waits for a slow style sheet before requesting an ad', async () => {
    const { served, filled } = await open(`<link rel="stylesheet" href="/late.css">
      <div class="narrow">${tag('narrow')}</div>${tag('wide')}`)
    await filled(1)
    expect(served).toEqual(['wide'])
  })

  it.each([
    'display: none',
    'visibility: hidden',
    'visibility: collapse',
    'opacity: 0',
    'content-visibility: hidden',
    'max-height: 0; overflow: hidden',
    'width: 0; overflow: hidden',
    'transform: scale(0)',
    'clip-path: inset(50%)',
    'position: absolute; width: 1px; height: 1px; overflow: hidden; clip: rect(0 0 0 0)',
    'position: absolute; left: -9999px',
    'position: absolute; top: -9999px',
    'position: fixed; right: 0; width: 300px; transform: translateX(100%)',
    'position: fixed; bottom: 0; height: 90px; transform: translateY(100%)',
  ])('requests no ad for a slot while it has the style %s', async (style) => {
    const { page, served, filled } = await open(
      `<div id="side" style="${style}">${tag('side')}</div>${tag('top')}`,
    )
    await filled(1)
    expect(served).toEqual(['top'])

    await page.evaluate('side.removeAttribute("style")')
    await filled(2)
    expect(served).toEqual(['top', 'side'])
  })

  it.each(['display: none', 'visibility: hidden', 'opacity: 0'])(
    'requests no ad for a slot in a frame with the style %s',
    async (style) => {
      const { page, served, filled } = await open(
        `<iframe id="side" style="${style}" src="/frame"></iframe>${tag('top')}`,
      )
      await filled(1)
      await sleep(500)
      expect(served).toEqual(['top'])

      await page.evaluate('side.removeAttribute("style")')
      await expect.poll(() => served, { timeout: 30_000 }).toEqual(['top', 'side'])
    },
  )

  it.each([
    ['far below the window', `<div style="height: 5000px"></div><p id="side">${tag('side')}</p>`],
    [
      'on the next slide of a carousel',
      `<div style="display: flex; width: 300.5px; overflow: hidden">
        <p style="flex: 0 0 100%">Tea</p><p id="side" style="flex: 0 0 100%">${tag('side')}</p>
      </div>`,
    ],
  ])('requests the ad for a slot %s once the reader scrolls to it', async (_, html) => {
    const { page, served, filled } = await open(`<p>${tag('top')}</p>${html}`)
    await filled(1)
    expect(served).toEqual(['top'])

    await page.evaluate('side.scrollIntoView()')
    await filled(2)
    expect(served).toEqual(['top', 'side'])
  })

  it.each([
    'display: flex; justify-content: center',
    'float: right; overflow: hidden',
    'margin: 0 -30px; text-align: center',
    'line-height: 0; font-size: 0; overflow: hidden',
    'position: fixed; bottom: 0',
    'position: sticky; top: 0; opacity: 0.5',
    'content-visibility: auto',
  ])('requests the ad for a slot that is shown with the style %s', async (style) => {
    const { served, filled } = await open(`<div style="${style}">${tag('side')}</div>`)
    await filled(1)
    expect(served).toEqual(['side'])
  })

  it('fills a tag that the page adds after all others were filled', async () => {
    const { page, served, filled } = await open(`<p>${tag('top')}`)
    await filled(1)
    await sleep(500)
    await page.evaluate(
      `document.body.append(document.createRange().createContextualFragment('${tag('side')}'))`,
    )
    await filled(2)
    expect(served).toEqual(['top', 'side'])
  })

  it.each([
    ['/ads/v1/ad.js?v=2', '/v1/creatives/tea.svg', '/ads/v1', '/ads/v1/creatives/tea.svg'],
    ['/ads/v1/ad.js', '/v1/images/tea.svg', '/ads/v1', '/v1/images/tea.svg'],
    ['/static/js/ad.js', '/v1/creatives/tea.svg', '/v1', '/v1/creatives/tea.svg'],
  ])(
    "chooses the API base path from the script's URL (script: %s, ad image: %s, API base: %s)",
    async (src, assetUrl, base, image) => {
      const { page, paths } = await open(`<p>${tag('side', src)}`, assetUrl)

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
      const { paths } = await open(`<p>${tag('side', `${path}/v1/ad.js`)}`)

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
