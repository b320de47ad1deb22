import { Hono } from 'hono'
import { readFile } from 'node:fs/promises'

/** The page, and the script that publishers embed. */
export function pageRoutes(): Hono {
  const routes = new Hono()
  for (const path of ['/', '/page.css', '/page.js', '/admin.js', '/icon.svg', '/v1/ad.js']) {
    const file = path.split('/').at(-1) || 'index.html'
    const headers = {
      ...PAGE_HEADERS,
      'content-type': `${TYPES[file.split('.')[1] as string]}; charset=utf-8`,
    }
    routes.get(path, async (c) =>
      c.body(await readFile(new URL(`../../page/${file}`, import.meta.url), 'utf8'), 200, headers),
    )
  }
  return routes
}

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
