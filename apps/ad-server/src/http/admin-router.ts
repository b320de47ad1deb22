import { type Context, Hono } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { hash, timingSafeEqual } from 'node:crypto'
import { TroupeError, UserError } from 'troupe'
import { ActorError, type Logger } from 'troupe/actor'
import * as z from 'zod'
import { describeIssue } from '../catalog/schema.ts'

interface Operation<Body> {
  readonly summary: string
  readonly body?: z.ZodType<Body>
  readonly returns: z.ZodType
  readonly status?: 201
}

/** A Hono app with a bearer token. One declaration gives a route its validation and its OpenAPI entry. */
export class AdminRouter {
  readonly hono = new Hono()
  readonly #operations: [method: string, path: string, operation: Operation<unknown>][] = []

  constructor(token: string, log: Logger) {
    const expected = hash('sha256', token, 'buffer')
    this.hono
      .get('/openapi.json', (c) => c.json(this.#openApi()))
      .use((c, next) => {
        const given = /^bearer +(.+)$/i.exec(c.req.header('authorization') ?? '')?.[1] ?? ''
        c.header('cache-control', 'no-store')
        if (timingSafeEqual(hash('sha256', given, 'buffer'), expected)) return next()
        c.header('www-authenticate', 'Bearer')
        throw new UserError(
          'UNAUTHORIZED',
          'the admin token is missing or wrong; send the header "Authorization: Bearer TOKEN"',
        )
      })
      .onError((err, c) => {
        if (err instanceof UserError)
          return c.json({ code: err.code, error: err.message }, STATUSES[err.code]?.[0] ?? 400)
        if (err instanceof TroupeError || err instanceof ActorError)
          return c.json(
            { code: 'UNCONFIRMED', error: `the request is unconfirmed: ${err.message}` },
            503,
          )
        log.error({ err }, 'admin request failed')
        return c.json({ code: 'INTERNAL', error: "internal error; see the node's log" }, 500)
      })
  }

  on<Body>(
    method: string,
    path: string,
    operation: Operation<Body>,
    handle: (params: Record<string, string>, body: Body) => object | Promise<object>,
  ): void {
    this.#operations.push([method, path, operation])
    this.hono.on(method, path, async (c) => {
      const text = await readBody(c, 512 * 1024)
      const body = operation.body && parse(operation.body, text)
      return c.json(await handle(c.req.param(), body as Body), operation.status ?? 200)
    })
  }

  #openApi(): object {
    const paths: Record<string, Record<string, object>> = {}
    const error = content(z.object({ code: z.enum(Object.keys(STATUSES)), error: z.string() }))
    const failures = Object.entries(STATUSES)
    for (const [method, path, { summary, body, returns, status = 200 }] of this.#operations) {
      const item = (paths[`/v1/admin${path.replaceAll(/:(\w+)/g, '{$1}')}`] ??= {})
      item[method.toLowerCase()] = {
        summary,
        parameters: [...path.matchAll(/:(\w+)/g)].map(([, name]) => ({
          name,
          in: 'path',
          required: true,
          schema: { type: 'string' },
        })),
        requestBody: body && { required: true, ...content(body) },
        responses: {
          [status]: { description: 'Success', ...content(returns) },
          ...Object.fromEntries(
            failures.map(([code, [number]]) => [
              number,
              { $ref: `#/components/responses/${code}` },
            ]),
          ),
        },
      }
    }
    return {
      openapi: '3.1.0',
      info: { title: 'Troupe ad server admin API', version: '1' },
      security: [{ token: [] }],
      paths,
      components: {
        securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
        responses: Object.fromEntries(
          failures.map(([code, [, description]]) => [code, { description, ...error }]),
        ),
      },
    }
  }
}

/** Discards the rest of an oversized body, because a client that is still sending would miss the reply. */
async function readBody(c: Context, bytesMax: number): Promise<string> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of (c.req.method !== 'GET' && c.req.raw.body) || []) {
    bytes += chunk.length
    if (bytes <= bytesMax) chunks.push(chunk)
  }
  if (bytes > bytesMax)
    throw new UserError('TOO_LARGE', `the body is too large; the limit is ${bytesMax} bytes`)
  return new TextDecoder().decode(Buffer.concat(chunks))
}

function parse<Body>(schema: z.ZodType<Body>, text: string): Body {
  try {
    return schema.parse(JSON.parse(text))
  } catch (error) {
    const problem =
      error instanceof z.ZodError
        ? error.issues.slice(0, 5).map(describeIssue).join('; ')
        : `the body is not valid JSON: ${(error as Error).message}`
    throw new UserError('INVALID', problem)
  }
}

function content(schema: z.ZodType): object {
  return { content: { 'application/json': { schema: z.toJSONSchema(schema, { io: 'input' }) } } }
}

const STATUSES: Record<string, [ContentfulStatusCode, description: string]> = {
  INVALID: [400, 'The body does not match the schema'],
  UNAUTHORIZED: [401, 'The token is missing or wrong'],
  NOT_FOUND: [404, 'An id is unknown'],
  CONFLICT: [409, 'An id is already in use'],
  TOO_LARGE: [413, 'The body or the catalog is too large'],
  BUSY: [429, 'Too many takedowns are pending'],
  UNCONFIRMED: [503, 'A takedown completes later; any other change may or may not be applied'],
}
