import { type HttpListener, TroupeError, UserError } from 'troupe'

type Route = (query: Record<string, string | undefined>) => Promise<unknown>

/** Serves the result of each route as JSON. Express, Fastify or Hono would do as well. */
export function jsonRoutes(routes: Record<`/${string}`, Route>): HttpListener {
  return async (request, response) => {
    const reply = (status: number, body: unknown) =>
      response
        .writeHead(status, { 'content-type': 'application/json' })
        .end(`${JSON.stringify(body)}\n`)
    try {
      const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
      const route = request.method === 'GET' ? routes[pathname as `/${string}`] : undefined
      if (route === undefined) reply(404, { code: 'NOT_FOUND' })
      else reply(200, await route(Object.fromEntries(searchParams)))
    } catch (error) {
      const isBadInput = error instanceof TroupeError && error.code.startsWith('INVALID_')
      if (isBadInput || error instanceof UserError) {
        reply(error.code === 'NO_DATABASE' ? 501 : 400, {
          code: error.code,
          message: error.message,
        })
      } else {
        console.error(error)
        reply(503, { code: 'UNAVAILABLE' })
      }
    }
  }
}
