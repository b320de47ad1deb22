import type { RowChange, Stored, Write } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { decode } from '../values.ts'
import { type Changes, type DataChange, EntityData } from './data/entity-data.ts'
import { ERA_LENGTH } from './data/layout.ts'
import { CallHistory, type Capacity } from './history/call-history.ts'
import { checkedEntries, entriesOf, type Entry, toWrite } from './index-entries.ts'
import { heapBytesOf, type Memory } from './memory.ts'
import { SKEW_MS, UNTIL_RELEASED } from './protocol.ts'
import { type DataSummary, encodeRecord, type EntityRecord, hasRows } from './record.ts'
import { dueListing, FAILING_TAG, tagsOf } from './tags.ts'
import { Attempts } from './work/attempts.ts'
import { type NewSend, Outbox, type Release } from './work/outbox.ts'
import { checkReminderCount, type ReminderChanges, Reminders } from './work/reminders.ts'
import { checkRunCounts, type TaskChanges, Tasks } from './work/tasks.ts'

/** What the records of one node share. */
export interface RecordEnvironment extends Capacity {
  readonly hasDueIndex: boolean
  readonly memory: Memory
}

/** A record at the version of its entity type. */
export interface Upgraded extends EntityRecord {
  /** `state` as a value, if the load has decoded it. */
  readonly decoded?: unknown
  /** `migrate` or the defaults have made `state` differ from the stored state. */
  readonly isUpgraded?: boolean
  /** The stored state, if `state` is the result of `migrate`. */
  readonly unmigrated?: {
    readonly state: string
    readonly version: number
    /** The fields that the defaults have added to the result of `migrate`. */
    readonly filled?: readonly string[]
  }
  /** The paths of the fields that `migrate` has made `undefined` or `NaN`. */
  readonly lost?: readonly string[]
}

/** What a load has found. */
export interface Load {
  readonly record: Upgraded
  readonly events: readonly Stored[]
  readonly revision: number
  /** The previous owner was this same actor, so it has not crashed. */
  readonly isReload: boolean
}

/** What one transaction changes. */
export interface Change {
  /** Encoded. Undefined if the entity has no state afterwards. */
  readonly state: string | undefined
  /** Returns the decoded `state`. It is called only if the tags may have changed. */
  readonly decoded: () => unknown
  /** The stored rows, reminders and tasks are removed before the other changes apply. */
  readonly isDeleted?: boolean
  readonly rows?: DataChange | undefined
  readonly reminders?: ReminderChanges | undefined
  readonly tasks?: TaskChanges | undefined
  readonly sends?: readonly NewSend[] | undefined
  /** The app's `setup` may be waiting for the sends. */
  readonly isSetup?: boolean
}

/** What the store holds. */
export interface Committed {
  readonly state: string | undefined
  readonly data: DataSummary | undefined
  /** Differs after each write. */
  readonly revision: number
}

/** What a successful write has made durable. */
export interface Written {
  readonly rows: Changes | undefined
  readonly releases: readonly Release[]
}

/**
 * The record of one entity in memory: its state and tags, and six parts (call history, collections and streams,
 * reminders, outbox, attempts, tasks). It decides what each write holds. Pure.
 *
 * The driver calls `nextWrite`, sends the result to the store, and calls `written` when that has succeeded. Changes
 * may be applied in between, and enter the following write. After a failed write, the record must be loaded again.
 */
export class LoadedRecord {
  readonly storeId: string
  readonly loadedAt: number
  readonly history: CallHistory
  /** Has changes that can wait for the next write. */
  isUntidy = false
  readonly #environment: RecordEnvironment
  readonly #definition: Definition
  #state: string | undefined
  #tags: readonly string[] = []
  #indexEntries: readonly Entry[] | undefined
  /** Written in place of the migrated state until a method commits a change, so that a rollback can still read it. */
  #unmigrated: Upgraded['unmigrated']
  #isUpgraded: boolean
  // Most entities use few parts, so each is created when it is first needed.
  #data: EntityData | undefined
  #reminders: Reminders | undefined
  #outbox: Outbox | undefined
  #attempts: Attempts | undefined
  #tasks: Tasks | undefined
  #revision: number
  #committed: Committed
  /** These become `#revision` and `#committed` when the write in flight succeeds. */
  #writingRevision: number
  #committing: Committed
  /** When the results from before a deletion expire. They are erased then, even if the entity has a state again. */
  #scrubAt = 0
  /** When the store's indexes list this entity. Unknown before the first write. */
  #listedAt = 0

