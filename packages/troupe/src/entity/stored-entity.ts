import { type ActorRef, type Logger, reasonOf } from '@troupe/actor'
import { detached } from '@troupe/actor/spi'
import {
  type Loaded,
  type Persistence,
  PersistenceError,
  type Row,
  type RowChange,
  type Stored,
  type Write,
} from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { decode } from '../values.ts'
import { type Changes, EntityData } from '../record/data/entity-data.ts'
import { eraseGarbage } from './data/eraser.ts'
import type { Environment } from './environment.ts'
import { toFailure } from '../record/failure.ts'
import { CallHistory } from '../record/history/call-history.ts'
import { entriesOf, type Entry, toWrite } from '../record/index-entries.ts'
import type { Reader } from './subscriptions/reader.ts'
import { type Command, type Reply, UNTIL_RELEASED } from '../record/protocol.ts'
import {
  type DataSummary,
  DUE_TAG,
  encodeRecord,
  type EntityRecord,
  hasRows,
  type KeyRange,
  qualified,
} from '../record/record.ts'
import { type Lane, Tasks } from '../record/work/tasks.ts'
import { type Unmigrated, type Upgraded, upgraderOf } from './upgrade.ts'
import { Attempts } from '../record/work/attempts.ts'
import { type Batch, Outbox } from '../record/work/outbox.ts'
import { type Page, reminderKeys, Reminders } from '../record/work/reminders.ts'

/** The actor for which an entity is loaded. */
export interface Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly id: string
  readonly shard: number
  readonly epoch: number
  readonly self: ActorRef<Command>
  readonly reader: Reader
  /** Set once the entity has had subscribers. */
  readonly publisher: Listener | undefined
  /** The store knows a later owner. */
  fenced(newerEpoch: number): void
  /** The time of the entity's next work may have changed. */
  plan(): void
  /** Its tasks have changed, or it was discarded with them. */
  planTasks(entity: StoredEntity): void
}

/** Hears of the changes of an entity. */
export interface Listener {
  changed(entity: StoredEntity): void
  written(committed: Committed, rows: Changes | undefined): void
}

/** What the store holds. */
export interface Committed {
  readonly state: string | undefined
  readonly data: DataSummary | undefined
  /** Differs after each write. */
  readonly revision: number
}

/** The method or reminder that an entity is running. */
export interface Running {
  readonly name: string
  readonly startedAt: number
  /** Its changes can no longer be committed. */
  abort(reason: string): void
  /** Ends its turn without waiting for it. A caller tries again. */
  interrupt(reason: string): void
}

/** Called without an argument when the changes are durable, else with the reply for their callers. */
type Waiter = (failure?: Reply) => void

/**
 * One entity in memory, and the driver of its reads, its writes and its outbox.
 *
 * Memory may be ahead of the store. One write is in flight at a time, and the changes made meanwhile
 * share the next one. Nothing that has seen a change leaves the entity before `whenDurable`. If a read or
 * write fails, all waiters fail together and this object is discarded.
 */
export class StoredEntity {
  readonly owner: Owner
  readonly storeId: string
  readonly loadedAt: number
  /** Encoded. Undefined when the entity has no stored state. */
  state: string | undefined
  tags: readonly string[] = []
  /** Written in place of the migrated state until a method commits a change, so that a rollback can still read it. */
  unmigrated: Unmigrated | undefined
  readonly history: CallHistory
  /** Undefined until the entity has had rows of collections or streams. */
  data: EntityData | undefined
  /** Undefined until the entity has had tasks. */
  tasks: Tasks | undefined
  /** Undefined while an earlier write of unknown outcome may still land. */
  committed: Committed | undefined
  /** The same for the write in flight. */
  #committing: Committed | undefined
  /** The store has not replied to the last write. */
  #isUnanswered = false
  /** Hidden rows are being erased. */
  isErasing = false
  /** Set while an async method or reminder runs. */
  running: Running | undefined
  /** Set once this object must no longer be used. */
  failure: Reply | undefined
  /** Has changes that can wait for the next write. */
  isUntidy = false
  /** When the results from before a deletion expire. They are erased then, even if the entity has a state again. */
  #scrubAt = 0
  #indexEntries: readonly Entry[] | undefined
  #reminders: Reminders | undefined
  #outbox: Outbox | undefined
  #attempts: Attempts | undefined
  #revision: number
  #generation: number | undefined
  /** When the store's indexes list this entity. Unknown before the first write. */
  #listedAt = 0
  /** The waiters of the write in flight and of the next one; undefined if there is no such write. */
  #writing: Waiter[] | undefined
  #next: Waiter[] | undefined
  /** The size of the replies that wait for a write. */
  #waitingBytes = 0
  #readingReminders: Promise<unknown> | undefined
  #readingOutbox: Promise<unknown> | undefined
  #deliveries: Set<AbortController> | undefined

