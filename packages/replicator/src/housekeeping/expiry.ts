import { isRuntimeKey, KeyPatterns } from '../settings.ts'
import type { Entry } from '../table/replica-table.ts'
import type { Fact } from '../wire/facts.ts'

type AfterMs = Readonly<Record<string, number>>

/**
 * The last known use of each key that expires.
 *
 * Invariant: for every use, some member knows a time that is no earlier. A node that leaves hands its times
 * over, and if it does not, the others assume that it used every key. Each member can veto an expiry.
 */
export class Expiry {
  readonly #idleTimeouts: KeyPatterns<number>
  readonly #findEntry: (name: string) => Entry | undefined
  /** Each key's last use. Kept by name, because the time can arrive before the key. */
  readonly #lastUsedAt = new Map<string, number>()
  readonly #shortestTimeoutMs: number
  #sweepCursor: Iterator<string> | undefined
  #allUsedAt = -Infinity
  readonly isEnabled: boolean

  constructor(afterMs: AfterMs, find: (name: string) => Entry | undefined) {
    this.#idleTimeouts = new KeyPatterns(Object.entries(afterMs))
    this.#findEntry = find
    this.#shortestTimeoutMs = Math.min(...Object.values(afterMs))
    this.isEnabled = Object.keys(afterMs).length > 0
  }

  /** Returns the key's idle timeout, or Infinity if it never expires. */
  idleTimeoutMs(name: string): number {
    const afterMs = this.isEnabled ? this.#idleTimeouts.find(name) : undefined
    return afterMs === undefined || isRuntimeKey(name) ? Infinity : afterMs
  }

  /** Treats every key as used at time `at`. */
  markAllUsed(at: number): void {
    this.#allUsedAt = Math.max(this.#allUsedAt, at)
  }

  markUsed(name: string, at: number): void {
    if (this.idleTimeoutMs(name) < Infinity)
      this.#lastUsedAt.set(name, Math.max(this.#lastUsedAt.get(name) ?? at, at))
  }

  /** Records a local use of an expiring key. */
  markUsedNow(name: string, now: number): void {
    this.#lastUsedAt.set(name, now)
  }

  forget(name: string): void {
    this.#lastUsedAt.delete(name)
  }

  /**
   * Drops the last-use times of keys that were deleted, or never arrived. With many keys, each call checks the next
   * batch.
   */
  sweep(now: number): void {
    this.#sweepCursor ??= this.#lastUsedAt.keys()
    for (let left = Math.max(SWEEP_KEYS, this.#lastUsedAt.size / 10); left > 0; left--) {
      const { done, value: name } = this.#sweepCursor.next()
      if (done) return (this.#sweepCursor = undefined)
      if (this.#findEntry(name)?.isDeleted ?? this.#hasIdledTooLong(name, now))
        this.#lastUsedAt.delete(name)
    }
  }

  isIdle(entry: Entry, now: number): boolean {
    return !entry.isDeleted && this.#hasIdledTooLong(entry.name, now)
  }

  *idleKeys(now: number): Generator<string> {
    for (const [name, usedAt] of this.#lastUsedAt)
      if (now - usedAt >= this.#shortestTimeoutMs && this.#hasIdledTooLong(name, now)) yield name
  }

  /** Yields the last-use times that keep these keys from expiring, as facts to send or store. */
  *lastUseFacts(now: number, names: Iterable<string> = this.#lastUsedAt.keys()): Generator<Fact> {
    if (this.#allUsedAt > -Infinity) yield { kind: 'AllUsed', at: this.#allUsedAt }
    for (const name of names) {
      const at = this.#lastUsedAt.get(name) ?? -Infinity
      if (at > this.#allUsedAt && now - at < this.idleTimeoutMs(name))
        yield { kind: 'Used', name, at }
    }
  }

  #hasIdledTooLong(name: string, now: number): boolean {
    const usedAt = this.#lastUsedAt.get(name)
    return (
      usedAt !== undefined && now - Math.max(usedAt, this.#allUsedAt) >= this.idleTimeoutMs(name)
    )
  }
}

/** Returns a lookup of each key's shortest expiry under the current setting and those in `facts`. */
export function shortestExpiryLookup(
  current: AfterMs,
  facts: readonly Fact[],
): (name: string) => number {
  const recent = facts.flatMap((fact) => (fact.kind === 'Expires' ? [fact.afterMs] : []))
  const all = [current, ...recent].map((afterMs) => new Expiry(afterMs, () => undefined))
  // A stored Infinity comes back from JSON as null.
  return (name) => Math.min(...all.map((expiry) => expiry.idleTimeoutMs(name) ?? Infinity))
}

const SWEEP_KEYS = 20_000
