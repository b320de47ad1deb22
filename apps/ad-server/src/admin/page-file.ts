import { Hono } from 'hono'
import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The page, its chart library, and the script that publishers embed. */
export function pageRoutes(): Hono {
  const require = createRequire(import.meta.url)
  const own = (name: string): string =>
    fileURLToPath(new URL(`../../page/${name}`, import.meta.url))
  const files = {
    '/': own('index.html'),
    '/v1/ad.js': own('ad.js'),
    '/uplot.js': require.resolve('uplot/dist/uPlot.esm.js'),
    '/uplot.css': require.resolve('uplot/dist/uPlot.min.css'),
    ...Object.fromEntries(ASSETS.map((name) => [`/${name}`, own(name)])),
  }
  const routes = new Hono()
  for (const [path, file] of Object.entries(files)) {
    const headers = {
      ...PAGE_HEADERS,
      'content-type': `${TYPES[extname(file).slice(1)]}; charset=utf-8`,
    }
    routes.get(path, async (c) => c.body(await readFile(file, 'utf8'), 200, headers))
  }
  return routes
}

const ASSETS = [
  'page.css',
  'icon.svg',
  'page.js',
  'admin.js',
  'api.js',
  'campaigns.js',
  'dom.js',
  'report.js',
  'sites.js',
]
const TYPES: Record<string, string> = {
  html: 'text/html',
  css: 'text/css',
  js: 'text/javascript',
  svg: 'image/svg+xml',
}
export const PAGE_HEADERS = {
  'cache-control': 'no-cache',
  'content-security-policy': "default-src 'self'; img-src *; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
}
