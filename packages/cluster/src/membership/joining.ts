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
  readonly #otherSeeds: readonly string[]
  readonly #isFirstSeed: boolean
  readonly #silentSeedWaitMs: number
  /** Since when a majority of the seeds has reported no cluster; otherwise undefined. */
  #majorityNackedSince: number | undefined
  /** When each seed last replied that it is in no cluster, by address. */
  readonly #nacks = new Map<string, number>()
  /**
   * When each seed last replied that it is in a cluster. A recent reply prevents forming another, however long
   * admission takes.
   */
  readonly #acks = new Map<string, number>()
  #pendingJoin: { readonly to: UniqueAddress; readonly since: number } | undefined
  #isDone = false

  /** `silentSeedWaitMs` must cover the time that a minority needs to down itself. */
  constructor(selfAddress: string, seeds: readonly string[], silentSeedWaitMs: number) {
    this.#otherSeeds = [...new Set(seeds)].filter((seed) => seed !== selfAddress)
    this.#isFirstSeed = seeds.length === 0 || seeds[0] === selfAddress
    this.#silentSeedWaitMs = silentSeedWaitMs
  }

  get isDone(): boolean {
    return this.#isDone
  }

  start(): readonly JoiningEffect[] {
    if (this.#otherSeeds.length === 0) return this.#startCluster([])
    return [{ type: 'AskSeeds', addresses: this.#otherSeeds }]
  }

  onInitJoinAck(from: UniqueAddress, now: number): readonly JoiningEffect[] {
    this.#nacks.delete(from.address)
    this.#acks.set(from.address, now)
    if (this.#isDone || this.#pendingJoin !== undefined) return []
    this.#pendingJoin = { to: from, since: now }
    return [{ type: 'Join', to: from }]
  }

  onInitJoinNack(from: UniqueAddress, now: number): readonly JoiningEffect[] {
    this.#acks.delete(from.address)
    this.#nacks.set(from.address, now)
    this.#updateNackMajority(now)
    if (this.#isDone || this.#pendingJoin !== undefined || !this.#isFirstSeed) return []
    const silent = this.#silentSeeds(now)
    return silent.length === 0 ? this.#startCluster(silent) : []
  }

  onWelcome(): void {
    this.#isDone = true
    this.#pendingJoin = undefined
  }

  /** Restarts the join. The member that welcomed this node may have crashed before it gossiped that. */
  restart(): readonly JoiningEffect[] {
    this.#isDone = false
    this.#nacks.clear()
    this.#majorityNackedSince = undefined
    return [{ type: 'AskSeeds', addresses: this.#otherSeeds }]
  }

  /**
   * Repeats the join request, since the seed may still be removing this node's predecessor. After `JOIN_TIMEOUT_MS`,
   * contacts all seeds again, in case that one has crashed.
   */
  tick(now: number): readonly JoiningEffect[] {
    if (this.#isDone) return []
    if (this.#pendingJoin !== undefined) {
      const { to, since } = this.#pendingJoin
      if (now - since < JOIN_TIMEOUT_MS) return [{ type: 'Join', to }]
      this.#pendingJoin = undefined
    }
    this.#updateNackMajority(now)
    if (this.#mayStartCluster(now)) return this.#startCluster(this.#silentSeeds(now))
    return [{ type: 'AskSeeds', addresses: this.#otherSeeds }]
  }

  /** Lists the seeds that have not recently reported being in no cluster. They may have joined one since. */
  #silentSeeds(now: number): readonly string[] {
    return this.#otherSeeds.filter((address) => {
      const at = this.#nacks.get(address)
      return at === undefined || now - at >= NACK_VALID_MS
    })
  }

  /**
   * Tracks since when a majority reports no cluster. One of those seeds may have just left a cluster that has yet to
   * notice.
   */
  #updateNackMajority(now: number): void {
    const hasMajority = 2 * this.#silentSeeds(now).length < this.#otherSeeds.length + 1
    this.#majorityNackedSince = hasMajority ? (this.#majorityNackedSince ?? now) : undefined
  }

  #mayStartCluster(now: number): boolean {
    if (!this.#isFirstSeed || this.#majorityNackedSince === undefined) return false
    for (const at of [this.#majorityNackedSince, ...this.#acks.values()]) {
      if (now - at < this.#silentSeedWaitMs) return false
    }
    return true
  }

  #startCluster(silent: readonly string[]): readonly JoiningEffect[] {
    this.#isDone = true
    return [{ type: 'StartCluster', silent }]
  }
}

const JOIN_TIMEOUT_MS = 1_500
const NACK_VALID_MS = 5_000
