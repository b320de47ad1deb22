import type { DurableRecord, Header } from '../durable/durable-record.ts'
import { shortestExpiryLookup } from '../housekeeping/expiry.ts'
import { type ReplicatorSettings, tombstoneMarginMsOf } from '../settings.ts'
import type { ReplicaTable } from '../table/replica-table.ts'
import { decodeFact } from '../wire/facts.ts'

/** What the cluster has done since a stored copy was last written. */
export interface Absence {
  /** Peers may have dropped tombstones older than this wall-clock time. */
  readonly forgottenBefore: number
  /** How long the cluster has run since the copy's process left it. Undefined if it has no record of that. */
  readonly outlivedMs: number | undefined
}

/** Decides which records of one stored copy would undo an expiry, or delete a key that was created again. */
export class RestoreRules {
  readonly #table: ReplicaTable
  readonly #tombstoneMarginMs: number
  readonly #unsentKeys: ReadonlySet<string> | undefined
  readonly #expiryMsOf: (name: string) => number
  /** Returns a key's `expireAfterMs`: the current setting or that of the copy's process, whichever is shorter. */
  readonly #writerExpiryMsOf: (name: string) => number

  constructor(settings: ReplicatorSettings, table: ReplicaTable, header: Header | undefined) {
    const facts = header?.ages?.map((age) => decodeFact(age, 0)) ?? []
    const ofWriter = facts.filter(({ at }) => at === 0)
    this.#table = table
    this.#tombstoneMarginMs = tombstoneMarginMsOf(settings)
    this.#unsentKeys = header?.unsent && new Set(header.unsent)
    this.#expiryMsOf = shortestExpiryLookup(settings.expireAfterMs, facts)
    this.#writerExpiryMsOf = shortestExpiryLookup(settings.expireAfterMs, ofWriter)
  }

  mayExpire(name: string): boolean {
    return this.#expiryMsOf(name) < Infinity
  }

  isObsolete(record: DurableRecord, { forgottenBefore, outlivedMs }: Absence): boolean {
    // If the cluster kept running without the copy, it may be about to forget an old deletion, so restoring one needs a
    // safety margin. After a full restart, no margin is needed.
    if (record.type === 'Deletion')
      return (
        record.deletedAt <
        forgottenBefore + (outlivedMs === undefined ? 0 : this.#tombstoneMarginMs)
      )
    const { name } = record
    if (outlivedMs === undefined || !this.mayExpire(name)) return false
    // Discard the stored value in two cases: the peers had received it before its node shut down, or they lack the key
    // and have had time to expire it. Peers expire nothing for one period after a crash, so a key that they lack before
    // then was never replicated, and is kept.
    if (this.#unsentKeys?.has(name) === false) return true
    return outlivedMs >= this.#writerExpiryMsOf(name) && !this.#table.find(name)
  }
}
