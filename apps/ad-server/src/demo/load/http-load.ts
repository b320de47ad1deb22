import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildConnector, Client } from 'undici'
import type { AdInAnswer, ServeAnswer } from '../../serving/routes/ad-answer.ts'
import { SLOTS_MAX } from '../../serving/routes/ad-http.ts'
import type { Random } from '../../serving/sampling/random.ts'
import type { CatalogData } from '../../catalog/catalog-data.ts'
import type { Traffic } from '../scenario/traffic.ts'
import { DueViews } from './due-views.ts'
import { LoadTally } from './load-tally.ts'

export interface LoadSettings {
  readonly scenario: CatalogData
  readonly traffic: Traffic
  readonly random: Random
  /** Page views per second at the mean traffic volume. */
  readonly rate: number
  readonly scenarioNow: () => number
  readonly targets: () => readonly string[]
}

interface Answer {
  readonly status: number
  readonly reason: string | undefined
  readonly body: string
  readonly from: string
}

/**
 * Simulates visitors: an open-loop load of ad requests, a beacon for each ad, and some clicks. After a connection
 * error, a request is retried, preferably on another node, as behind a load balancer.
 */
export class HttpLoad {
  readonly tally = new LoadTally()
  /** While true, the page views that fall due are not sent. */
  isSuspended = false
  readonly #settings: LoadSettings
  /** Two connections per node, so that an ad request never queues behind beacons. */
  readonly #connections = new Map<string, { ads: Connection; beacons: Connection }>()
  readonly #paths: string[][]
  readonly #clickRates: ReadonlyMap<string, number | undefined>
  #timer: NodeJS.Timeout | undefined
  #openViews = 0
  #isOver = false
  #turn = 0

