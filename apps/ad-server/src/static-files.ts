import { Hono } from 'hono'
import { readFile } from 'node:fs/promises'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'

export function fileRoutes(files: Readonly<Record<string, string>>): Hono {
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

export function pageFile(name: string): string {
  return fileURLToPath(new URL(`../page/${name}`, import.meta.url))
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
