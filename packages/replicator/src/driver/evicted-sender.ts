import { reasonOf } from '@troupe/actor/spi'
import type { Arbiter } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { reportNotEncodable } from '../environment.ts'
import { RecentChanges } from '../exchange/recent-changes.ts'
import { Pacer } from '../recovery/pacer.ts'
import { isRuntimeKey, MIRROR_PREFIX } from '../settings.ts'
import type { Entry } from '../table/replica-table.ts'
import {
  decodeEvictedRecord,
  encodeChanges,
  encodeEvictedRecord,
  type EvictedChange,
  PAGE_BYTES,
  sizeOfChange,
} from '../wire/evicted-record.ts'
import type { Parts } from './parts.ts'

/** How long an evicted node tries to hand over. It ends before the Kubernetes template's liveness probe kills it. */
export const EVICTED_HANDOVER_MS = 30_000

/**
 * Hands the last changes of an evicted node to the remaining members, which ignore its messages. It appends them, page
 * by page, to a record in the store, from which `EvictedCollector` takes them.
 */
export class EvictedSender {
  /** Resolves when the handover has succeeded or is given up. Undefined unless one has begun. */
  whenEnded: Promise<void> | undefined
  readonly #parts: Parts
  readonly #record: Arbiter
  readonly #recent = new RecentChanges<Entry>()
  readonly #retries: Pacer
  readonly #deadline: Pacer
  /** The pages that the store does not have yet. */
  #pages: (readonly EvictedChange[])[] = []
  #lastFailure = 'the store did not reply'

  constructor(parts: Parts, record: Arbiter) {
    this.#parts = parts
    this.#record = record
    this.#retries = new Pacer(parts.env)
    this.#deadline = new Pacer(parts.env)
  }

  /** Notes a change. Pass received ones too, because their writer may crash. */
  entryChanged(entry: Entry, since: number): void {
    this.#recent.note(entry, since)
  }

  /** Drops the notes of the changes that every member has. Call it every `periodMs`. */
  tick(periodMs: number): void {
    if (!this.#parts.env.hasLeft() && this.#haveChangesSpread(periodMs)) this.#recent.beginPeriod()
  }

  /** Whether all members are in contact, and have acknowledged this node's writes up to `ms` ago. */
  #haveChangesSpread(ms: number): boolean {
    const { env, members, dissemination } = this.#parts
    if (env.isCutOff() || !members.areAllReachable) return false
    return [...dissemination.peerLags(env.now())].every(
      ({ keysBehind, oldestMs }) => keysBehind === 0 || oldestMs < ms,
    )
  }

  /**
   * Encodes the noted changes at once, and hands them over. Later writes are left out: they come from stopping actors,
   * which already run elsewhere. Call it once.
   */
  handOver(): void {
    this.whenEnded = this.#run()
  }

  async #run(): Promise<void> {
    if (this.#haveChangesSpread(0)) return
    const { log } = this.#parts.env
    this.#pages = this.#encodePages()
    const keys = keysIn(this.#pages)
    if (keys.length === 0) return
    await Promise.race([this.#appendPages(), this.#deadline.pause(EVICTED_HANDOVER_MS)])
    this.stop()
    if (this.#pages.length === 0)
      log.info({ keys: keys.length }, 'handed over the last replicated writes through the store')
    else
      log.error(
        { ...this.#countLost(keysIn(this.#pages)), reason: this.#lastFailure },
        'the last replicated writes of this node were not handed over in time, and may be lost. Check the store, and that other nodes are running',
      )
  }

  #encodePages(): (readonly EvictedChange[])[] {
    const { env, table } = this.#parts
    const pages: EvictedChange[][] = []
    const tooLarge: string[] = []
    let [totalBytes, pageBytes] = [0, Infinity]
    for (const [entry, from] of this.#recent) {
      // The remaining members have placed the shards again, and must not get this node's view of them.
      if (isRuntimeKey(entry.name) || table.find(entry.name) !== entry) continue
      if (entry.name.startsWith(MIRROR_PREFIX)) continue
      const changes = this.#encodeEntry(entry, from, BYTES_MAX - totalBytes)
      if (changes === undefined) tooLarge.push(entry.name)
      for (const change of changes ?? []) {
        if (pageBytes >= PAGE_BYTES) [pages[pages.length], pageBytes] = [[], 0]
        pages.at(-1)?.push(change)
        pageBytes += sizeOfChange(change)
        totalBytes += sizeOfChange(change)
      }
    }
    if (tooLarge.length > 0)
      env.log.error(
        { ...this.#countLost(tooLarge), bytesMax: BYTES_MAX },
        'the last replicated writes of this node are too large to hand over, and those to some keys may be lost. Make such keys durable',
      )
    return pages
  }

  /** Encodes a key's changes after `from`, or returns undefined if they exceed `bytesMax`. */
  #encodeEntry(entry: Entry, from: number, bytesMax: number): readonly EvictedChange[] | undefined {
    const { env, table, housekeeping } = this.#parts
    const { name, type, deletedAt } = entry
    if (entry.isDeleted) return [{ type: 'Deletion', name, deletedAt }]
    const mayCreate = from === 0 && !housekeeping.isIdle(entry)
    const valueType = type?.typeName ?? ''
    const changes: EvictedChange[] = []
    try {
      for (let bytes = 0; from < entry.changes;) {
        const { state, layout, upTo } = table.encodeDelta(entry, from)
        const change = { type: 'Delta', name, mayCreate, valueType, state, layout } as const
        if ((bytes += sizeOfChange(change)) > bytesMax) return undefined
        changes.push(change)
        from = upTo
      }
    } catch (error) {
      reportNotEncodable(env, name, error)
    }
    return changes
  }

  async #appendPages(): Promise<void> {
    for (let page = this.#pages[0]; page !== undefined; page = this.#pages[0]) {
      const changes = encodeChanges(page)
      while (!(await this.#tryAppend(changes))) await this.#retries.pause(RETRY_MS)
      this.#pages.shift()
    }
  }

  /** Appends one page. A request that failed may have taken effect, but merging a page twice is harmless. */
  async #tryAppend(changes: string): Promise<boolean> {
    try {
      const { version = 0, value } = (await this.#record.read()) ?? {}
      this.#lastFailure = 'no member took the earlier pages from the store'
      if (value !== undefined && value.length >= PAGE_BYTES) return false
      const page = { node: nodeKey(this.#parts.env.self), changes }
      return await this.#record.swap(
        version,
        encodeEvictedRecord([...decodeEvictedRecord(value), page]),
      )
    } catch (error) {
      this.#lastFailure = reasonOf(error)
      return false
    }
  }

  /** Counts keys whose changes are given up, and returns the fields that name them in the log. */
  #countLost(names: readonly string[]): { keys: number; names: readonly string[] } {
    for (const _ of names) this.#parts.env.counters.countRefusal('NotHandedOver')
    return { keys: names.length, names: names.slice(0, NAMES_MAX) }
  }

  stop(): void {
    this.#retries.stop()
    this.#deadline.stop()
  }
}

function keysIn(pages: readonly (readonly EvictedChange[])[]): readonly string[] {
  return [...new Set(pages.flat().map(({ name }) => name))]
}

/** About what a store and the members take within `EVICTED_HANDOVER_MS`. */
const BYTES_MAX = 64 * 1_024 * 1_024
const RETRY_MS = 100
const NAMES_MAX = 20