  constructor(settings: LoadSettings) {
    const { campaigns, sites } = settings.scenario
    this.#settings = settings
    this.#clickRates = new Map(
      campaigns.flatMap(({ creatives }) =>
        creatives.map((each) => [each.creativeId, each.clickRate]),
      ),
    )
    this.#paths = sites.map(({ siteId, pages }) =>
      pages.map(({ url, slots }) => {
        const query = new URLSearchParams({ pub: siteId, url })
        for (const { slotId } of slots.slice(0, SLOTS_MAX)) query.append('slot', slotId)
        return `/v1/serve?${query.toString()}`
      }),
    )
  }

  start(): void {
    const { rate, traffic, scenarioNow } = this.#settings
    if (rate === 0) return
    const due = new DueViews(rate, () => traffic.volumeAt(scenarioNow()), performance.now())
    this.#timer = setInterval(() => {
      const { skipped } = due
      const views = due.take(performance.now())
      if (this.isSuspended) return
      const sent = Math.min(views, OPEN_VIEWS_MAX - this.#openViews)
      this.#openViews += sent
      for (let i = 0; i < sent; i++)
        void this.#view()
          .catch(() => this.tally.failed('unreadable response'))
          .then(() => this.#openViews--)
      this.tally.skipped(views - sent + due.skipped - skipped)
    }, TICK_MS)
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    const deadline = performance.now() + TIMEOUT_MS + 1_000
    while (this.#openViews > 0 && performance.now() < deadline) await sleep(TICK_MS)
    this.#isOver = true
    await Promise.all(
      [...this.#connections.values()].flatMap(({ ads, beacons }) => [
        ads.client.destroy(),
        beacons.client.destroy(),
      ]),
    )
  }

  nextPath(): string {
    const { site, page } = this.#settings.traffic.nextPage(this.#settings.random.next())
    return this.#paths[site]?.[page] ?? '/v1/serve'
  }

  /**
   * Sends a request, first to `preferred` if given. Retries after connection errors, preferring untried nodes. Returns
   * undefined if no node responds.
   */
  async ask(path: string, preferred?: string): Promise<Answer | undefined> {
    const tried: string[] = []
    let target = preferred ?? this.#pick(tried)
    while (target !== undefined && !this.#isOver) {
      try {
        return await this.#get(target, path)
      } catch (error) {
        target = tried.push(target) < TRIES_MAX ? this.#pick(tried) : undefined
        if (target && !this.#isOver)
          this.tally.retried((error as NodeJS.ErrnoException).code ?? 'connection failed')
      }
    }
    if (this.#isOver) this.tally.unanswered()
    else this.tally.failed('no node replied')
    return undefined
  }

  async #view(): Promise<void> {
    const startedAt = performance.now()
    this.tally.requested()
    const answer = await this.ask(this.nextPath())
    const tookMs = performance.now() - startedAt
    if (answer === undefined) return
    if (answer.status === 204)
      return this.tally.unserved(answer.reason ?? 'no reason given', tookMs)
    if (answer.status !== 200) return this.tally.failed(`status ${answer.status}`)
    const ads = (JSON.parse(answer.body) as ServeAnswer).ads.filter((ad) => ad !== null)
    this.tally.served(ads.length, tookMs)
    await Promise.all(ads.map((ad) => this.#show(ad, answer.from)))
  }

  async #show(ad: AdInAnswer, from: string): Promise<void> {
    const { random, traffic, scenarioNow } = this.#settings
    const factor = traffic.clickFactorAt(ad.campaignId.split('|')[0] as string, scenarioNow())
    const isClicked = random.next() < factor * (this.#clickRates.get(ad.creativeId) ?? 0.005)
    this.#count('impression', await this.ask(ad.impUrl, from))
    if (isClicked) this.#count('click', await this.ask(ad.clickUrl, from))
  }

  #count(kind: 'impression' | 'click', answer: Answer | undefined): void {
    if (answer === undefined) return
    // A 409 (duplicate beacon) counts as success: an earlier attempt arrived before its connection broke.
    if (answer.status < 400 || answer.status === 409) this.tally.counted(kind)
    else this.tally.failed(`${kind} beacon: ${answer.status}`)
  }

  #pick(tried: readonly string[]): string | undefined {
    const targets = this.#settings.targets()
    const fresh = targets.filter((url) => !tried.includes(url))
    const choice = fresh.length > 0 ? fresh : targets
    return choice[this.#turn++ % choice.length]
  }

  #get(from: string, path: string): Promise<Answer> {
    let connections = this.#connections.get(from)
    if (connections === undefined) {
      connections = { ads: new Connection(from), beacons: new Connection(from) }
      this.#connections.set(from, connections)
    }
    const connection = path.startsWith('/v1/serve') ? connections.ads : connections.beacons
    // `dispatch` avoids creating a stream per response, which leaves more CPU for the nodes on this machine.
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = []
      let status = 0
      let reason: string | undefined
      connection.batched().dispatch(
        { method: 'GET', path, blocking: false },
        {
          onRequestStart() {},
          onResponseStart(_, code, headers) {
            status = code
            reason = headers['x-ad-reason'] as string | undefined
          },
          onResponseData: (_, chunk) => void chunks.push(chunk),
          onResponseEnd: () =>
            resolve({
              status,
              reason,
              from,
              body: chunks.length > 0 ? Buffer.concat(chunks).toString() : '',
            }),
          onResponseError: (_, error) => reject(error),
        },
      )
    })
  }
}

/** A pipelined connection that sends the requests of one event loop turn in one write. */
class Connection {
  readonly client: Client
  #socket: Socket | null = null

  constructor(origin: string) {
    const connect = buildConnector({ timeout: TIMEOUT_MS })
    this.client = new Client(origin, {
      pipelining: 256,
      headersTimeout: TIMEOUT_MS,
      bodyTimeout: TIMEOUT_MS,
      connect: (options, done) =>
        connect(options, (...result) => {
          this.#socket = result[1]
          done(...result)
        }),
    })
  }

  batched(): Client {
    const socket = this.#socket
    if (socket?.writableCorked === 0) {
      socket.cork()
      setImmediate(() => socket.uncork())
    }
    return this.client
  }
}

const TICK_MS = 2
const TRIES_MAX = 6
const TIMEOUT_MS = 5_000
const OPEN_VIEWS_MAX = 5_000
