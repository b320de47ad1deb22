import { identifierFault } from '../../catalog/identifier.ts'
import type { AdRequest, Decision, Moment } from '../serve-path.ts'
import type { ServeTable } from '../table/serve-table.ts'
import { AdAnswers } from './ad-answer.ts'
import type { BeaconEvent, BeaconTokens, ClickTarget } from './beacon-token.ts'
import type { CounterName, ServeCounters } from './serve-counters.ts'
import { isFirstUse, type UsedBeacons } from './used-beacons.ts'

export type Click = Omit<ClickTarget, 'landingUrl'> & { readonly requestId: string }

export interface AdHost {
  readonly table: ServeTable
  readonly isReady: boolean
  /** Explains why this thread is not ready. Default: the node is joining or leaving. */
  notReadyReason?(): string
  readonly counters: ServeCounters
  readonly usedBeacons: UsedBeacons
  monotonicMs(): number
  moment(): Moment
  decide(request: AdRequest, at: Moment): Decision
  /** Forwards a click to its campaign entity. Impressions need no such call, because they are charged when served. */
  click(click: Click): void
}

export interface HttpAnswer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The response body, in ASCII so that it needs no encoding pass. */
  readonly body: string
}

/** Handles `/v1/serve`, `/v1/imp` and `/v1/click` synchronously. */
export class AdHttp {
  readonly counters: ServeCounters
  readonly #node: AdHost
  readonly #tokens: BeaconTokens
  readonly #answers: AdAnswers
  /** Caches parsed ad requests by URL, since every view of a page sends the same URL. */
  readonly #parsed = new Map<string, AdRequest>()
  #misses = 0

  constructor(node: AdHost, tokens: BeaconTokens) {
    this.#node = node
    this.counters = node.counters
    this.#tokens = tokens
    this.#answers = new AdAnswers(tokens)
  }

  answer({
    method,
    target,
  }: {
    readonly method: string
    readonly target: string
  }): HttpAnswer | undefined {
    const known = method === 'GET' && this.#parsed.get(target)
    if (known) return this.#serve(known)
    const match = /^\/v1\/(serve|imp|click)(?:\?|$)/.exec(target)
    if (match === null) return undefined
    if (method !== 'GET') return this.#refuse(405, 'this route accepts only GET')
    if (target.length > URL_LENGTH_MAX)
      return this.#refuse(414, `the URL is longer than ${URL_LENGTH_MAX} characters`)
    const query = new URLSearchParams(target.slice(match[0].length))
    if (match[1] !== 'serve')
      return this.#beacon(match[1] === 'imp' ? 'impression' : 'click', query.getAll('t'))
    const sites = query.getAll('site').concat(query.getAll('pub'))
    const request = { site: sites[0] ?? '', slots: query.getAll('slot') }
    const fault =
      parameterFault('site', sites, 1) ?? parameterFault('slot', request.slots, SLOTS_MAX)
    if (fault !== undefined) return this.#refuse(400, fault)
    // A full cache stays unchanged until it is cleared after many misses. Replacing an entry on each miss would fill
    // V8's old generation with garbage.
    if (this.#parsed.size < PARSED_MAX) this.#parsed.set(target, request)
    else if (++this.#misses % (100 * PARSED_MAX) === 0) this.#parsed.clear()
    return this.#serve(request)
  }

  #serve(request: AdRequest): HttpAnswer {
    const { counters } = this
    const at = this.#node.moment()
    const decision = this.#node.decide(request, at)
    counters.decisionMs.record(this.#node.monotonicMs() - at.monotonicMs)
    counters.add('requests')
    if (decision.type === 'NoContent') {
      counters.add(decision.reason)
      const headers = { ...OPEN, ...EXPOSED, 'x-ad-reason': decision.reason }
      return { status: 204, headers: this.#withUnknown(headers, request), body: '' }
    }
    counters.add('served')
    const filled = decision.ads.reduce((count, ad) => count + (ad ? 1 : 0), 0)
    counters.add('ads', filled)
    return {
      status: 200,
      headers:
        filled < decision.ads.length ? this.#withUnknown(JSON_HEADERS, request) : JSON_HEADERS,
      body: this.#answers.body(request, decision.ads, at.wallMs),
    }
  }

  /** Adds the `x-ad-unknown` header, so that a client can tell a mistyped site or slot from one that has no ads. */
  #withUnknown(headers: HttpAnswer['headers'], { site, slots }: AdRequest): HttpAnswer['headers'] {
    const known = this.#node.table.slotsOf(site)
    const unknown =
      known === undefined
        ? [`site=${encodeURIComponent(site)}`]
        : slots.filter((slot) => !known.has(slot)).map((slot) => `slot=${encodeURIComponent(slot)}`)
    // List at most three unknown ids, because proxies reject long headers.
    return unknown.length === 0
      ? headers
      : { ...headers, ...EXPOSED, 'x-ad-unknown': unknown.slice(0, 3).join('&') }
  }

  #beacon(event: BeaconEvent, tokens: readonly string[]): HttpAnswer {
    if (tokens.length !== 1) return this.#refuse(400, 'the parameter t is required exactly once')
    const at = this.#node.moment()
    const beacon = this.#tokens.verify(event, tokens[0] as string, at.wallMs)
    if (beacon === undefined) {
      this.counters.add('forged')
      return this.#refuse(403, 'the token has an invalid signature')
    }
    const { requestId, isExpired, target } = beacon
    const isNew = !isExpired && isFirstUse(this.#node.usedBeacons[event], requestId)
    if (isNew) this.counters.add(target ? 'clicks' : 'impressions')
    else this.counters.add(isExpired ? 'expired' : 'replayed')
    if (target !== undefined) {
      if (isNew) this.#node.click({ ...target, requestId })
      // Redirect even if the click is expired or a duplicate. Escape the URL, since headers must be ASCII.
      const location = target.landingUrl.replaceAll(/[^!-~]+/gu, encodeURIComponent)
      return { status: 302, headers: { ...OPEN, location }, body: '' }
    }
    if (isNew) return { status: 204, headers: OPEN, body: '' }
    return isExpired
      ? this.#refuse(403, 'the token has expired')
      : this.#refuse(409, 'the token was already used')
  }

  #refuse(status: CounterName & number, error: string): HttpAnswer {
    this.counters.add(status)
    return { status, headers: { ...JSON_HEADERS, allow: 'GET' }, body: JSON.stringify({ error }) }
  }
}

function parameterFault(name: string, values: readonly string[], most: number): string | undefined {
  if (values.length === 0) return `the parameter ${name} is required`
  if (values.length > most) return `too many ${name} parameters; the limit is ${most}`
  for (let i = 0; i < values.length; i++) {
    const value = values[i] as string
    const fault = values.indexOf(value) < i ? 'is given twice' : identifierFault(value)
    if (fault !== undefined) return `a ${name} ${fault}`
  }
  return undefined
}

/** The headers that let pages of any origin request ads. */
const OPEN = { 'access-control-allow-origin': '*', 'cache-control': 'no-store' }
const EXPOSED = { 'access-control-expose-headers': 'x-ad-reason, x-ad-unknown' }
const JSON_HEADERS = { ...OPEN, 'content-type': 'application/json; charset=utf-8' }
const PARSED_MAX = 2_000
const URL_LENGTH_MAX = 8_000
export const SLOTS_MAX = 20
