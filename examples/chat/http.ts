import { readFile } from 'node:fs/promises'
import type { HttpListener } from 'troupe'
import { userName } from './sessions.ts'

const FILES = new Map([
  ['/', { name: 'index.html', type: 'text/html' }],
  ['/page.js', { name: 'page.js', type: 'text/javascript' }],
  ['/page.css', { name: 'page.css', type: 'text/css' }],
])

/** Serves the page and `POST /sign-in?name=NAME`. Express, Fastify or Hono would do as well. */
export function routes(signIn: (name: string) => Promise<string>): HttpListener {
  return async (request, response) => {
    const reply = (status: number, body: string | Buffer, type = 'text/plain') =>
      response
        .writeHead(status, {
          'content-type': `${type}; charset=utf-8`,
          'content-security-policy': "default-src 'self'; img-src data:",
          'access-control-allow-origin': '*', // no cookies are used, so any origin may host the page
        })
        .end(body)
    try {
      const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
      const file = FILES.get(pathname)
      if (file !== undefined)
        return reply(200, await readFile(`${import.meta.dirname}/public/${file.name}`), file.type)
      if (request.method !== 'POST' || pathname !== '/sign-in') return reply(404, 'Not found.')
      const name = userName.safeParse(searchParams.get('name'))
      if (!name.success) return reply(400, 'A name has 1 to 24 letters, digits and hyphens.')
      return reply(200, await signIn(name.data))
    } catch (error) {
      console.error(error)
      return reply(503, 'The service is unavailable. Try again.')
    }
  }
}
