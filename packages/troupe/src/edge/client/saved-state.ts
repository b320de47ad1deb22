import { asEdgeError, EdgeError } from '../errors.ts'
import { READS_MAX } from '../protocol.ts'
import { Ledger, ledgerCodec, type LedgerRecord } from './ledger.ts'
import { cacheCodec, type Cached } from './mirror.ts'
import { type EdgePlatform, within } from './platform.ts'
import { decodeRecord, type EdgeStorage, encodeRecord } from './storage.ts'

/** An edge client's stored records, cached in memory. Transactions run serially, and queued changes are batched. */
export class SavedState {
  readonly storage: EdgeStorage
  readonly cache: Map<string, Cached> = new Map()
  readonly #place: string
  readonly #platform: EdgePlatform
  readonly #unsaved = new Map<string, Cached>()
  #ledger: LedgerRecord | undefined
  #encoded: { readonly record: LedgerRecord; readonly bytes: Uint8Array } | undefined
  #tail: Promise<unknown> = Promise.resolve()
  #batch: { readonly steps: ((ledger: Ledger) => void)[]; readonly done: Promise<void> } | undefined
  #nextCacheWrite: Promise<void> | undefined

  static async load(
    storage: EdgeStorage,
    place: string,
    platform: EdgePlatform,
  ): Promise<SavedState> {
    const saved = new SavedState(storage, place, platform)
    try {
      await saved.#inTurn(() =>
        storage.update('cache', (stored) => {
          addLatest(saved.cache, saved.#readCache(stored))
          return undefined
        }),
      )
      await saved.change(() => {})
      return saved
    } catch (error) {
      await storage.close?.()
      throw error
    }
  }

  private constructor(storage: EdgeStorage, place: string, platform: EdgePlatform) {
    this.storage = storage
    this.#place = place
    this.#platform = platform
  }

  get ledger(): LedgerRecord {
    return this.#ledger as LedgerRecord
  }

  /**
   * Applies `step` to the ledger and resolves once the ledger is stored. If `step` throws, the other steps in its batch
   * still succeed.
   */
  async change<T>(step: (ledger: Ledger) => T): Promise<T> {
    const { steps, done } = (this.#batch ??= {
      steps: [],
      done: this.#inTurn(() => this.#commit()),
    })
    if (steps.length >= STEPS_MAX)
      throw new EdgeError(
        'STORAGE_FAILED',
        `${STEPS_MAX} updates are waiting for ${this.#place}; await them before making more`,
      )
    const outcome: { value?: T; error?: unknown } = {}
    steps.push((ledger) => {
      try {
        outcome.value = step(ledger)
      } catch (error) {
        outcome.error = error
      }
    })
    await done
    if ('error' in outcome) throw outcome.error
    return outcome.value as T
  }

  /** Merges `entries` into the stored cache, keeping other tabs' entries. Waits for earlier transactions. */
  saveCache(entries: readonly (readonly [string, Cached])[]): Promise<void> {
    addLatest(this.cache, entries)
    addLatest(this.#unsaved, entries)
    return (this.#nextCacheWrite ??= this.#inTurn(async () => {
      this.#nextCacheWrite = undefined
      const written = [...this.#unsaved]
      if (written.length === 0) return
      await this.storage.update('cache', (stored) => {
        const cache = new Map(stored === undefined ? this.cache : this.#readCache(stored))
        addLatest(cache, written)
        return encodeRecord(cacheCodec, cache)
      })
      for (const [name, cached] of written)
        if (this.#unsaved.get(name) === cached) this.#unsaved.delete(name)
    }))
  }

  close(): Promise<void> {
    return this.#inTurn(async () => this.storage.close?.())
  }

  #readCache(stored: Uint8Array | undefined): ReadonlyMap<string, Cached> {
    return stored === undefined
      ? new Map()
      : decodeRecord(cacheCodec, stored, `"cache" in ${this.#place}`)
  }

  /** Decodes the stored ledger. The storage usually still holds this client's last write, which needs no checksum. */
  #readLedger(stored: Uint8Array): LedgerRecord {
    const last = this.#encoded
    if (last && isSameBytes(last.bytes, stored)) return last.record
    return decodeRecord(ledgerCodec, stored, `"counts" in ${this.#place}`)
  }

  async #commit(): Promise<void> {
    const steps = this.#batch?.steps ?? []
    this.#batch = undefined
    let next: LedgerRecord | undefined
    await this.storage.update('counts', (bytes, isCopy) => {
      const stored = bytes === undefined ? undefined : this.#readLedger(bytes)
      const ledger = new Ledger(stored, () => this.#platform.secret())
      if (this.#ledger) ledger.recover(this.#ledger)
      else if (isCopy) ledger.rotate()
      for (const step of steps) step(ledger)
      next = ledger.toRecord()
      if (next === stored) return undefined
      this.#encoded = { record: next, bytes: encodeRecord(ledgerCodec, next) }
      return this.#encoded.bytes
    })
    this.#ledger = next
  }

  async #inTurn(transaction: () => Promise<void>): Promise<void> {
    const done = this.#tail.then(transaction)
    this.#tail = done.catch(() => {})
    try {
      await within(
        this.#platform,
        STORAGE_MS,
        done,
        () =>
          new EdgeError(
            'EDGE_TIMED_OUT',
            `${this.#place} did not respond within ${STORAGE_MS} ms; the change may still be stored`,
          ),
      )
    } catch (cause) {
      throw asEdgeError(cause, 'STORAGE_FAILED', `cannot use ${this.#place}`)
    }
  }
}

function isSameBytes(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false
  // A loop, because `every` makes a call for each byte.
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false
  return true
}

function addLatest(cache: Map<string, Cached>, entries: Iterable<readonly [string, Cached]>): void {
  for (const [name, cached] of entries) {
    cache.delete(name)
    cache.set(name, cached)
  }
  for (const name of cache.keys()) if (cache.size > 2 * READS_MAX) cache.delete(name)
}

const STEPS_MAX = 100_000
const STORAGE_MS = 30_000
