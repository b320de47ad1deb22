import { runOutsideAsyncContext, MetricSources, RateLimitedLog } from '@troupe/actor/spi'
import type { User } from '../../api/live-types.ts'
import type { RunningNode } from '../../node/running-node.ts'
import { Close } from '../../sockets/platform.ts'
import { Allowance } from './allowance.ts'
import type { Audience } from './refusals.ts'

export interface Entrance {
  readonly audience: Audience
  /** Resolves with a user, true for a service, or undefined to refuse the token. */
  identify(token: string | undefined): Promise<User | true | undefined>
}

export interface Member {
  readonly bufferedBytes: number
  tick(now: number): void
  close(code: number, reason: string): void
  abort(reason: string): void
}

/** The resources that one user occupies on a node. Unfinished calls count even after their connection has closed. */
export interface Usage {
  connections: number
  calls: number
  characters: number
}

export class Sessions {
  readonly node: RunningNode
  readonly log: RateLimitedLog
  readonly all: Set<Member> = new Set()
  /** Unauthenticated sessions, oldest first. */
  readonly anonymous: Set<Member> = new Set()
  readonly metrics: { refusals: number; dropped: number } = { refusals: 0, dropped: 0 }
  readonly #users = new Map<string, Usage>()
  /** Rate limits by user. They outlast connections, so reconnecting gives no new burst. */
  readonly #allowances = new Map<string, Allowance>()
  /** Pending `authenticate` calls, by token. */
  readonly #checks = new Map<string, { readonly user: Promise<unknown>; readonly until: number }>()
  /** The total size of incomplete frames, and of frames that clients have not read. */
  #bufferedBytes = 0
  #callCharacters = 0
  /**
   * The limit on `#bufferedBytes`. Also, watches with large arguments are refused once the arguments of all users' open
   * calls and watches (`#callCharacters`) reach this size.
   */
  readonly #bytesMax: number
  #isTicking = false

  static of(node: RunningNode): Sessions {
    let sessions = byNode.get(node)
    if (sessions === undefined) byNode.set(node, (sessions = new Sessions(node)))
    return sessions
  }

  private constructor(node: RunningNode) {
    const { system } = node
    this.node = node
    this.#bytesMax = Math.max(node.budget.waitingBytesMax, BYTES_MIN)
    this.log = new RateLimitedLog(system.log, system.platform.clock)
    MetricSources.get(system).add<Sessions>({
      counts: () => this,
      figures: [
        ['live_connections', 'Open WebSockets of users and services.', (m) => m.all.size],
        [
          'live_subscriptions',
          'Open watches and follows of the clients of this node.',
          (m) => m.node.hub.subscriptions,
        ],
        [
          'live_refusals_total',
          'Calls and subscriptions on a WebSocket that ended with an error.',
          (m) => m.metrics.refusals,
        ],
        [
          'live_dropped_total',
          'WebSockets that this node closed or refused.',
          (m) => m.metrics.dropped,
        ],
      ],
    })
  }

  add(session: Member): void {
    this.all.add(session)
    this.anonymous.add(session)
    const [oldest] = this.anonymous
    // Evict the oldest unauthenticated session, so that connections that never send a token cannot lock out new
    // clients.
    if (this.anonymous.size > ANONYMOUS_MAX || this.all.size > CONNECTIONS_MAX)
      oldest?.close(Close.unavailable, 'the node has too many connections')
    if (this.#isTicking) return
    this.#isTicking = true
    void runOutsideAsyncContext(() => this.#tickAll())
  }

  /** Checks a token. A client that gives up on a slow check and reconnects waits for that same check. */
  authenticate(token: string): Promise<unknown> {
    const { node } = this
    const now = node.timers.elapsed()
    const earlier = this.#checks.get(token)
    if (earlier !== undefined && now < earlier.until) return earlier.user
    const user = (async () => await node.app.authenticate?.({ token }, node))().finally(() => {
      if (this.#checks.get(token)?.user === user) this.#checks.delete(token)
    })
    this.#checks.set(token, { user, until: now + CHECK_MS })
    return user
  }

  use(user: string, { connections = 0, calls = 0, characters = 0 }: Partial<Usage>): Usage {
    const usage = this.#users.get(user) ?? { connections: 0, calls: 0, characters: 0 }
    usage.connections += connections
    usage.calls += calls
    usage.characters += characters
    this.#callCharacters += characters
    if (usage.connections + usage.calls === 0) this.#users.delete(user)
    else this.#users.set(user, usage)
    return usage
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  /** Takes `cost` from the allowance that all connections of a user share. Returns false if it is used up. */
  spend(user: string, cost: number, now: number): boolean {
    const allowance = this.#allowances.get(user) ?? new Allowance(USER_RATE, now)
    this.#allowances.set(user, allowance)
    return allowance.spend(cost, now)
  }

  /**
   * Whether the node's memory budget is exhausted, and this user holds at least half of `waitingBytesMax`. Arguments
   * count triple, because a call keeps three copies of them.
   */
  fillsNode({ characters }: Usage): boolean {
    const { budget } = this.node
    return budget.isFull && 3 * characters >= budget.waitingBytesMax / 2
  }

  get hasRoom(): boolean {
    return this.#callCharacters < this.#bytesMax
  }

  /** Counts buffered bytes. Beyond the node's limit, closes the connections that hold the most. */
  buffered(bytes: number): void {
    this.#bufferedBytes += bytes
    if (bytes <= 0 || this.#bufferedBytes <= this.#bytesMax) return
    for (const session of [...this.all].sort((a, b) => b.bufferedBytes - a.bufferedBytes)) {
      if (this.#bufferedBytes <= 0.75 * this.#bytesMax) return
      session.abort('the node is short of memory, and this connection holds the most')
    }
  }

  async #tickAll(): Promise<void> {
    const { timers } = this.node
    while (this.all.size > 0 && !timers.isStopped) {
      await timers.sleep(TICK_MS)
      const now = timers.elapsed()
      for (const session of this.all) session.tick(now)
      for (const [token, { until }] of this.#checks) if (until <= now) this.#checks.delete(token)
      for (const [user, allowance] of this.#allowances)
        if (allowance.isFull(now)) this.#allowances.delete(user)
    }
    this.#isTicking = false
  }
}

export function userEntrance(node: RunningNode): Entrance {
  return {
    audience: 'User',
    async identify(token) {
      const user: unknown = token ? await Sessions.of(node).authenticate(token) : undefined
      // Convert the result to an object, because `true` from `authenticate` would otherwise admit the client as a
      // service.
      return user === undefined || user === null || user === false
        ? undefined
        : (Object(user) as User)
    },
  }
}

const byNode = new WeakMap<RunningNode, Sessions>()
const CONNECTIONS_MAX = 50_000
const ANONYMOUS_MAX = 5_000
/** The lowest buffer limit, which fits a few of the largest frames. */
const BYTES_MIN = 16 * 1024 * 1024
/** After this long, an `authenticate` call is presumed hung. */
const CHECK_MS = 60_000
/** A user's rate limit across connections, in cost units per second. A small frame costs about 1. */
const USER_RATE = 2_000
const TICK_MS = 1_000
