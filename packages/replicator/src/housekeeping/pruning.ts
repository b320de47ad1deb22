export interface PruningHost {
  /** Has this node take over what `gone` wrote; returns the changes of each key that this made. */
  takeOver(gone: string): ReadonlyMap<string, number>
  /** True when all other members have the key's changes up to `upTo`. */
  hasArrived(name: string, upTo: number): boolean
  /** Has all members, this one included, drop the names of replicas that were taken over. */
  forget(gone: readonly string[]): void
}

export interface PruningSettings {
  /** How long nobody may have been unreachable before what a removed member wrote has spread, in milliseconds. */
  readonly pruneAfterMs: number
  /** How long after the removal its name is dropped at the earliest, in milliseconds. */
  readonly forgetAfterMs: number
}

/**
 * Forgets members that are gone: values that keep something for every replica that ever wrote (counters
 * keep a number) would grow with each restart of each node.
 *
 * The leader takes over what such a replica has written, which spreads like any change; once everybody
 * has that, everybody drops the name, and is told so a few times. The clock runs only while all members
 * can be reached, so that nobody still has something that the others have not heard of. Every member
 * keeps count, since any of them may come to lead.
 */
export class Pruning {
  readonly #host: PruningHost
  readonly #settings: PruningSettings
  readonly #gone = new Map<string, Gone>()
  #tickedAt: number | undefined

  constructor(host: PruningHost, settings: PruningSettings) {
    this.#host = host
    this.#settings = settings
  }

  /**
   * `replica` will never write again. `isOwn`: perhaps only this node knows, because it was this node
   * before it started again, as all may have done at once, or a client that was no member. So this one
   * acts itself, unless the leader has.
   */
  removed(replica: string, isOwn: boolean = false): void {
    if (this.#gone.has(replica)) return
    this.#gone.set(replica, { isOwn, ageMs: 0, changes: undefined, told: 0 })
    const [oldest] = this.#gone.keys()
    if (this.#gone.size > GONE_MAX && oldest !== undefined) this.#gone.delete(oldest)
  }

  /** `leads`: this node acts for all; `isQuiet`: all members can be reached. */
  tick(
    now: number,
    { leads, isQuiet }: { readonly leads: boolean; readonly isQuiet: boolean },
  ): void {
    const elapsedMs = now - (this.#tickedAt ?? now)
    this.#tickedAt = now
    if (!isQuiet) return
    const forgettable: string[] = []
    for (const [replica, gone] of this.#gone) {
      gone.ageMs += elapsedMs
      if (gone.ageMs > 4 * Math.max(this.#settings.forgetAfterMs, this.#settings.pruneAfterMs)) {
        // Whoever leads has seen to it.
        this.#gone.delete(replica)
      } else if ((leads || gone.isOwn) && this.#isTakenOver(replica, gone)) {
        forgettable.push(replica)
        if (++gone.told === TOLD_MAX) this.#gone.delete(replica)
      }
    }
    if (forgettable.length > 0) this.#host.forget(forgettable)
  }

  #isTakenOver(replica: string, gone: Gone): boolean {
    const { pruneAfterMs, forgetAfterMs } = this.#settings
    if (gone.ageMs < (gone.isOwn ? 2 * pruneAfterMs : pruneAfterMs)) return false
    if (gone.changes === undefined) {
      gone.changes = this.#host.takeOver(replica)
      return false
    }
    if (gone.ageMs < forgetAfterMs) return false
    for (const [name, upTo] of gone.changes) {
      if (!this.#host.hasArrived(name, upTo)) return false
    }
    return true
  }
}

interface Gone {
  readonly isOwn: boolean
  /** Time since the removal in which all members could be reached. */
  ageMs: number
  /** What taking over has changed here; undefined before. */
  changes: ReadonlyMap<string, number> | undefined
  /** How often the others were told to forget it. */
  told: number
}

const GONE_MAX = 1_000
const TOLD_MAX = 5
