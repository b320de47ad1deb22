import { reasonOf } from '@troupe/actor'
import type { Environment } from '../environment.ts'
import { ReplicatorError } from '../errors.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import { Entry, isRefusal, ReplicaTable } from '../replica-table.ts'
import { type Absence, CopyRules, reserveMsOf } from './copy-rules.ts'
import type { DurableKeys } from './durable-keys.ts'
import {
  decodeCopy,
  decodeRecord,
  type DurableRecord,
  type Header,
  type StoredRecord,
  writerOf,
} from './durable-record.ts'
import { FutureRecords } from './future-records.ts'
import { Pacer } from './pacer.ts'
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
 *
 * Records with timestamps from the future wait in `future`.
 */
export class Recovery {
  readonly future: FutureRecords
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
  /** The uid of the process that wrote this store. */
  #writer = ''
  #rules: CopyRules
  /**
   * The stored records of keys that may have expired while the node was down. They wait here until the application uses
   * the key or the initial sync ends.
   */
  #unused = new Map<string, SetAside[]>()
  #aside: Iterable<SetAside> = []
  #scratch: ReplicaTable | undefined
  /** Caches the results of `storedEntry`. */
  readonly #decoded = new WeakMap<SetAside[], Entry | undefined>()
  readonly #pacer: Pacer
  #hasFailed = false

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
    this.#rules = new CopyRules(env.settings, table, undefined)
    this.#pacer = new Pacer(env)
    this.future = new FutureRecords(env, this.#pacer)
  }

