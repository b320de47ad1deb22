import { getRequestListener, type HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { Hono } from 'hono'
import { createProxyServer } from 'httpxy'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ServeAnswer } from '../../serving/routes/ad-answer.ts'
import { pageRoutes } from '../../admin/page-file.ts'
import { tagRoute } from '../../serving/routes/public-routes.ts'
import { PAGE_HEADERS } from '../../static-files.ts'
import { portError } from '../../errors.ts'
import type { HttpLoad } from '../load/http-load.ts'
import type { Tour } from '../launcher/tour/tour.ts'
import { landingPage } from './landing-page.ts'
import { encodePageEvent, type PageEvent } from './page-event.ts'

/**
 * The dashboard's loopback server. It streams the simulator's figures as server-sent events, and proxies to the nodes.
 */
export class HttpPage {
  port = 0
  readonly #server: Server
  readonly #viewers = new Set<ServerResponse>()
  #latest = ''

  constructor(load: HttpLoad, clusterUrl: () => string | undefined, tour: Pick<Tour, 'request'>) {
    const proxy = createProxyServer({ proxyTimeout: 70_000 })
    const routes = new Hono<{ Bindings: HttpBindings }>()
      // Reject non-loopback host names, to prevent DNS rebinding.
      .use(async (c, next) =>
        /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/.test(c.req.header('host') ?? '')
          ? next()
          : c.text('use 127.0.0.1 or localhost\n', 403),
      )
      .route('/', pageRoutes())
      .route('/', tagRoute())
      .get('/events', (c) => {
        const { outgoing } = c.env
        if (this.#viewers.size >= 64) return c.text('too many viewers\n', 503)
        outgoing.writeHead(200, {
          'content-type': 'text/event-stream',
          'cache-control': 'no-store',
        })
        outgoing.write(`retry: 1000\n\n${this.#latest}`)
        this.#viewers.add(outgoing.on('close', () => this.#viewers.delete(outgoing)))
        return RESPONSE_ALREADY_SENT
      })
      .post('/tour/:step', (c) => {
        // Like the dashboard's faults, the steps need no token. So refuse a request that another site's page has sent.
        const { origin = `http://${c.req.header('host')}`, host } = c.req.header()
        if (origin !== `http://${host}`)
          return c.json({ error: 'the tour refuses a foreign Origin' }, 403)
        const error = tour.request(Number(c.req.param('step')) - 1, c.req.query('campaign'))
        return error === undefined ? c.body(null, 204) : c.json({ error }, 409)
      })
      .get('/auction', (c) => c.redirect(RECENT_AUCTION))
      .get('/landing/:campaignId', (c) =>
        c.html(landingPage(c.req.param('campaignId')), 200, PAGE_HEADERS),
      )
      // The page calls `/ad` and `/beacon` to show sample ads.
      .get('/ad', async (c) => {
        const [path, startedAt] = [load.nextPath(), performance.now()]
        const query = new URLSearchParams(path)
        const answer = await load.ask(path)
        if (answer === undefined) return c.text('no node replied\n', 502)
        const { status, reason = '', body } = answer
        const ads =
          status === 200
            ? (JSON.parse(body) as ServeAnswer).ads
            : query.getAll('slot').map(() => null)
        return c.json({
          status,
          reason,
          url: query.get('url'),
          ads,
          tookMs: performance.now() - startedAt,
        })
      })
      .get('/beacon', async (c) => {
        const path = c.req.query('path') ?? ''
        if (!/^\/v1\/(imp|click)\?[!-~]+$/.test(path)) return c.text('not a beacon\n', 400)
        const status = (await load.ask(path))?.status ?? 502
        return status < 400
          ? c.body(null, 204)
          : c.text(`the beacon failed with status ${status}\n`, 502)
      })
      .all('*', async (c) => {
        const target = clusterUrl()
        if (target === undefined)
          return c.req.header('accept')?.includes('text/html')
            ? c.html(STARTING_PAGE, 503)
            : c.json({ error: 'the nodes are starting; retry in a moment' }, 503)
        // Drop the `Trailer` header: the proxy forwards no trailers, and Node.js rejects the header on unchunked
        // requests.
        delete c.env.incoming.headers.trailer
        await proxy
          .web(c.env.incoming, c.env.outgoing, { target })
          .catch(() => c.env.outgoing.destroy())
        return RESPONSE_ALREADY_SENT
      })
    const listener = getRequestListener(routes.fetch, { overrideGlobalObjects: false })
    this.#server = createServer((request, response) => void listener(request, response))
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}/`
  }

  /** Listens on the first free port from `first` to `last`. Throws PORT_UNUSABLE, which names `flag`. */
  async listen(first: number, last: number, flag: string): Promise<void> {
    try {
      await once(this.#server.listen(first, '127.0.0.1'), 'listening')
      this.port = (this.#server.address() as AddressInfo).port
    } catch (cause) {
      if (first >= last) throw portError(first, flag, cause)
      await this.listen(first + 1, last, flag)
    }
  }

  show(event: PageEvent): void {
    this.#latest = encodePageEvent(event)
    for (const viewer of this.#viewers) {
      // Disconnect a browser that has stopped reading, to bound memory.
      if (viewer.writableLength > 1_000_000) viewer.destroy()
      else viewer.write(this.#latest)
    }
  }

  close(): void {
    for (const viewer of this.#viewers) viewer.end()
    this.#server.close().closeAllConnections()
  }
}

const RECENT_AUCTION =
  '/_troupe/#timeline?type=auctioneer&name=BidsCollected&open=CampaignBidResponse,WriteLocal'

/**
 * The page shown until the nodes are up. It reloads by script, because a `Refresh` header does not reload URLs with
 * `#`.
 */
const STARTING_PAGE =
  '<!doctype html><p>The nodes are starting.</p><script>setTimeout(() => location.reload(), 1000)</script>'
