// Traffic that adds up the prices in its replies, and the ad server's books to compare them with.
import { Agent, get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Report } from '../../apps/ad-server/src/report/report.ts'
import type { ServeAnswer } from '../../apps/ad-server/src/serving/routes/ad-answer.ts'
import { type AdProcess, cleanUps } from './ad-nodes.ts'

/** Sends requests for random paths to the serving ports, in turn, like a load balancer. */
export class Traffic {
  /** The nodes that get requests. */
  readonly live = new Set<AdProcess>()
  /** `skipped` requests were not sent, because their node had too many in flight. */
  readonly counts = { served: 0, noAd: 0, errors: 0, skipped: 0, micros: 0, dearestMicros: 0 }
  lastError = ''
  readonly #nodes = new Map<AdProcess, { inFlight: number; micros: number }>()
  // Below the server's limit for an idle connection, so that no request meets a closing one.
  readonly #agent = new Agent({ keepAlive: true, timeout: 30_000 })

  /** `paths` may change meanwhile. */
  constructor(paths: readonly string[], perSecond: number) {
    let [due, turn, lastAt] = [0, 0, performance.now()]
    const timer = setInterval(() => {
      const now = performance.now()
      due = Math.min(perSecond, due + (perSecond * (now - lastAt)) / 1e3)
      lastAt = now
      for (const live = [...this.live]; due >= 1; due--) {
        const node = live[turn++ % live.length]
        if (node) void this.#request(node, paths[Math.floor(Math.random() * paths.length)]!)
      }
    }, 5)
    cleanUps.push(() => (clearInterval(timer), this.#agent.destroy()))
  }

  /** Sends the node no more requests, and waits for the replies in flight. */
  async drain(node: AdProcess): Promise<void> {
    this.live.delete(node)
    while (this.of(node).inFlight > 0) await sleep(10)
  }

  of(node: AdProcess): { inFlight: number; micros: number } {
    if (!this.#nodes.has(node)) this.#nodes.set(node, { inFlight: 0, micros: 0 })
    return this.#nodes.get(node)!
  }

  async #request(node: AdProcess, path: string): Promise<void> {
    const [counts, own] = [this.counts, this.of(node)]
    if (own.inFlight >= 256) return void counts.skipped++
    own.inFlight++
    try {
      const body = await this.#get(node, path)
      if (body === '') return void counts.noAd++
      const ads = (JSON.parse(body) as ServeAnswer).ads.filter((ad) => ad !== null)
      const micros = ads.reduce((sum, ad) => sum + Math.floor(ad.cpmMicros / 1_000), 0)
      counts.served++
      counts.micros += micros
      counts.dearestMicros = Math.max(counts.dearestMicros, micros)
      own.micros += micros
      if (Math.random() < ads.length / 200) await this.#get(node, ads[0]!.clickUrl)
    } catch (error) {
      counts.errors++
      this.lastError = String(error)
    } finally {
      own.inFlight--
    }
  }

  async #get({ adPort: port }: AdProcess, path: string): Promise<string> {
    const reply = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = get({ host: '127.0.0.1', port, path, agent: this.#agent }, resolve)
      request.on('error', reject).on('timeout', () => request.destroy(new Error('no reply')))
    })
    const body = await text(reply)
    if (reply.statusCode! >= 400) throw new Error(`status ${reply.statusCode}: ${body}`)
    return body
  }
}

/** The sums of all days, in micros. `unattributed` is reported without a creative or site. */
export async function booksOf(node: AdProcess, campaignIds: readonly string[]) {
  async function read<T>(path: string): Promise<T | undefined> {
    const reply = await node.get(`/v1/admin/${path}`)
    if (reply.ok) return (await reply.json()) as T
    // A removed campaign that never spent is unknown.
    if (reply.status === 404) return undefined
    throw new Error(`${path}: status ${reply.status}: ${await reply.text()}`)
  }
  type Day = { spentMicros: number }
  const books = { charged: 0, reported: 0, unattributed: 0 }
  for (const id of campaignIds) {
    const today = await read<Day & { history: Day[] }>(`campaigns/${id}/spend`)
    for (const day of today ? [today, ...today.history] : []) books.charged += day.spentMicros
    for (const row of (await read<Report>(`reports?from=2000-01-01&campaignId=${id}`))!.rows) {
      books.reported += row.spentMicros
      if (row.creativeId === '' || row.siteId === '') books.unattributed += row.spentMicros
    }
  }
  return books
}
