import { readFile } from 'node:fs/promises'
import type { HttpListener } from 'troupe'

const TYPES = new Map([
  ['/index.html', 'text/html'],
  ['/page.js', 'text/javascript'],
  ['/page.css', 'text/css'],
])

/** Serves the files in `public`. Express, Fastify or Hono would do as well. */
export const servePage: HttpListener = async (request, response) => {
  const [path = '/'] = (request.url ?? '/').split('?')
  const name = path === '/' ? '/index.html' : path
  const type = TYPES.get(name)
  if (type === undefined) return response.writeHead(404).end('Not found.')
  const body = await readFile(`${import.meta.dirname}/public${name}`)
  response.setHeader('content-type', `${type}; charset=utf-8`)
  response.setHeader('content-security-policy', "default-src 'self'; img-src data:")
  return response.end(body)
}