  /**
   * Loads the store, and returns its header, if any. Rejects with STORE_NOT_LOADED if any record is unusable. A retry
   * pauses first. `survey` returns the date of the newest copy in the other node slots.
   */
  async load(survey?: () => Promise<number | undefined>): Promise<Header | undefined> {
    if (this.#hasFailed) await this.#pacer.pause(LOAD_PAUSE_MS)
    try {
      const { header: written, records } = decodeCopy(
        await this.#read(() => this.#keys.store.load()),
      )
      const newestAt = survey && (await this.#read(survey))
      this.#writer = written === undefined ? '' : writerOf(written)
      this.#aliveAt = written?.aliveAt ?? Infinity
      this.#isOld = this.#awayMs > this.#usableMs
      if (written && this.#staleDeletions)
        this.#staleDeletions.before = Math.min(this.#aliveAt, this.#env.wallMs()) - this.#usableMs
      // A new copy must not seem newer than the others before it has their data, or they would count as too old.
      const createdAt = Math.min(this.#env.wallMs(), newestAt ?? Infinity)
      const hasCopies = written !== undefined || newestAt !== undefined
      this.#keys.opened(records.at(-1)?.[0], written?.aliveAt ?? createdAt, hasCopies)
      const aside: SetAside[] = []
      const unused = new Map<string, SetAside[]>()
      this.future.clear()
      this.#rules = new CopyRules(this.#env.settings, this.#table, written)
      await this.#pacer.inTurns(records, ([id, bytes]) => {
        const record = decodeRecord(bytes)
        if (this.#isOld || record.type === 'Deletion') aside.push({ ids: [id], record })
        else if (this.#rules.mayExpire(record.name)) {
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

  /** Reads the store, with retries for transient failures. */
  #read<T>(read: () => Promise<T>): Promise<T> {
    return this.#pacer.retry(read, (_, attempt) => attempt < READS_MAX)
  }

  get #awayMs(): number {
    return this.#env.wallMs() - this.#aliveAt
  }

  /** The maximum age of a store that is restored at once. */
  get #usableMs(): number {
    return this.#env.settings.tombstoneMs - reserveMsOf(this.#env.settings)
  }

  /** Abandons recovery at shutdown. */
  stop(): void {
    this.#pacer.stop()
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
   */
  async decide(absence: Absence): Promise<Return | undefined> {
    const awayMs = this.#awayMs
    const isTakenBack = absence.forgottenBefore <= this.#aliveAt
    const names = new Set<string>()
    const restored = new Set<string>()
    const lost = new Set<string>()
    await this.#pacer.inTurns(this.#undecided(), ({ ids, record }) => {
      names.add(record.name)
      if (this.#rules.isObsolete(record, absence)) return this.#keys.drop(ids)
      // Leave the record in the store for a process that knows its type.
      if (!this.#isOld && this.#warnIfUnlisted(record)) return
      const isOfUse = record.type === 'Deletion' || isTakenBack || !this.#isOld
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
    return this.#isOld ? { awayMs, isTakenBack, keys: names.size, lost: [...lost] } : undefined
  }

  /**
   * Merges the copy in another node slot by the same rules, and leaves it unchanged. If a record is damaged, it merges
   * the rest, and then rejects.
   */
  async mergeOther(
    slot: string,
    header: Header,
    records: readonly StoredRecord[],
    absence: Absence,
  ): Promise<void> {
    const rules = new CopyRules(this.#env.settings, this.#table, header)
    const writer = writerOf(header)
    const merge = (record: DurableRecord): void => {
      const { name: key } = record
      this.#isAccepted(record, () => {
        const wallMs = this.#spreading(key, () => this.#merge(record))
        if (wallMs !== undefined)
          this.future.add({ key, slot, writer, wallMs, restore: () => merge(record), discard() {} })
      })
      // This node's copy will replace the other, so it also takes the keys that are no longer durable.
      if (!this.#keys.isDurable(key)) this.#keys.replace([], key)
    }
    let damage: Error | undefined
    await this.#pacer.inTurns(records, ([, bytes]) => {
      try {
        const record = decodeRecord(bytes)
        if (!rules.isObsolete(record, absence) && !this.#warnIfUnlisted(record)) merge(record)
      } catch (error) {
        damage ??= error as Error
      }
    })
    if (damage !== undefined) throw damage
  }

  /** Warns and returns true if the record has a custom type that this process does not know. */
  #warnIfUnlisted(record: DurableRecord): boolean {
    if (record.type === 'Deletion' || this.#table.typeNamed(record.valueType)) return false
    this.#env.limitedLog.warn({ key: record.name, type: record.valueType }, UNLISTED)
    return true
  }

  /** Restores a record of this node's copy. Returns false if the merge is refused, as when the key has another type. */
  #isRestored(ids: readonly number[], record: DurableRecord): boolean {
    if (record.type === 'State') this.#staleDeletions?.makeRoomFor(record.name)
    return this.#isAccepted(record, () =>
      this.#spreading(record.name, () => this.#restore(ids, record)),
    )
  }

  /** Runs `merge`, and warns if it refuses the record. */
  #isAccepted({ name }: DurableRecord, merge: () => void): boolean {
    try {
      merge()
      return true
    } catch (error) {
      this.#env.limitedLog.warn({ key: name, reason: reasonOf(error) }, REFUSED)
      return false
    }
  }

  /** Sends the changes that `merge` makes like a local write, because peers may have synced with this node already. */
  #spreading<T>(name: string, merge: () => T): T {
    const from = this.#table.find(name)?.changes ?? 0
    const result = merge()
    const entry = this.#table.find(name)
    if (entry !== undefined && entry.changes > from) this.#dissemination.written(entry, from)
    this.#env.soon()
    return result
  }

  #restore(ids: readonly number[], record: DurableRecord): void {
    const wallMs = this.#merge(record)
    if (wallMs === undefined) return this.#keys.holds(ids, record)
    const replace = (): void => this.#keys.replace(ids, record.name)
    this.future.add({
      key: record.name,
      slot: this.#keys.store.troupeSlots?.own,
      writer: this.#writer,
      wallMs,
      restore: () => (this.#isRestored(ids, record) ? this.#keys.rewrite(record.name) : replace()),
      discard: replace,
    })
  }

  /**
   * Merges a record into the table, and throws if it is refused. If it has writes from the future, merges the others,
   * and returns the latest timestamp.
   */
  #merge(record: DurableRecord): number | undefined {
    const { name } = record
    const now = this.#env.now()
    if (record.type === 'Deletion') return void this.#table.delete(name, now, record.deletedAt)
    const { valueType, state, layout } = record
    const outcome = this.#table.merge(name, valueType, state, now, layout, true)
    if (outcome === 'StampTooFarAhead') return this.#table.refusedWallMs
    const cure = outcome === 'UnknownType' ? '; add it to settings.replicator.types' : ''
    if (isRefusal(outcome)) throw new Error(`${name} (${valueType}): ${outcome}${cure}`)
    return undefined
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
const REFUSED =
  'stored writes were discarded, because their key now has another type, or they cannot be decoded'
const READS_MAX = 10
const LOAD_PAUSE_MS = 10_000
