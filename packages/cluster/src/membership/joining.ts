import type { UniqueAddress } from '../node-address.ts'

export type JoiningEffect =
  | { readonly type: 'AskSeeds'; readonly addresses: readonly string[] }
  | { readonly type: 'Join'; readonly to: UniqueAddress }
  /** `silent` lists the seeds that have not replied, and so might be in a cluster. */
  | { readonly type: 'StartCluster'; readonly silent: readonly string[] }

/**
 * The state machine by which a node finds its cluster.
 *
 * The node contacts all seeds, and joins through the first that reports a cluster. Only the first seed in the list may
 * form a new cluster, or nodes that start together would each form one. It does so at once if all other seeds report no
 * cluster. A silent seed may be in a cluster behind a partition, and a second cluster would run the same entities. So
 * the first seed then waits until a majority of the seeds, itself included, have reported no cluster for long enough
 * that a minority would have downed itself.
 */
export class Joining {
  readonly #others: readonly string[]
  readonly #isFirst: boolean
  readonly #patienceMs: number
  /** Since when a majority of the seeds has reported no cluster; otherwise undefined. */
  #hasNoneSince: number | undefined
  /** When each seed last replied that it is in no cluster, by address. */
  readonly #nacks = new Map<string, number>()
  /**
   * When each seed last replied that it is in a cluster. A recent reply prevents forming another, however long
   * admission takes.
   */
  readonly #acks = new Map<string, number>()
  #joining: { readonly to: UniqueAddress; readonly since: number } | undefined
  #isDone = false

  /** `patienceMs` is the wait for silent seeds. It must cover the time that a minority needs to down itself. */
  constructor(selfAddress: string, seeds: readonly string[], patienceMs: number) {
    this.#others = [...new Set(seeds)].filter((seed) => seed !== selfAddress)
    this.#isFirst = seeds.length === 0 || seeds[0] === selfAddress
    this.#patienceMs = patienceMs
  }

  get isDone(): boolean {
    return this.#isDone
  }

  start(): readonly JoiningEffect[] {
    if (this.#others.length === 0) return this.#startCluster([])
    return [{ type: 'AskSeeds', addresses: this.#others }]
  }

  acked(from: UniqueAddress, now: number): readonly JoiningEffect[] {
    this.#nacks.delete(from.address)
    this.#acks.set(from.address, now)
    if (this.#isDone || this.#joining !== undefined) return []
    this.#joining = { to: from, since: now }
    return [{ type: 'Join', to: from }]
  }

  nacked(from: UniqueAddress, now: number): readonly JoiningEffect[] {
    this.#acks.delete(from.address)
    this.#nacks.set(from.address, now)
    this.#countNone(now)
    if (this.#isDone || this.#joining !== undefined || !this.#isFirst) return []
    const silent = this.#silentAt(now)
    return silent.length === 0 ? this.#startCluster(silent) : []
  }

  welcomed(): void {
    this.#isDone = true
    this.#joining = undefined
  }

  /** Restarts the join. The member that welcomed this node may have crashed before it gossiped that. */
  again(): readonly JoiningEffect[] {
    this.#isDone = false
    this.#nacks.clear()
    this.#hasNoneSince = undefined
    return [{ type: 'AskSeeds', addresses: this.#others }]
  }

  /**
   * Repeats the join request, since the seed may still be removing this node's predecessor. After `JOIN_PATIENCE_MS`,
   * contacts all seeds again, in case that one has crashed.
   */
  tick(now: number): readonly JoiningEffect[] {
    if (this.#isDone) return []
    if (this.#joining !== undefined) {
      const { to, since } = this.#joining
      if (now - since < JOIN_PATIENCE_MS) return [{ type: 'Join', to }]
      this.#joining = undefined
    }
    this.#countNone(now)
    if (this.#mayStart(now)) return this.#startCluster(this.#silentAt(now))
    return [{ type: 'AskSeeds', addresses: this.#others }]
  }

  /** Lists the seeds that have not recently reported being in no cluster. They may have joined one since. */
  #silentAt(now: number): readonly string[] {
    return this.#others.filter((address) => {
      const at = this.#nacks.get(address)
      return at === undefined || now - at >= NACK_VALID_MS
    })
  }

  /**
   * Tracks since when a majority reports no cluster. One of those seeds may have just left a cluster that has yet to
   * notice.
   */
  #countNone(now: number): void {
    const hasMajority = 2 * this.#silentAt(now).length < this.#others.length + 1
    this.#hasNoneSince = hasMajority ? (this.#hasNoneSince ?? now) : undefined
  }

  #mayStart(now: number): boolean {
    if (!this.#isFirst || this.#hasNoneSince === undefined) return false
    for (const at of [this.#hasNoneSince, ...this.#acks.values()]) {
      if (now - at < this.#patienceMs) return false
    }
    return true
  }

  #startCluster(silent: readonly string[]): readonly JoiningEffect[] {
    this.#isDone = true
    return [{ type: 'StartCluster', silent }]
  }
}

const JOIN_PATIENCE_MS = 1_500
const NACK_VALID_MS = 5_000
