/**
 * Implements `t.fetch` for the app's routes. A request passes through Node's HTTP client and server, but no network.
 */
import { ROUTES } from '@troupe/testkit/spi'
import { type IncomingMessage, request as httpRequest, type Server } from 'node:http'
import { pipeline, type Readable } from 'node:stream'
import { createBrotliDecompress, createGunzip, createInflate } from 'node:zlib'
import { TroupeError } from '../errors.ts'
import { unboundServer } from '../server/http-node.ts'
import type { RunningNode } from '../node/running-node.ts'
import { unlessAborted } from '../node/start.ts'
import { type Backend, type Machine, nodeStopped } from './backend.ts'
import { MemorySocket } from './memory-socket.ts'
import { TestPort } from './test-port.ts'

interface Outgoing {
  readonly url: URL
  readonly method: string
  readonly headers: Headers
  readonly body: Uint8Array | undefined
  readonly signal: AbortSignal | undefined
}

export class Routes {
  readonly #backend: Backend
  /** One server for each incarnation of a node, which runs the app's `http` at its first request. */
  readonly #servers = new WeakMap<RunningNode, Promise<Server>>()
  readonly #ports = new WeakMap<RunningNode, TestPort>()

  constructor(backend: Backend) {
    this.#backend = backend
  }

  portOf(node: RunningNode): TestPort {
    return this.#ports.getOrInsertComputed(node, () => new TestPort())
  }