  /** Rejects with a TroupeError if the stored data cannot be used, and with another error if a retry may help. */
  static async load(owner: Owner, isReload: boolean): Promise<StoredEntity> {
    const { guard, persistence } = owner.environment
    const id = qualified(owner.definition.name, owner.id)
    const loaded = await claim(owner)
    const { state, revision } = loaded
    const record: Upgraded = state
      ? readable(id, await upgraderOf(guard, owner.definition, state, id))
      : {}
    const events: Stored[] = []
    for (let hasMore = record.hasReceipts ?? revision > (state?.revision ?? 0); hasMore;) {
      const page = await persistence.events(id, events.at(-1)?.revision ?? 0, PAGE)
      events.push(...page)
      hasMore = page.length === PAGE
    }
    return readable(id, () => {
      if (events.length > 0 && !state) throw new Error('it was written by EventSourced')
      if (hasRows(record) && !persistence.hasRows)
        throw new Error('it has rows, and the store has no `rows`')
      const entity = new StoredEntity(owner, record, events, revision, isReload)
      entity.#generation = loaded.generation
      entity.unmigrated = record.unmigrated
      return entity
    })
  }

  private constructor(
    owner: Owner,
    record: EntityRecord,
    events: Stored[],
    revision: number,
    isReload: boolean,
  ) {
    this.owner = owner
    this.storeId = qualified(owner.definition.name, owner.id)
    const now = (this.loadedAt = this.now())
    this.state = record.state
    this.history = new CallHistory(this.storeId, owner.environment, record, events, now)
    this.#revision = revision
    if (record.state === undefined) this.deleted()
    else this.tags = this.tagsOf(decode(record.state))
    this.committed = { state: record.state, data: record.data, revision }
    if (record.data) this.data = new EntityData(record.data, owner.environment.rowCache)
    if (record.taskRows) this.tasks = new Tasks(record.taskRows)
    if (record.reminders ?? record.reminderRows) this.#reminders = new Reminders(record)
    if (record.outbox ?? record.sendRows) this.#outbox = new Outbox(record, now)
    if (record.running ?? record.suspects) this.#attempts = new Attempts(record, isReload, now)
  }