  constructor(
    environment: RecordEnvironment,
    definition: Definition,
    storeId: string,
    { record, events, revision, isReload }: Load,
    now: number,
  ) {
    this.#environment = environment
    this.#definition = definition
    this.storeId = storeId
    this.loadedAt = now
    this.#state = record.state
    this.#unmigrated = record.unmigrated
    this.#isUpgraded = record.isUpgraded === true
    this.history = new CallHistory(storeId, environment, record, events, now)
    this.#revision = this.#writingRevision = revision
    this.#committed = this.#committing = { state: record.state, data: record.data, revision }
    if (record.state === undefined) this.#planScrub()
    else this.#tags = tagsOf(definition, record.decoded ?? decode(record.state))
    if (record.data) this.#data = new EntityData(record.data, environment.memory)
    if (record.taskRows) this.#tasks = new Tasks(record.taskRows)
    if (record.reminders ?? record.reminderRows) this.#reminders = new Reminders(record)
    if (record.outbox ?? record.sendRows) this.#outbox = new Outbox(record, now)
    if (record.running ?? record.suspects) this.#attempts = new Attempts(record, isReload, now)
  }

  /** Encoded. Undefined when the entity has no stored state. */
  get state(): string | undefined {
    return this.#state
  }

  /** The state was migrated or filled with defaults at the load, and no change has stored it since. */
  get isUpgraded(): boolean {
    return this.#isUpgraded
  }

  /** Set while the store holds the state of an earlier version. */
  get unmigrated(): Upgraded['unmigrated'] {
    return this.#unmigrated
  }

