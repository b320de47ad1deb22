import { type Logger, reasonOf } from '@troupe/actor'
import type { Stored, Write } from '@troupe/persistence'
import type { Definition } from '../entity.ts'
import { TroupeError } from '../errors.ts'
import { CALL_TIMEOUT_MS } from '../handles.ts'
import { decode, encode } from '../values.ts'
import type { Environment } from './environment.ts'
import { Outbox } from './outbox.ts'
import { type Reply, SKEW_MS, UNTIL_RELEASED } from './protocol.ts'
import { toFailure } from './failure.ts'
import { ReceiptLog } from './receipt-log.ts'
import {
  decodeRecord,
  DUE_TAG,
  encodeRecord,
  type EntityRecord,
  qualified,
  type Reminder,
  type Send,
  STATE_BYTES_MAX,
} from './record.ts'
import { Sessions } from './sessions.ts'

/** The actor for which an entity is loaded. */
export interface Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly id: string
  readonly epoch: number
  /** The store knows a later owner. */
  fenced(newerEpoch: number): void
}

/** Called without an argument when the changes are durable, else with the reply for their callers. */
type Waiter = (failure?: Reply) => void

/**
 * One entity in memory, and the driver of its writes and its outbox.
 *
 * Memory may be ahead of the store. One write is in flight at a time, and the changes made meanwhile
 * share the next one. Nothing that has seen a change leaves the entity before `whenDurable`. If a write
 * fails, all waiters fail together and this object is discarded.
 */
export class StoredEntity {
  readonly owner: Owner
  readonly storeId: string
  /** Encoded. Undefined when the entity has no stored state. */
  state: string | undefined
  tags: readonly string[] = []
  /** By `reminderId`. */
  readonly reminders: Map<string, Reminder> = new Map()
  /** No reminder is due before this time. */
  nextReminderAt = 0
  readonly sessions: Sessions
  /** Set once this object must no longer be used. */
  failure: Reply | undefined
  #receipts: ReceiptLog | undefined
  #outbox: Outbox | undefined
  #revision: number
  #hasUnwrittenReleases = false
  /** The waiters of the write in flight and of the next one; undefined if there is no such write. */
  #writing: Waiter[] | undefined
  #next: Waiter[] | undefined

  /** Rejects with a TroupeError if the stored data cannot be used, and with another error if a retry may help. */
  static async load(owner: Owner): Promise<StoredEntity> {
    const { persistence } = owner.environment
    const id = qualified(owner.definition.name, owner.id)
    const loaded = await persistence.recover(id, () => persistence.load(id, owner.epoch))
    if (loaded.type === 'Fenced') {
      owner.fenced(loaded.epoch)
      throw new Error(`${id} has moved to another node`)
    }
    const { state, revision } = loaded
    const record = state ? readable(id, () => upgrade(owner.definition, state, id)) : {}
    const events: Stored[] = []
    for (let hasMore = record.hasReceipts ?? revision > (state?.revision ?? 0); hasMore;) {
      const page = await persistence.events(id, events.at(-1)?.revision ?? 0, PAGE)
      events.push(...page)
      hasMore = page.length === PAGE
    }
    return readable(id, () => {
      if (events.length > 0 && !state) throw new Error('it was written by EventSourced')
      return new StoredEntity(owner, record, events, revision)
    })
  }

  private constructor(owner: Owner, record: EntityRecord, events: Stored[], revision: number) {
    this.owner = owner
    this.storeId = qualified(owner.definition.name, owner.id)
    this.state = record.state
    this.sessions = new Sessions(record)
    this.#revision = revision
    if (record.state !== undefined) this.tags = this.tagsOf(decode(record.state))
    for (const each of record.reminders ?? []) this.reminders.set(reminderId(each), each)
    if (record.outbox !== undefined) this.#outbox = new Outbox(record.outbox)
    if (events.length > 0) this.#receipts = new ReceiptLog(events, this.now())
  }