  /** Those of `state`. After a load they are computed when they are first needed. */
  get indexEntries(): readonly Entry[] | undefined {
    return (this.#indexEntries ??= entriesOf(this.owner.definition, this.state))
  }

  set indexEntries(entries: readonly Entry[] | undefined) {
    this.#indexEntries = entries
  }

  get reminders(): Reminders {
    return (this.#reminders ??= new Reminders({}))
  }

  get outbox(): Outbox {
    return (this.#outbox ??= new Outbox({}, this.now()))
  }

  get attempts(): Attempts {
    return (this.#attempts ??= new Attempts({}, false, this.now()))
  }

  /** No reminder is due before this time. */
  get remindAt(): number {
    return this.#reminders?.dueAt ?? Infinity
  }

  /** No reminder has to run before a call that arrived before this time. */
  get freshAt(): number {
    return this.#reminders?.freshAt ?? Infinity
  }

  get sendAt(): number {
    return this.#outbox?.dueAt ?? Infinity
  }

  /** When the entity has to be active again for a reminder or send. */
  wakeAt(now: number): number {
    return Math.min(this.remindAt, this.#outbox?.wakeAt(now) ?? Infinity)
  }

  /** When to erase expired receipts. The delay lets one write erase many. */
  get sweepAt(): number {
    const { earliest } = this.history
    if (earliest >= UNTIL_RELEASED) return Infinity
    return Math.ceil(earliest) + (this.state === undefined ? 60_000 : 600_000)
  }

  get log(): Logger {
    const { environment, definition, id } = this.owner
    return environment.system.log.child({ entity: definition.name, id })
  }

  /** Whether further calls should wait in the mailbox until the store has caught up. */
  get isSaturated(): boolean {
    const waiters = this.#next ?? this.#writing
    return (
      waiters !== undefined &&
      (waiters.length >= WAITERS_MAX || this.#waitingBytes >= WAITING_BYTES_MAX)
    )
  }

  /** Whether a write may still land, its own or an earlier one. */
  get isInDoubt(): boolean {
    return this.#isUnanswered || this.committed === undefined
  }

  now(): number {
    return this.owner.environment.timers.now()
  }

  /** The tags in the store: one for the type, and the application's own. */
  tagsOf(state: unknown): readonly string[] {
    const { name, tags } = this.owner.definition
    if (tags === undefined) return [name]
    const own = tags(state)
    if (Array.isArray(own) && own.every(isTag)) {
      const distinct = new Set<string>()
      for (const tag of own) {
        if (distinct.add(tag).size <= TAGS_MAX) continue
        const message = `${name} would have more than ${TAGS_MAX} tags; return fewer from its tags function`
        throw new TroupeError('VALUE_TOO_LARGE', message)
      }
      return [name, ...Array.from(distinct, (tag) => qualified(name, tag))]
    }
    throw new TroupeError(
      'INVALID_VALUE',
      `tags of ${name} must return an array of strings, each with up to 200 characters and no control characters`,
    )
  }

  deleted(): void {
    this.owner.environment.stateCache.forget(this)
    this.#scrubAt = Math.ceil(this.history.sessionsEndAt) + 1
  }

  /** Schedules a write of everything that is in memory. */
  changed(): void {
    if (this.#next !== undefined || this.failure !== undefined) return
    this.#next = []
    if (this.#writing === undefined) void this.#writeAll()
  }

  /** `bytes` is what the waiter holds in memory. */
  whenDurable(waiter: Waiter, bytes = 0): void {
    const waiters = this.#next ?? this.#writing
    if (waiters === undefined) return waiter(this.failure)
    waiters.push(waiter)
    this.#waitingBytes += bytes
  }

  durable(): Promise<Reply | undefined> {
    return new Promise((resolve) => this.whenDurable(resolve))
  }

  /** The scheduler has found this entity in an index. Unless work is about to write, the entry is out of date. */
  woken(): void {
    this.deliver()
    this.#erase()
    const now = this.now()
    const hasWork =
      Math.min(this.remindAt, this.sweepAt, this.tasks?.dueAt ?? Infinity) <= now ||
      this.#outbox?.isDelivering ||
      this.isErasing
    if (!hasWork && this.#listedAt <= now && this.#revision > 0) this.changed()
  }

  /** Reads the receipts with these ids for `history`. */
  async lookUp(ids: Iterable<string>): Promise<void> {
    const { rows } = this.history
    const keys = rows.lookUp(ids)
    if (keys.length === 0) return
    await this.#read(
      () => this.owner.environment.persistence.getRows(this.storeId, keys),
      (values) => rows.found(keys, values),
    )
  }

  /** Up to `limit` rows; none if the read fails. */
  async firstRows(
    range: KeyRange,
    limit: number,
    bytesMax: number = PAGE_BYTES,
  ): Promise<readonly Row[]> {
    const { persistence } = this.owner.environment
    const read = (): Promise<readonly Row[]> =>
      persistence.rowRange(this.storeId, { ...range, limit, bytesMax })
    return (await this.#read(read, (rows) => rows)) ?? []
  }

  /** A read for the application's code. If it fails, the call is retried, whatever the method does with the error. */
  async readRows<T>(read: () => Promise<T>): Promise<T> {
    const value = await this.#read(read, (rows) => rows)
    if (this.failure !== undefined)
      throw new TroupeError(
        'CALL_ENDED',
        `${this.storeId} has lost its store or moved, so the call will be retried`,
      )
    // Without its lease the node may have read a later owner's rows. The reply then waits for a write, which is fenced.
    if (this.owner.environment.cluster.isFenced) this.changed()
    return value as T
  }

  /** Reads all reminders. */
  async readReminders(): Promise<void> {
    for (let page; this.failure === undefined && (page = this.#reminders?.nextPage());)
      await this.readReminderPage(page)
  }

  /** One page is read at a time, so the caller has to check whether it still needs this one. */
  readReminderPage(page: Page): Promise<unknown> {
    const { persistence } = this.owner.environment
    const read = (): Promise<IndexPage> => readIndexPage(persistence, this.storeId, page)
    return (this.#readingReminders ??= this.#read(read, (rows) =>
      this.reminders.read(page, ...rows),
    ).finally(() => (this.#readingReminders = undefined)))
  }

  /** Reads all runs of these tasks. */
  async readTasks(names: Iterable<string> = this.tasks?.lanes.keys() ?? []): Promise<void> {
    for (const name of names) {
      const lane = this.tasks?.lanes.get(name)
      for (let page; this.failure === undefined && (page = lane?.runs.nextPage());)
        await this.readTaskPage(lane as Lane, page)
    }
  }

  readTaskPage({ runs }: Lane, page: Page): Promise<unknown> {
    const { persistence } = this.owner.environment
    const read = (): Promise<IndexPage> => readIndexPage(persistence, this.storeId, page)
    return this.#read(read, (rows) => runs.read(page, ...rows))
  }

  async readOutbox(): Promise<void> {
    const range = this.#outbox?.unreadRows
    if (range === undefined) return
    await (this.#readingOutbox ??= this.#read(
      () => this.#allRows(range),
      (rows) => this.outbox.read(rows, this.now()),
    ).then(() => this.#proceed()))
  }

  /** Starts the sends that are due. */
  deliver(): void {
    const outbox = this.#outbox
    if (outbox === undefined || this.failure !== undefined || outbox.dueAt > this.now()) return
    // A batch belongs to the traces of its sends, not to that of the caller.
    detached(() => {
      if (outbox.unreadRows !== undefined) void this.readOutbox()
      for (const batch of outbox.start(this.now())) void this.#send(batch)
    })
  }

  /** Finishes the pending writes. */
  async close(): Promise<void> {
    if (this.isUntidy) this.changed()
    await this.durable()
    this.discard({ type: 'Retry', reason: `${this.storeId} has stopped` })
  }

  discard(failure: Reply): void {
    this.failure ??= failure
    this.owner.environment.stateCache.forget(this)
    if (this.tasks !== undefined) this.owner.planTasks(this)
    const waiters = [...(this.#writing ?? []), ...(this.#next ?? [])]
    this.#writing = this.#next = undefined
    for (const waiter of waiters) waiter(failure)
    // The next owner may finish these sends and have their receipts erased. No repeat must follow that.
    for (const delivery of this.#deliveries ?? []) delivery.abort()
    this.running?.abort(failure.type === 'Retry' ? failure.reason : 'the state was not stored')
  }

  #proceed(): void {
    this.deliver()
    this.#erase()
    this.owner.plan()
  }

  #erase(): void {
    const { data } = this
    if (this.isErasing || data?.garbage === undefined || this.failure !== undefined) return
    this.isErasing = true
    const { environment, definition } = this.owner
    void detached(() => eraseGarbage(this, data, environment.eraseLimit, definition.name)).then(
      () => {
        this.isErasing = false
        this.#proceed()
      },
    )
  }

  async #send(batch: Batch): Promise<void> {
    const { caller, metrics, system, timers } = this.owner.environment
    const cancel = timers.after(SLOW_BATCH_MS, () => {
      this.outbox.markSlow(batch)
      this.deliver()
    })
    const delivery = new AbortController()
    ;(this.#deliveries ??= new Set()).add(delivery)
    const { delivered, reason } = await caller.deliver(batch, this.storeId, delivery.signal)
    cancel()
    this.#deliveries.delete(delivery)
    if (this.failure !== undefined) return
    const failed = reason === undefined ? reason : { reason, jitter: system.platform.random.next() }
    const { failures, lastError } = this.outbox.finished(batch, delivered, failed, this.now())
    if (failed !== undefined) {
      const [target, method] = [qualified(batch.type, batch.id), batch.sends[delivered]?.method]
      metrics.sendFailures++
      this.log.warn(
        { target, method, failures, reason: lastError },
        'send failed; it will be retried, and later sends to this target wait',
      )
    }
    this.#proceed()
    if (failed !== undefined || this.outbox.needsWrite) this.changed()
  }

  async #allRows(range: KeyRange): Promise<Row[]> {
    const rows: Row[] = []
    for await (const page of rowPages(this.owner.environment.persistence, this.storeId, range))
      rows.push(...page)
    return rows
  }

  async #read<T, R>(read: () => Promise<T>, use: (value: T) => R): Promise<R | undefined> {
    try {
      const value = await read()
      return readable(this.storeId, () => use(value))
    } catch (error) {
      this.discard(storeFailure(error))
      return undefined
    }
  }

  async #writeAll(): Promise<void> {
    const { persistence, caller } = this.owner.environment
    // Lets the calls that are already in the mailbox join the first write.
    await Promise.resolve()
    try {
      while (this.#next !== undefined) {
        const waiters = (this.#writing = this.#next)
        this.#next = undefined
        const bytes = this.#waitingBytes
        const write = this.#write()
        this.#isUnanswered = true
        let outcome = await persistence.write(write)
        // An entity of this shard was removed since the load. This one is still absent, so the write stands.
        for (let i = 0; outcome.type === 'Conflict' && i < CREATIONS_MAX; i++) {
          if (outcome.generation === undefined || this.failure !== undefined) break
          this.#generation = outcome.generation
          outcome = await persistence.write({ ...write, fence: this.#fence })
        }
        this.#isUnanswered = false
        if (this.failure !== undefined) return
        this.tasks?.answered()
        if (outcome.type === 'Fenced') this.owner.fenced(outcome.epoch)
        if (outcome.type === 'Refused') {
          const message = `the store refused the state of ${this.storeId}, so the call changed nothing: ${outcome.reason}`
          throw new TroupeError('STATE_REFUSED', message)
        }
        if (outcome.type !== 'Written') throw new Error(`${this.storeId} has another writer`)
        this.#revision = write.removes ? 0 : this.#revision + Math.max(write.events.length, 1)
        this.#waitingBytes = this.#next === undefined ? 0 : this.#waitingBytes - bytes
        this.history.written()
        const rows = this.data?.written()
        this.committed = this.#committing
        if (this.committed !== undefined) this.owner.publisher?.written(this.committed, rows)
        this.#reminders?.written()
        for (const release of this.#outbox?.written(this.now()) ?? []) caller.release(release)
        this.#proceed()
        for (const waiter of waiters) waiter()
        this.#writing = undefined
      }
    } catch (error) {
      this.discard(storeFailure(error))
    }
  }

  get #fence(): Write['fence'] {
    const generation = this.#generation
    return generation === undefined ? undefined : { group: groupOf(this.owner), generation }
  }

  #write(): Write {
    const { definition, epoch, environment } = this.owner
    const { mayUseRows, hasDueIndex } = environment
    const { storeId: id, unmigrated } = this
    const state = unmigrated?.state ?? this.state
    // Any release can read an entity without state.
    const version = state === undefined ? 1 : (unmigrated?.version ?? definition.version)
    const [after, fence, now] = [this.#revision, this.#fence, this.now()]
    const changes: RowChange[] = []
    const history = this.history.write(after, now, changes)
    const record: EntityRecord = {
      data: this.data?.write(changes),
      ...this.#reminders?.write(mayUseRows, changes),
      ...this.#outbox?.write(mayUseRows, now, changes),
      ...this.#attempts?.write(now),
      taskRows: this.tasks?.write(now, changes),
      sessions: history.sessions,
      forgotten: history.forgotten,
      hasReceipts: history.hasReceipts,
      receiptRows: history.receiptRows,
      state,
    }
    this.#committing = { state: this.state, data: record.data, revision: after + 1 }
    const rows = changes.length > 0 ? changes : undefined
    this.isUntidy = false
    let dueAt = Math.min(this.wakeAt(now), this.tasks?.wakeAt(now) ?? Infinity)
    if (state === undefined && dueAt === Infinity) {
      // A deleted entity keeps its call ids until no retry can come, and is then woken to remove them.
      const endAt = Math.max(this.history.sessionsEndAt, this.#attempts?.lastExpiry(now) ?? 0)
      if (endAt < now && !record.hasReceipts && !hasRows(record)) {
        const removes = mayUseRows && fence !== undefined
        // A record that has to stay for a member without rows is listed, to be removed when that has gone.
        const expiresAt = removes || fence === undefined ? undefined : now
        this.#listedAt = expiresAt ?? Infinity
        const nothing = { events: [], state: null, forgetUpTo: after, tags: [] }
        return {
          id,
          epoch,
          after,
          fence,
          ...nothing,
          ...(removes ? { removes } : { rows, expiresAt }),
        }
      }
      // In bursts, because each removal makes the pending creations of its shard repeat their write.
      dueAt = Math.ceil(Math.min(this.sweepAt, endAt < now ? Infinity : endAt + 1) / 5_000) * 5_000
    }
    const isPending = dueAt < UNTIL_RELEASED
    const scrubAt = this.#scrubAt > now ? this.#scrubAt : Infinity
    const eraseAt = this.data?.garbage === undefined ? Infinity : Math.floor(this.loadedAt)
    const expiresAt = fence === undefined ? Infinity : Math.min(this.sweepAt, scrubAt, eraseAt)
    this.#listedAt = Math.min(dueAt, expiresAt)
    return {
      id,
      epoch,
      after,
      events: history.events,
      state: encodeRecord(record, version),
      forgetUpTo: history.forgetUpTo,
      tags: isPending && !hasDueIndex ? [...this.tags, DUE_TAG] : this.tags,
      indexes: toWrite(this.indexEntries),
      dueAt: isPending && hasDueIndex ? dueAt : undefined,
      expiresAt: expiresAt < Infinity ? expiresAt : undefined,
      fence,
      rows,
    }
  }
}

/** Fences earlier owners, and returns what is stored. */
export async function claim(owner: Owner): Promise<Loaded & { readonly type: 'Loaded' }> {
  const { persistence, mayUseRows } = owner.environment
  const id = qualified(owner.definition.name, owner.id)
  // An owner on 0.2.0 knows only the fence of each id.
  const fence = persistence.hasRows ? { group: groupOf(owner), claimsId: !mayUseRows } : undefined
  const loaded = await persistence.recover(id, () => persistence.load(id, owner.epoch, fence))
  if (loaded.type === 'Loaded') return loaded
  owner.fenced(loaded.epoch)
  throw new Error(`${id} has moved to another node`)
}

export async function* rowPages(
  persistence: Pick<Persistence, 'rowRange'>,
  id: string,
  { from, to }: KeyRange,
): AsyncGenerator<readonly Row[]> {
  for (let range = { from, to, limit: PAGE, bytesMax: PAGE_BYTES }; ;) {
    const page = await persistence.rowRange(id, range)
    const last = page.at(-1)
    if (last === undefined) return
    yield page
    range = { ...range, from: `${last.key}\0` }
  }
}

/** Entries of the index of reminders, and the rows that they point to. */
type IndexPage = [index: readonly Row[], values: readonly (Uint8Array | undefined)[]]

export async function readIndexPage(
  persistence: Persistence,
  id: string,
  { from, to, limit }: Page,
): Promise<IndexPage> {
  const index = await persistence.rowRange(id, { from, to, limit, bytesMax: PAGE_BYTES })
  const keys = readable(id, () => reminderKeys(index))
  return [index, keys.length === 0 ? [] : await persistence.getRows(id, keys)]
}

/** One fence in the store covers the absent entities of a shard. */
export function groupOf({ definition, shard }: Owner): string {
  return qualified(definition.name, String(shard))
}

export function isTag(tag: unknown): tag is string {
  return typeof tag === 'string' && tag.length <= 200 && !/[\p{Cc}\p{Cs}]/u.test(tag)
}

/** The reply for a load or write that failed. */
export function storeFailure(error: unknown): Reply {
  if (error instanceof TroupeError) return toFailure(error)
  const { cause } = error as Error
  // The store rejects this id, so no retry can load it.
  if (cause instanceof PersistenceError && cause.code === 'INVALID_ID')
    return toFailure(new TroupeError('INVALID_ENTITY_ID', cause.message))
  return { type: 'Retry', reason: reasonOf(error) + (cause ? `: ${reasonOf(cause)}` : '') }
}

export function readable<T>(id: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    if (cause instanceof TroupeError && cause.code === 'STATE_TOO_NEW') throw cause
    const message = `the stored state of ${id} cannot be read or migrated, and is untouched: ${reasonOf(cause)}`
    throw new TroupeError('STATE_UNREADABLE', message, { cause })
  }
}

const PAGE = 1_000
const PAGE_BYTES = 4 * 1024 * 1024
const WAITERS_MAX = 1_024
const WAITING_BYTES_MAX = 8 * 1024 * 1024
const SLOW_BATCH_MS = 2_000
const CREATIONS_MAX = 20
const TAGS_MAX = 100_000