  /** About the memory that the record takes, without its caches. */
  get bytes(): number {
    const state = this.#state
    const older = this.#unmigrated?.state
    const entries =
      this.#tags.length + (this.#reminders?.loadedCount ?? 0) + (this.#tasks?.loadedCount ?? 0)
    return (
      (state === undefined ? 0 : heapBytesOf(state)) +
      (older === undefined ? 0 : heapBytesOf(older)) +
      ENTRY_BYTES * entries +
      this.history.bytes +
      (this.#outbox?.bytes ?? 0)
    )
  }

  get committed(): Committed {
    return this.#committed
  }

  /** Those of `state`. After a load they are computed when they are first needed. */
  get indexEntries(): readonly Entry[] | undefined {
    return (this.#indexEntries ??= entriesOf(this.#definition, this.#state))
  }

  /** Undefined until the entity has had rows of collections or streams. */
  get data(): EntityData | undefined {
    return this.#data
  }

  /** Undefined until the entity has had tasks. */
  get tasks(): Tasks | undefined {
    return this.#tasks
  }

  get reminders(): Reminders {
    return (this.#reminders ??= new Reminders({}))
  }

  get outbox(): Outbox {
    return (this.#outbox ??= new Outbox({}, this.loadedAt))
  }

  get attempts(): Attempts {
    return (this.#attempts ??= new Attempts({}, false, this.loadedAt))
  }

  get isDelivering(): boolean {
    return this.#outbox?.isDelivering === true
  }

  /** No reminder is due before this time. */
  get remindAt(): number {
    return this.#reminders?.dueAt ?? Infinity
  }

  /** No reminder has to run before a call that arrived before this time. */
  get freshAt(): number {
    return this.#reminders?.freshAt ?? Infinity
  }

  /** No send has to be attempted before this time. */
  get sendAt(): number {
    return this.#outbox?.dueAt ?? Infinity
  }

  /** When to erase expired receipts. The delay lets one write erase many. */
  get sweepAt(): number {
    const { earliest } = this.history
    if (earliest >= UNTIL_RELEASED) return Infinity
    return Math.ceil(earliest) + (this.#state === undefined ? 60_000 : 600_000)
  }

  /** When the entity has to be active again for a reminder or send. */
  wakeAt(now: number): number {
    return Math.min(this.remindAt, this.#outbox?.wakeAt(now) ?? Infinity)
  }

  /** Whether the store may list the entity as due, although it has no work that would correct this with a write. */
  hasStaleListing(now: number): boolean {
    const workAt = Math.min(this.remindAt, this.sweepAt, this.#tasks?.dueAt ?? Infinity)
    const hasWork = workAt <= now || this.isDelivering
    return !hasWork && this.#listedAt <= now && this.#revision > 0
  }

  /** Applies the whole change, or throws and applies nothing. Returns the ids of its sends. */
  apply(change: Change, newId: () => string): string[] | undefined {
    const { state, isDeleted = false, rows, reminders, tasks, sends, isSetup = false } = change
    const { storeId: entity } = this
    const { mayUseRows, memory } = this.#environment
    const isNewState = state !== this.#state
    const tags = isNewState ? this.#tagsAfter(change) : this.#tags
    const entries = isNewState ? checkedEntries(this.#definition, state) : this.indexEntries
    if (reminders && !isDeleted && [...reminders.values()].some(Boolean))
      checkReminderCount(this.reminders.countAfter(reminders) ?? 0, entity)
    if (tasks) checkRunCounts(isDeleted ? undefined : this.#tasks, tasks, entity)
    // This is the last step that can throw, and the first that changes the record.
    const sendIds = sends && this.outbox.add(sends, { entity, mayUseRows, isSetup, newId })
    // An equal string keeps its identity, by which queries recognize the state.
    if (isNewState) this.#state = state
    this.#tags = tags
    this.#indexEntries = entries
    this.storeMigratedState()
    if (isDeleted) this.#clear()
    if (rows)
      (this.#data ??= new EntityData({}, memory)).apply(rows, () => newId().slice(0, ERA_LENGTH))
    for (const [id, reminder] of reminders ?? []) this.reminders.set(id, reminder)
    if (tasks) (this.#tasks ??= new Tasks(undefined)).apply(tasks)
    return sendIds
  }

  /** From now on, writes hold the state at the current version, which an older release of the app cannot read. */
  storeMigratedState(): void {
    this.#unmigrated = undefined
    this.#isUpgraded = false
  }

  /** The write of everything that is in memory. `fence` is undefined for a store without rows. */
  nextWrite(epoch: number, fence: Write['fence'], now: number): Write {
    const { mayUseRows, hasDueIndex } = this.#environment
    const { storeId: id } = this
    const after = this.#revision
    const state = this.#unmigrated?.state ?? this.#state
    const changes: RowChange[] = []
    const history = this.history.write(after, now, changes)
    const record: EntityRecord = {
      data: this.#data?.write(changes),
      ...this.#reminders?.write(mayUseRows, changes),
      ...this.#outbox?.write(mayUseRows, now, changes),
      ...this.#attempts?.write(now),
      taskRows: this.#tasks?.write(now, changes),
      sessions: history.sessions,
      forgotten: history.forgotten,
      clients: history.clients,
      hasReceipts: history.hasReceipts,
      receiptRows: history.receiptRows,
      state,
    }
    this.#committing = { state: this.#state, data: record.data, revision: after + 1 }
    this.isUntidy = false
    const rows = changes.length > 0 ? changes : undefined
    let dueAt = Math.min(this.wakeAt(now), this.#tasks?.wakeAt(now) ?? Infinity)
    if (state === undefined && dueAt === Infinity) {
      // A deleted entity keeps its call ids until no retry can come, and is then woken to remove them.
      const endAt = Math.max(this.history.sessionsEndAt, this.#attempts?.lastExpiry(now) ?? 0)
      if (endAt < now && !record.hasReceipts && !hasRows(record))
        return this.#removal({ id, epoch, after, fence }, rows, now)
      const removableAt = endAt < now ? Infinity : endAt + 1
      dueAt = roundUp(Math.min(this.sweepAt, removableAt), REMOVAL_BATCH_MS)
    }
    const expiresAt = fence === undefined ? Infinity : this.#expiresAt(now)
    this.#listedAt = Math.min(dueAt, expiresAt)
    this.#writingRevision = after + Math.max(history.events.length, 1)
    // Any release can read an entity without state.
    const version = state === undefined ? 1 : (this.#unmigrated ?? this.#definition).version
    const mayFail =
      record.suspects !== undefined ||
      this.#reminders?.mayHaveFailed ||
      this.#outbox?.mayHaveFailed ||
      this.#tasks?.mayHaveFailed
    const listing = dueListing(
      dueAt,
      mayFail ? [...this.#tags, FAILING_TAG] : this.#tags,
      hasDueIndex,
    )
    return {
      id,
      epoch,
      after,
      events: history.events,
      state: encodeRecord(record, version),
      forgetUpTo: history.forgetUpTo,
      tags: listing.tags,
      indexes: toWrite(this.indexEntries),
      dueAt: listing.dueAt,
      expiresAt: expiresAt < Infinity ? expiresAt : undefined,
      fence,
      rows,
    }
  }

  /** The store has confirmed the last result of `nextWrite`. */
  written(now: number): Written {
    this.#revision = this.#writingRevision
    this.#committed = this.#committing
    this.history.written()
    this.#reminders?.written()
    return { rows: this.#data?.written(), releases: this.#outbox?.written(now) ?? [] }
  }

  #tagsAfter({ state, decoded }: Change): readonly string[] {
    if (state === undefined) return []
    const hasOnlyTypeTag = this.#state !== undefined && this.#definition.tags === undefined
    return hasOnlyTypeTag ? this.#tags : tagsOf(this.#definition, decoded())
  }

  /** A deletion keeps the call history and the outbox: retries can still come, and sends are still delivered. */
  #clear(): void {
    this.#planScrub()
    this.#data?.clear()
    if (this.remindAt < Infinity) this.reminders.clear()
    this.#tasks?.clear()
  }

  #planScrub(): void {
    this.#scrubAt = Math.ceil(this.history.sessionsEndAt) + 1
  }

  /** When the entity has to be woken to erase receipts, results or hidden rows. */
  #expiresAt(now: number): number {
    const scrubAt = this.#scrubAt > now ? this.#scrubAt : Infinity
    const eraseAt = this.#data?.garbage === undefined ? Infinity : Math.floor(this.loadedAt)
    const resultsAt = roundUp(this.history.clientResultsEndAt + SKEW_MS, RESULTS_STEP_MS)
    return Math.min(this.sweepAt, scrubAt, eraseAt, resultsAt)
  }

  /** The write of a deleted entity of which nothing has to be remembered. */
  #removal(head: WriteHead, rows: Write['rows'], now: number): Write {
    const { after, fence } = head
    const emptied = { ...head, events: [], state: null, forgetUpTo: after, tags: [] }
    const removes = this.#environment.mayUseRows && fence !== undefined
    // A record that has to stay for a member without rows is listed, to be removed when that has gone.
    const expiresAt = removes || fence === undefined ? undefined : now
    this.#listedAt = expiresAt ?? Infinity
    this.#writingRevision = removes ? 0 : after + 1
    return removes ? { ...emptied, removes } : { ...emptied, rows, expiresAt }
  }
}

type WriteHead = Pick<Write, 'id' | 'epoch' | 'after' | 'fence'>

function roundUp(time: number, step: number): number {
  return Math.ceil(time / step) * step
}

/** A reminder, task or tag, besides its texts. */
const ENTRY_BYTES = 400
/** The expiry of clients' results is rounded to this, so that most writes leave the store's index as it is. */
const RESULTS_STEP_MS = 300_000
/** Removals are due in bursts, because each makes the pending creations of its shard repeat their write. */
const REMOVAL_BATCH_MS = 5_000