  async fetch(
    choose: () => Machine,
    path: string | URL,
    init: RequestInit = {},
  ): Promise<Response> {
    if (!(path instanceof URL) && (typeof path !== 'string' || !/^(\/|https?:)/.test(path)))
      throw new TroupeError('INVALID_SETTING', `fetch needs a path such as /orders/1, got ${path}`)
    const url = new URL(String(path).replace(/^\//, 'http://localhost/'))
    const request = new Request(url, { duplex: 'half', ...init })
    const body = request.body && (await this.#backend.run(request.arrayBuffer()))
    let outgoing: Outgoing = {
      url,
      method: request.method,
      headers: new Headers(request.headers),
      body: body ? new Uint8Array(body) : undefined,
      signal: init.signal ?? undefined,
    }
    for (let redirects = 0; ; redirects++) {
      const response = await this.#send(choose, outgoing)
      const location = REDIRECTS.has(response.status) ? response.headers.get('location') : null
      if (location === null || request.redirect === 'manual') {
        const properties = {
          url: { value: outgoing.url.href },
          redirected: { value: redirects > 0 },
        }
        return Object.defineProperties(response, properties)
      }
      await response.body?.cancel()
      const next = new URL(location, outgoing.url)
      const problem =
        (request.redirect === 'error' && 'redirect is "error"') ||
        (redirects === REDIRECTS_MAX && `it has followed ${REDIRECTS_MAX} redirects`) ||
        (next.host !== url.host && 'it leaves the app; pass { redirect: "manual" } to see it')
      if (problem)
        throw new TypeError(`fetch does not follow the redirect to ${next.href}: ${problem}`)
      outgoing = redirected(outgoing, response.status, next)
    }
  }

  async #send(
    choose: () => Machine,
    { url, method, headers, body, signal }: Outgoing,
  ): Promise<Response> {
    signal?.throwIfAborted()
    const machine = choose()
    const { node } = machine
    if (node === undefined || !this.portOf(node).listening) throw nodeStopped(machine)
    const [client, accepted] = MemorySocket.pair()
    this.portOf(node).accept(accepted)
    const abort = (): void => void client.destroy()
    signal?.addEventListener('abort', abort)
    const closed = new Promise((resolve) => client.once('close', resolve))
    void closed.then(() => signal?.removeEventListener('abort', abort))
    machine.whileRunning(closed).catch(() => accepted.destroy())

    const step = async <T>(what: string, work: Promise<T>): Promise<T> => {
      let cancel = (): void => {}
      const late = new Promise<never>((_, reject) => {
        const message = `${method} ${url.pathname} sent no ${what} for 5 minutes; does the route end its response? It gets the request and response of node:http, and a returned Response is ignored`
        cancel = node.timers.after(SILENCE_MS, () => reject(new TypeError(message)))
      })
      try {
        return await this.#backend.run(unlessAborted(Promise.race([work, late]), signal))
      } catch (error) {
        abort()
        signal?.throwIfAborted()
        throw machine.node === node ? error : nodeStopped(machine)
      } finally {
        cancel()
      }
    }

    const server = await step('response', machine.whileRunning(this.#serverOf(node)))
    const reply = new Promise<IncomingMessage>((resolve, reject) => {
      const options = {
        method,
        path: url.pathname + url.search,
        headers: {
          host: url.host,
          accept: '*/*',
          'user-agent': 'node',
          ...Object.fromEntries(headers),
          ...(body && { 'content-length': body.length }),
        },
        createConnection: () => client,
      }
      const failed = (cause: Error): void => reject(new TypeError('fetch failed', { cause }))
      const request = httpRequest(options, resolve).on('error', failed)
      const send = (): unknown => (server.emit('connection', accepted), request.end(body))
      const tracer = this.#backend.outside && node.tracer
      void onNode(node, () =>
        tracer ? tracer.sendAs({ name: ROUTES, node: node.name }, send) : send(),
      )
    })
    const incoming = await step('response', machine.whileRunning(reply))
    const { statusCode: status = 500, statusMessage: statusText = '', headersDistinct } = incoming
    const pairs = Object.entries(headersDistinct).flatMap(([name, values = []]) =>
      values.map((value): [string, string] => [name, value]),
    )
    const init = { status, statusText, headers: new Headers(pairs) }
    if (method === 'HEAD' || WITHOUT_BODY.has(status)) return (abort(), new Response(null, init))
    const chunks = decoded(incoming)[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>
    const source = {
      async pull(controller: ReadableStreamDefaultController<Uint8Array>) {
        const { done, value } = await step('more of its body', chunks.next())
        if (done) controller.close()
        else controller.enqueue(new Uint8Array(value))
      },
      cancel: abort,
    }
    // Disable read-ahead, so that virtual time advances only while the test reads.
    return new Response(new ReadableStream(source, { highWaterMark: 0 }), init)
  }

  #serverOf(node: RunningNode): Promise<Server> {
    const server =
      this.#servers.get(node) ??
      onNode(node, () => unboundServer(node, (error) => this.#backend.record.routeFailed(error)))
    this.#servers.set(node, server)
    return server
  }
}

/** Runs `work` with the node's clock and timers, which a crash cancels. */
function onNode<T>(node: RunningNode, work: () => T | Promise<T>): Promise<T> {
  return new Promise((resolve) => {
    node.system.platform.executor.soon(() => resolve(Promise.resolve().then(work)))
  })
}

/** Returns the request that follows a redirect, per the Fetch standard. */
function redirected(previous: Outgoing, status: number, url: URL): Outgoing {
  const { method } = previous
  const becomesGet = status === 303 ? method !== 'HEAD' : status < 303 && method === 'POST'
  if (!becomesGet) return { ...previous, url }
  const headers = new Headers(
    [...previous.headers].filter(([name]) => !name.startsWith('content-')),
  )
  return { ...previous, url, method: 'GET', headers, body: undefined }
}

function decoded(incoming: IncomingMessage): Readable {
  const create = DECODERS.get(incoming.headers['content-encoding'] ?? '')
  return create === undefined ? incoming : pipeline(incoming, create(), () => {})
}

const DECODERS = new Map([
  ['gzip', createGunzip],
  ['deflate', createInflate],
  ['br', createBrotliDecompress],
])
const REDIRECTS = new Set([301, 302, 303, 307, 308])
const REDIRECTS_MAX = 20
const WITHOUT_BODY = new Set([204, 205, 304])
/** The timeout for headers and between body chunks, as in Node's `fetch`. */
const SILENCE_MS = 300_000
