/**
 * Decides when a node scans an entity type for its mirrors. Pure. All times are monotonic.
 *
 * A member that has gone may have stored a change without copying it, or may have run another function. A write that
 * lands after its writer gave up is found by the periodic scan.
 */
export class ScanSchedule {
  #members: ReadonlySet<string> = new Set()
  /** Since when a change may be missing that only a scan finds. */
  #dueSince: number | undefined
  /** Whether only this node knows of that change. */
  #isOwn = false
  #running: { readonly startedAt: number; readonly dueSince: number | undefined } | undefined
  #periodicAt = 0
  /** Whether the store has failed since the last scan began. */
  #hasFailed = false

  /** Since when a scan has been needed that has not ended. Undefined for a periodic one. */
  get behindSince(): number | undefined {
    return this.#running?.dueSince ?? this.#dueSince
  }

  get isScanning(): boolean {
    return this.#running !== undefined
  }

  /** Notes the current members, by uid. */
  observe(members: ReadonlySet<string>, now: number): void {
    if (!this.#members.isSubsetOf(members)) this.#dueSince ??= now
    this.#members = members
  }

  /** Demands a scan by this node. */
  request(now: number): void {
    this.#dueSince ??= now
    this.#isOwn = true
  }

  /** Notes that the store has failed. Writes then land late, and the scan's duration does not tell its cost. */
  storeFailed(): void {
    this.#hasFailed = true
  }

  /** Returns who should scan now: this node, the one that scans for the whole cluster, or none. */
  next(now: number): 'ThisNode' | 'Scanner' | undefined {
    if (this.#isOwn) return 'ThisNode'
    return this.#dueSince !== undefined || now >= this.#periodicAt ? 'Scanner' : undefined
  }

  /** Notes that a scan begins, or is left to another node. It covers only what has happened so far. */
  started(now: number): void {
    this.#running = { startedAt: now, dueSince: this.#dueSince }
    this.#dueSince = undefined
    this.#isOwn = this.#hasFailed = false
  }

  ended(now: number): void {
    const scanMs = now - (this.#running?.startedAt ?? now)
    const pauseMs = this.#hasFailed ? 0 : PAUSE_FACTOR * scanMs
    this.#periodicAt = now + Math.min(Math.max(pauseMs, PAUSE_MS_MIN), PAUSE_MS_MAX)
    this.#running = undefined
  }
}

/** Periodic scans take about a hundredth of the time. */
const PAUSE_FACTOR = 100
const PAUSE_MS_MIN = 60_000
const PAUSE_MS_MAX = 600_000
