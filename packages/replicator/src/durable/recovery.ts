import { reasonOf, type TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'
import { ReplicatorError } from '../errors.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import { factOf } from '../housekeeping/ages.ts'
import { shortestExpiry } from '../housekeeping/expiry.ts'
import { Entry, isRefusal, ReplicaTable } from '../replica-table.ts'
import type { DurableKeys } from './durable-keys.ts'
import {
  decodeHeader,
  decodeRecord,
  type DurableRecord,
  type Header,
  HEADER_ID,
} from './durable-record.ts'
import type { StaleDeletions } from './stale-deletions.ts'

/** The outcome of loading durable keys after the node was down for about `tombstoneMs` or longer. */
export interface Return {
  readonly awayMs: number
  /** Whether the store was restored. That is safe only if peers still remember every removal that it missed. */
  readonly isTakenBack: boolean
  /** The number of stored keys. */
  readonly keys: number
  /**
   * The keys whose stored changes were discarded although the cluster lacks them. Those changes were either removed
   * since, or never replicated.
   */
  readonly lost: readonly string[]
}

/**
 * Restores durable keys from the store when the node starts.
 *
 * Most values are merged at once. Three kinds of record are set aside until the other members have sent their data and
 * reported how far back their tombstones reach:
 *
 * - Values so old that they could resurrect removed entries.
 * - Deletions, which could destroy a key that was recreated since.
 * - Keys that may have expired, unless the application uses them first.
 */
export class Recovery {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #keys: DurableKeys
  readonly #dissemination: Pick<Dissemination, 'forget' | 'written'>
  readonly #staleDeletions: StaleDeletions | undefined
  /**
   * When the process that last wrote this store was last known to be alive, on the wall clock. Infinity for a new
   * store.
   */
  #aliveAt = Infinity
  #isOld = false
  #unsent: ReadonlySet<string> | undefined
  #expiryMsOf: (name: string) => number = () => Infinity
  /** Returns a key's `expireAfterMs`: the current setting or the one before the restart, whichever is shorter. */
  #laterExpiryMsOf: (name: string) => number = () => Infinity
  /**
   * The stored records of keys that may have expired while the node was down. They wait here until the application uses
   * the key or the initial sync ends.
   */
  #unused = new Map<string, SetAside[]>()
  #aside: Iterable<SetAside> = []
  #scratch: ReplicaTable | undefined
  /** Caches the results of `storedEntry`. */
  readonly #decoded = new WeakMap<SetAside[], Entry | undefined>()
  #resting: TimerTask | undefined
  #hasFailed = false
  #isOver = false

  constructor(
    env: Environment,
    table: ReplicaTable,
    keys: DurableKeys,
    dissemination: Pick<Dissemination, 'forget' | 'written'>,
    staleDeletions?: StaleDeletions,
  ) {
    this.#staleDeletions = staleDeletions
    this.#env = env
    this.#table = table
    this.#keys = keys
    this.#dissemination = dissemination
  }

  /**
   * Loads the store, and returns its header, if any. Rejects with STORE_NOT_LOADED if any record is unusable. A retry
   * pauses first.
   */
  async load(): Promise<Header | undefined> {
    if (this.#hasFailed) await this.#pause(LOAD_PAUSE_MS)
    try {
      const records = new Map(await this.#read())
      const header = records.get(HEADER_ID)
      records.delete(HEADER_ID)
      const written = header && decodeHeader(header)
      if (written === undefined && (header !== undefined || records.size > 0)) {
        throw new Error('it was written by another version or another program')
      }
      this.#aliveAt = written?.aliveAt ?? Infinity
      this.#isOld = this.#awayMs > this.#usableMs
      if (written && this.#staleDeletions)
        this.#staleDeletions.before = Math.min(this.#aliveAt, this.#env.wallMs()) - this.#usableMs
      this.#keys.opened(records.keys(), written?.aliveAt ?? this.#env.wallMs())
      const aside: SetAside[] = []
      const unused = new Map<string, SetAside[]>()
      this.#unsent = written?.unsent && new Set(written.unsent)
      const facts = written?.ages?.map((age) => factOf(age, 0)) ?? []
      this.#expiryMsOf = shortestExpiry(this.#env.settings.expireAfterMs, facts)
      const ofWriter = facts.filter(({ at }) => at === 0)
      this.#laterExpiryMsOf = shortestExpiry(this.#env.settings.expireAfterMs, ofWriter)
      // Replay in write order, because `CounterLife` needs the metadata in a counter's first record.
      const ordered = [...records].sort(([a], [b]) => a - b)
      await this.#inTurns(ordered, ([id, bytes]) => {
        const record = decodeRecord(bytes)
        if (this.#isOld || record.type === 'Deletion') aside.push({ ids: [id], record })
        else if (this.#expiryMsOf(record.name) < Infinity) {
          if (!unused.has(record.name)) unused.set(record.name, [])
          unused.get(record.name)?.push({ ids: [id], record })
        } else {
          this.#restore([id], record)
          this.#keys.isOnDisk(record.name)
        }
      })
      this.#aside = aside
      this.#unused = unused
      return written
    } catch (cause) {
      this.#hasFailed = true
      throw new ReplicatorError(
        'STORE_NOT_LOADED',
        `durable keys could not be loaded, and the store was left unchanged: ${reasonOf(cause)}. Fix the cause; ` +
          'if the store is damaged and other members are up, stop this node, remove its store and restart it',
        { cause },
      )
    }
  }

  /**
   * The names of stored keys that are not restored yet because they may have expired. Empty if the store is too old.
   */
  get unusedNames(): Iterable<string> {
    return this.#isOld ? [] : this.#unused.keys()
  }

  /** Restores a key that may have expired, so that a read or update sees it. Does nothing if the store is too old. */
  use(name: string): void {
    const records = this.#unused.get(name)
    if (records === undefined || this.#isOld) return
    this.#unused.delete(name)
    for (const { ids, record } of records) if (!this.#isRestored(ids, record)) this.#keys.drop(ids)
    this.#keys.rewrite(name)
  }

  /** Decodes the stored value of a possibly expired key, without restoring the key. */
  storedEntry(name: string): Entry | undefined {
    const records = this.#unused.get(name)
    if (records === undefined || this.#isOld) return undefined
    if (this.#decoded.has(records)) return this.#decoded.get(records)
    const table = (this.#scratch ??= new ReplicaTable(
      this.#env.replica,
      this.#env.settings,
      () => {},
    ))
    for (const { record } of records)
      if (record.type === 'State')
        table.merge(name, record.valueType, record.state, 0, record.layout)
    const entry = table.take(name)
    this.#decoded.set(records, entry)
    return entry
  }

  *#undecided(): Generator<SetAside> {
    yield* this.#aside
    for (const [name, records] of this.#unused) {
      this.#unused.delete(name)
      yield* records
    }
  }

  /** Reads all records, with retries for transient failures. */
  async #read(): Promise<ReadonlyMap<number, Uint8Array>> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#keys.store.load()
      } catch (error) {
        if (attempt === READS_MAX) throw error
      }
      await this.#pause(READ_PAUSE_MS)
    }
  }

  get #awayMs(): number {
    return this.#env.wallMs() - this.#aliveAt
  }

  /** The maximum age of a store that is restored at once. `#reserveMs` allows for joining, syncing and clock skew. */
  get #usableMs(): number {
    return this.#env.settings.tombstoneMs - this.#reserveMs
  }

  get #reserveMs(): number {
    return this.#env.settings.tombstoneMs / 10
  }

  /** Abandons recovery at shutdown. */
  stop(): void {
    this.#isOver = true
    if (this.#resting !== undefined) this.#env.timers.cancel(this.#resting)
  }

  /**
   * Rechecks the store's age on membership changes until the initial sync ends. If joining took so long that peers may
   * have dropped tombstones, takes all durable keys out of the table until `decide` runs.
   */
  meetOthers(): void {
    if (this.#isOld || this.#awayMs <= this.#usableMs) return
    this.#isOld = true
    const taken = [...this.#table.entries]
      .filter(({ name, isDeleted }) => !isDeleted && this.#keys.isDurable(name))
      .map((entry) => {
        const old = new Entry(entry.name, entry.type, entry.value)
        old.life = entry.life
        if (entry.life) this.#table.livesAside.set(entry.name, entry.life)
        this.#table.expire(entry)
        this.#dissemination.forget(entry.name)
        return { entry: old, ids: this.#keys.release(entry.name) }
      })
    this.#aside = recordsOf(taken, this.#table, this.#aside)
  }

  /**
   * Restores or discards the stored records that `load` did not apply, after the initial sync. Returns a report only if
   * the node was down for about `tombstoneMs` or longer.
   *
   * Peers may have dropped tombstones older than `forgottenBefore`. `outlivedMs` is how long the cluster has run since
   * this node's previous process left it, or undefined if the cluster has no record of that.
   */
  async decide(forgottenBefore: number, outlivedMs?: number): Promise<Return | undefined> {
    const awayMs = this.#awayMs
    const isTakenBack = forgottenBefore <= this.#aliveAt
    const names = new Set<string>()
    const restored = new Set<string>()
    const lost = new Set<string>()
    // If the cluster kept running while this node was down, it may be about to forget an old deletion, so restoring one
    // needs a safety margin. After a full restart, no margin is needed.
    const reserveMs = outlivedMs === undefined ? 0 : this.#reserveMs
    await this.#inTurns(this.#undecided(), ({ ids, record }) => {
      names.add(record.name)
      if (record.type === 'State' && this.#isObsolete(record.name, outlivedMs)) {
        this.#keys.drop(ids)
        return
      }
      // Leave the record in the store for a process that knows its type.
      if (record.type === 'State' && !this.#isOld && !this.#table.typeNamed(record.valueType))
        return this.#env.limitedLog.warn({ key: record.name, type: record.valueType }, UNLISTED)
      const isOfUse =
        record.type === 'Deletion'
          ? forgottenBefore + reserveMs <= record.deletedAt
          : isTakenBack || !this.#isOld
      if (isOfUse && this.#isRestored(ids, record)) restored.add(record.name)
      else {
        this.#keys.drop(ids)
        if (record.type === 'Deletion') return
        if (!this.#table.includes(record.name, record.valueType, record.state))
          lost.add(record.name)
      }
    })
    for (const name of restored) this.#keys.rewrite(name)
    this.#aside = []
    this.#table.livesAside.clear()
    this.#keys.alive()
    return this.#isOld ? { awayMs, isTakenBack, keys: names.size, lost: [...lost] } : undefined
  }

  #isObsolete(name: string, outlivedMs: number | undefined): boolean {
    if (outlivedMs === undefined || this.#expiryMsOf(name) === Infinity) return false
    const expiryMs = this.#laterExpiryMsOf(name)
    // Discard the stored value in two cases: the peers had received it before this node shut down, or they lack the key
    // and have had time to expire it. Peers expire nothing for `expiryMs` after a crash, so a key that they lack before
    // then was never replicated, and is kept.
    return this.#unsent?.has(name) === false || (outlivedMs >= expiryMs && !this.#table.find(name))
  }

  /** Restores a record. Returns false if the merge is refused, as when the key now has another type. */
  #isRestored(ids: readonly number[], record: DurableRecord): boolean {
    if (record.type === 'State') this.#staleDeletions?.makeRoomFor(record.name)
    try {
      const from = this.#table.find(record.name)?.changes ?? 0
      this.#restore(ids, record)
      // Send the restored changes like a local write, because peers may have synced with this node already.
      const entry = this.#table.find(record.name)
      if (entry !== undefined && entry.changes > from) this.#dissemination.written(entry, from)
      return true
    } catch {
      return false
    }
  }

  #restore(ids: readonly number[], record: DurableRecord): void {
    const { name } = record
    const now = this.#env.now()
    if (record.type === 'Deletion') this.#table.delete(name, now, record.deletedAt)
    else {
      const outcome = this.#table.merge(
        name,
        record.valueType,
        record.state,
        now,
        record.layout,
        true,
      )
      const cure = outcome === 'UnknownType' ? '; add it to settings.replicator.types' : ''
      if (isRefusal(outcome)) throw new Error(`${name} (${record.valueType}): ${outcome}${cure}`)
    }
    this.#keys.holds(ids, record)
  }

  /** Processes `items` in slices of `TURN_MS`, so that a large store does not block the event loop. */
  async #inTurns<T>(items: Iterable<T>, act: (item: T) => void): Promise<void> {
    let startedAt = this.#env.now()
    for (const item of items) {
      if (this.#env.now() - startedAt >= TURN_MS) {
        await this.#pause(0)
        startedAt = this.#env.now()
      }
      act(item)
    }
  }

  /** Waits for `ms`. Never resolves after `stop`. */
  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#resting = timerTask(resolve)
      if (!this.#isOver) this.#env.timers.start(this.#resting, ms)
    })
  }
}

interface SetAside {
  /** The record's ids in the store. */
  readonly ids: readonly number[]
  readonly record: DurableRecord
}

/** Yields the records in `before`, then lazily encodes the entries in `taken`. */
function* recordsOf(
  taken: Iterable<{ readonly ids: readonly number[]; readonly entry: Entry }>,
  table: ReplicaTable,
  before: Iterable<SetAside>,
): Generator<SetAside> {
  yield* before
  for (const { ids, entry } of taken) {
    const { name, type } = entry
    for (let from = 0; from < entry.changes;) {
      const { state, layout, upTo } = table.changesOf(entry, from)
      const valueType = type?.typeName ?? ''
      yield {
        ids: from === 0 ? ids : [],
        record: { type: 'State', isWhole: true, name, valueType, state, layout },
      }
      from = upTo
    }
  }
}

const UNLISTED =
  'stored key is not restored, because its custom CRDT type is unknown. Add the type to settings.replicator.types, and restart'
const TURN_MS = 10
const READS_MAX = 10
const READ_PAUSE_MS = 1_000
const LOAD_PAUSE_MS = 10_000