  get receipts(): ReceiptLog {
    return (this.#receipts ??= new ReceiptLog([], this.now()))
  }

  get outbox(): Outbox {
    return (this.#outbox ??= new Outbox([]))
  }

  get log(): Logger {
    const { environment, definition, id } = this.owner
    return environment.system.log.child({ entity: definition.name, id })
  }

  /** Whether further calls should wait in the mailbox until the store has caught up. */
  get isSaturated(): boolean {
    return ((this.#next ?? this.#writing)?.length ?? 0) >= WAITERS_MAX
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
      return [name, ...new Set(own.map((tag) => qualified(name, tag)))]
    }
    throw new TroupeError(
      'INVALID_VALUE',
      `tags of ${name} must return an array of strings, each with up to 200 characters and no control characters`,
    )
  }

  /** Schedules a write of everything that is in memory. */
  changed(): void {
    if (this.#next !== undefined || this.failure !== undefined) return
    this.#next = []
    if (this.#writing === undefined) void this.#writeAll()
  }

  whenDurable(waiter: Waiter): void {
    const waiters = this.#next ?? this.#writing
    if (waiters === undefined) waiter(this.failure)
    else waiters.push(waiter)
  }

  durable(): Promise<Reply | undefined> {
    return new Promise((resolve) => this.whenDurable(resolve))
  }

  /** Stored with the next write: until then the receipts are only kept longer than needed. */
  release(keys: readonly string[]): void {
    for (const key of keys) {
      if (this.#receipts?.release(key, this.now())) this.#hasUnwrittenReleases = true
    }
  }

  /** Starts the sends that are due. */
  deliver(): void {
    if (this.#outbox === undefined || this.failure !== undefined) return
    for (const send of this.#outbox.start(this.now())) void this.#send(send)
  }

  /** Finishes the pending writes. */
  async close(): Promise<void> {
    if (this.#hasUnwrittenReleases) this.changed()
    await this.durable()
    this.discard({ type: 'Retry', reason: `${this.storeId} has stopped` })
  }

  discard(failure: Reply): void {
    this.failure ??= failure
    const waiters = [...(this.#writing ?? []), ...(this.#next ?? [])]
    this.#writing = this.#next = undefined
    for (const waiter of waiters) waiter(failure)
  }

  async #send(send: Send): Promise<void> {
    const { caller, metrics } = this.owner.environment
    const { type, id, method, args } = send
    try {
      const key = { id: send.callId, until: UNTIL_RELEASED }
      await caller.send({ type, id, method, args, key, timeoutMs: CALL_TIMEOUT_MS })
      this.outbox.delivered(send)
    } catch (error) {
      if (this.failure !== undefined) return
      this.outbox.failed(send, reasonOf(error), this.now())
      metrics.sendFailures++
      this.log.warn(
        { target: qualified(type, id), method, failures: send.failures, reason: send.lastError },
        'send failed; it will be retried, and later sends to this target wait',
      )
      this.changed()
    }
    this.deliver()
    if (this.outbox.needsWrite) this.changed()
  }

  async #writeAll(): Promise<void> {
    const { persistence, caller } = this.owner.environment
    // Lets the calls that are already in the mailbox join the first write.
    await Promise.resolve()
    try {
      while (this.#next !== undefined) {
        const waiters = (this.#writing = this.#next)
        this.#next = undefined
        const sends = this.#outbox?.sends ?? []
        const delivered = this.#outbox?.takeDelivered() ?? []
        const write = this.#write(sends)
        const outcome = await persistence.write(write)
        if (this.failure !== undefined) return
        if (outcome.type === 'Fenced') this.owner.fenced(outcome.epoch)
        if (outcome.type === 'Refused') {
          const message = `the store refused the state of ${this.storeId}, so the call changed nothing: ${outcome.reason}`
          throw new TroupeError('STATE_REFUSED', message)
        }
        if (outcome.type !== 'Written') throw new Error(`${this.storeId} has another writer`)
        this.#revision += Math.max(write.events.length, 1)
        this.#outbox?.committed(sends)
        this.deliver()
        if (delivered.length > 0) caller.release(delivered)
        for (const waiter of waiters) waiter()
        this.#writing = undefined
      }
    } catch (error) {
      this.discard(storeFailure(error))
    }
  }

  #write(sends: readonly Send[]): Write {
    const { definition, epoch, environment } = this.owner
    const { storeId: id, state } = this
    const after = this.#revision
    const now = this.now()
    const sessions = this.sessions.stored(now)
    this.#hasUnwrittenReleases = false
    let dueAt = this.#outbox?.dueAt(now) ?? Infinity
    for (const reminder of this.reminders.values()) dueAt = Math.min(dueAt, reminder.dueAt)
    if (state === undefined && dueAt === Infinity) {
      // A deleted entity keeps its call ids until no retry can come, and is then woken to remove them.
      const deadlines = sessions.map(([, , deadline]) => deadline + SKEW_MS)
      dueAt = Math.max(this.#receipts?.lastExpiry() ?? 0, ...deadlines) + 1
      if (dueAt <= now) {
        this.#receipts = undefined
        return { id, epoch, after, events: [], state: null, forgetUpTo: after, tags: [] }
      }
    }
    const log = this.#receipts?.write(after, now)
    const record: EntityRecord = {
      state,
      reminders: this.reminders.size > 0 ? [...this.reminders.values()] : undefined,
      outbox: sends.length > 0 ? sends : undefined,
      sessions,
      forgotten: this.sessions.forgotten,
      hasReceipts: this.#receipts?.isEmpty === false || undefined,
    }
    const isPending = dueAt < UNTIL_RELEASED
    return {
      id,
      epoch,
      after,
      events: log?.events ?? [],
      state: encodeRecord(record, definition.version),
      forgetUpTo: log?.forgetUpTo ?? 0,
      tags: isPending && !environment.hasDueIndex ? [...this.tags, DUE_TAG] : this.tags,
      dueAt: isPending && environment.hasDueIndex ? dueAt : undefined,
    }
  }
}

export function reminderId({ name, key }: Pick<Reminder, 'name' | 'key'>): string {
  return `${name}\0${key}`
}

export function isTag(tag: unknown): tag is string {
  return typeof tag === 'string' && tag.length <= 200 && !/[\p{Cc}\p{Cs}]/u.test(tag)
}

/** The reply for a load or write that failed. */
export function storeFailure(error: unknown): Reply {
  if (error instanceof TroupeError) return toFailure(error)
  const { cause } = error as Error
  return { type: 'Retry', reason: reasonOf(error) + (cause ? `: ${reasonOf(cause)}` : '') }
}

function upgrade(definition: Definition, stored: Stored, id: string): EntityRecord {
  const { version, migrate } = definition
  if (stored.version > version) {
    throw new TroupeError(
      'STATE_TOO_NEW',
      `${id} is stored in version ${stored.version}, and this node runs version ${version}; the state is untouched. Deploy the newer release`,
    )
  }
  const record = decodeRecord(stored, id)
  if (stored.version === version || record.state === undefined) return record
  const state = migrate?.(decode(record.state), stored.version)
  if (state === undefined) throw new Error(`migrate returned nothing for version ${stored.version}`)
  return { ...record, state: encode(state, 'migrated state', STATE_BYTES_MAX) }
}

function readable<T>(id: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    if (cause instanceof TroupeError && cause.code === 'STATE_TOO_NEW') throw cause
    const message = `the stored state of ${id} cannot be read or migrated, and is untouched: ${reasonOf(cause)}`
    throw new TroupeError('STATE_UNREADABLE', message, { cause })
  }
}

const PAGE = 1_000
const WAITERS_MAX = 1_024
