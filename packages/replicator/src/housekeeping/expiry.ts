import type { Entry } from '../replica-table.ts'
import { isRuntimeKey, KeyPatterns } from '../settings.ts'
import type { Fact } from './ages.ts'

type AfterMs = Readonly<Record<string, number>>

/**
 * The last known use of each key that expires.
 *
 * Invariant: for every use, some member knows a time that is no earlier. A node that leaves hands its times
 * over, and if it does not, the others assume that it used every key. Each member can veto an expiry.
 */
export class Expiry {
  readonly #afterMs: KeyPatterns<number>
  readonly #find: (name: string) => Entry | undefined
  /** Each key's last use. Kept by name, because the time can arrive before the key. */
  readonly #usedAt = new Map<string, number>()
  readonly #shortestMs: number
  #unswept: Iterator<string> | undefined
  #allUsedAt = -Infinity
  readonly isEnabled: boolean

  constructor(afterMs: AfterMs, find: (name: string) => Entry | undefined) {
    this.#afterMs = new KeyPatterns(Object.entries(afterMs))
    this.#find = find
    this.#shortestMs = Math.min(...Object.values(afterMs))
    this.isEnabled = Object.keys(afterMs).length > 0
  }

  /** Returns the key's idle timeout, or Infinity if it never expires. */
  afterMs(name: string): number {
    const afterMs = this.isEnabled ? this.#afterMs.find(name) : undefined
    return afterMs === undefined || isRuntimeKey(name) ? Infinity : afterMs
  }

  /** Treats every key as used at time `at`. */
  restartAll(at: number): void {
    this.#allUsedAt = Math.max(this.#allUsedAt, at)
  }

  used(name: string, at: number): void {
    if (this.afterMs(name) < Infinity)
      this.#usedAt.set(name, Math.max(this.#usedAt.get(name) ?? at, at))
  }

  /** Records a local use of an expiring key. */
  usedNow(name: string, now: number): void {
    this.#usedAt.set(name, now)
  }

  forget(name: string): void {
    this.#usedAt.delete(name)
  }

  /**
   * Drops the last-use times of keys that were deleted, or never arrived. With many keys, each call checks the next
   * batch.
   */
  sweep(now: number): void {
    this.#unswept ??= this.#usedAt.keys()
    for (let left = Math.max(SWEEP_KEYS, this.#usedAt.size / 10); left > 0; left--) {
      const { done, value: name } = this.#unswept.next()
      if (done) return (this.#unswept = undefined)
      if (this.#find(name)?.isDeleted ?? this.#isDue(name, now)) this.#usedAt.delete(name)
    }
  }

  isIdle(entry: Entry, now: number): boolean {
    return !entry.isDeleted && this.#isDue(entry.name, now)
  }

  *idle(now: number): Generator<string> {
    for (const [name, usedAt] of this.#usedAt)
      if (now - usedAt >= this.#shortestMs && this.#isDue(name, now)) yield name
  }

  /** Yields the last-use times that keep these keys from expiring, as facts to send or store. */
  *facts(now: number, names: Iterable<string> = this.#usedAt.keys()): Generator<Fact> {
    if (this.#allUsedAt > -Infinity) yield { kind: 'AllUsed', at: this.#allUsedAt }
    for (const name of names) {
      const at = this.#usedAt.get(name) ?? -Infinity
      if (at > this.#allUsedAt && now - at < this.afterMs(name)) yield { kind: 'Used', name, at }
    }
  }

  #isDue(name: string, now: number): boolean {
    const usedAt = this.#usedAt.get(name)
    return usedAt !== undefined && now - Math.max(usedAt, this.#allUsedAt) >= this.afterMs(name)
  }
}

/** Returns a lookup of each key's shortest expiry under the current setting and those in `facts`. */
export function shortestExpiry(current: AfterMs, facts: readonly Fact[]): (name: string) => number {
  const recent = facts.flatMap((fact) => (fact.kind === 'Expires' ? [fact.afterMs] : []))
  const all = [current, ...recent].map((afterMs) => new Expiry(afterMs, () => undefined))
  // A stored Infinity comes back from JSON as null.
  return (name) => Math.min(...all.map((expiry) => expiry.afterMs(name) ?? Infinity))
}

const SWEEP_KEYS = 20_000
