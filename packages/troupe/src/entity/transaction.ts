import type { Logger } from '@troupe/actor'
import { checkNames } from '@troupe/actor/spi'
import type { DistributedData } from '@troupe/replicator'
import { type Duration, durationMs } from '../duration.ts'
import type { CallOptions, Entity, Handle, ReminderOptions, Self, Sender } from '../entity.ts'
import { TroupeError } from '../errors.ts'
import { byName } from '../handles.ts'
import { decode, encode } from '../values.ts'
import { type Call, digest, KEY_RETENTION_MS, SKEW_MS, UNTIL_RELEASED } from './protocol.ts'
import { qualified, type Reminder, type Send, STATE_BYTES_MAX } from './record.ts'
import { isTag, reminderId, type StoredEntity } from './stored-entity.ts'

/** The `self` of one method or reminder run. It collects changes; only `commit` applies them. */
export class Transaction implements Self<unknown> {
  readonly #entity: StoredEntity
  readonly #cause: Call | Reminder
  readonly #chain: readonly string[] | undefined
  #draft: unknown = UNREAD
  #isDeleted = false
  #isOpen = true
  /** An undefined value cancels the reminder. */
  #reminders: Map<string, Reminder | undefined> | undefined
  #sends: Send[] | undefined
  /** How often each method of each other entity was called. */
  #callCounts: Map<string, number> | undefined
  /** Nested calls without a reply yet. */
  openCalls = 0

  constructor(entity: StoredEntity, cause: Call | Reminder, chain: readonly string[] | undefined) {
    this.#entity = entity
    this.#cause = cause
    this.#chain = chain
    if ('at' in cause) this.#reminders = new Map([[reminderId(cause), this.#nextRun(cause)]])
  }

  get state(): unknown {
    this.#checkOpen()
    if (this.#draft === UNREAD) this.#draft = decode(this.#base)
    return this.#draft
  }

  set state(state: unknown) {
    this.#checkOpen()
    this.#draft = state
  }

  get id(): string {
    return this.#entity.owner.id
  }

  get callId(): string {
    const cause = this.#cause
    if ('at' in cause) return cause.callId
    if (cause.key === undefined) return `${cause.caller}.${cause.sequence}`
    // Keys are unique only for one entity.
    return digest(`${this.#entity.storeId}\0${cause.key.id}`)
  }

  get hasCalled(): boolean {
    return this.#callCounts !== undefined
  }

  get log(): Logger {
    return this.#entity.log
  }

  get data(): DistributedData {
    return this.#entity.owner.environment.data
  }

  get deps(): unknown {
    return this.#entity.owner.environment.deps
  }

  now(): number {
    return this.#entity.now()
  }

  uuid(): string {
    const bytes = Buffer.from(this.#entity.owner.environment.system.platform.random.bytes(16))
    bytes[6] = (bytes.readUInt8(6) & 0x0f) | 0x40
    bytes[8] = (bytes.readUInt8(8) & 0x3f) | 0x80
    return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  }

  remind(name: string, when: Duration | Date, options: ReminderOptions = {}): void {
    this.#checkOpen()
    this.#entity.owner.definition.reminder(name)
    checkNames(options, { every: true, key: true }, TroupeError)
    const { every, key = '' } = options
    if (!isTag(key)) {
      const message = `the key of reminder ${name} must be a string of up to 200 characters without control characters`
      throw new TroupeError('INVALID_SETTING', message)
    }
    const now = this.now()
    const setting = `the delay of reminder ${name}`
    if (typeof when === 'number' && when >= TIMESTAMP_MIN) {
      const message = `${setting} is ${when} ms, which looks like a timestamp; for a point in time pass new Date(timestamp)`
      throw new TroupeError('INVALID_SETTING', message)
    }
    const delay = typeof when === 'object' ? when?.getTime?.() - now : when
    const at = now + durationMs(typeof delay === 'number' ? Math.max(delay, 0) : delay, setting)
    const everyMs = every === undefined ? undefined : durationMs(every, 'every', 1)
    const reminder = { name, key, callId: this.#newId(), at, dueAt: at, everyMs }
    this.#reminders ??= new Map()
    this.#reminders.set(reminderId(reminder), reminder)
  }

  cancelReminder(name: string, options: Pick<ReminderOptions, 'key'> = {}): void {
    this.#checkOpen()
    checkNames(options, { key: true }, TroupeError)
    const id = reminderId({ name, key: options.key ?? '' })
    this.#reminders ??= new Map()
    if (this.#entity.reminders.has(id)) this.#reminders.set(id, undefined)
    else this.#reminders.delete(id)
  }

  call<Methods>(type: Entity<Methods>, id: string, options?: CallOptions): Handle<Methods> {
    return byName((method) => (...args: unknown[]) => {
      const result = this.#call(type.name ?? type, id, method, args, options)
      // A call that the method does not await must not end the process when it fails.
      result.catch((err: unknown) => {
        if (!this.#isOpen) this.log.warn({ err }, 'self.call failed after its method had ended')
      })
      return result
    })
  }

  send<Methods>(type: Entity<Methods>, id: string): Sender<Methods> {
    return byName((method) => (...values: unknown[]) => {
      this.#checkOpen()
      const { caller } = this.#entity.owner.environment
      const { type: name, args } = caller.prepare(type.name ?? type, id, method, values)
      this.#sends ??= []
      this.#sends.push({ callId: this.#newId(), type: name, id, method, args, dueAt: 0 })
    })
  }

  delete(): void {
    this.#checkOpen()
    this.#isDeleted = true
    this.#draft = UNREAD
    this.#reminders = new Map([...this.#entity.reminders.keys()].map((id) => [id, undefined]))
  }

  end(): void {
    this.#isOpen = false
  }

  /** Applies all changes to the entity in memory, or throws and applies none. False if there are none. */
  commit(): boolean {
    const entity = this.#entity
    const base = this.#base
    const text = this.#draft === UNREAD ? base : encode(this.#draft, 'state', STATE_BYTES_MAX)
    const schedules = this.#reminders !== undefined && [...this.#reminders.values()].some(Boolean)
    const exists =
      text !== base ||
      schedules ||
      (!this.#isDeleted && (entity.state !== undefined || this.#sends !== undefined))
    const state = exists ? text : undefined
    if (state === entity.state && !this.#reminders?.size && this.#sends === undefined) return false
    const keepsTags =
      state === entity.state || (entity.state !== undefined && !entity.owner.definition.tags)
    const tags = !exists ? [] : keepsTags ? entity.tags : entity.tagsOf(this.state)
    if (schedules) this.#checkReminderCount()
    if (this.#sends !== undefined) entity.outbox.add(this.#sends, entity.storeId)
    entity.state = state
    entity.tags = tags
    for (const [id, reminder] of this.#reminders ?? []) {
      if (reminder === undefined) entity.reminders.delete(id)
      else entity.reminders.set(id, reminder)
      entity.nextReminderAt = Math.min(entity.nextReminderAt, reminder?.dueAt ?? Infinity)
    }
    entity.changed()
    return true
  }

  get #base(): string {
    const stored = this.#isDeleted ? undefined : this.#entity.state
    return stored ?? this.#entity.owner.definition.initialState
  }

  async #call(
    type: string,
    id: string,
    method: string,
    args: readonly unknown[],
    options: CallOptions | undefined,
  ): Promise<unknown> {
    this.#checkOpen()
    const { caller } = this.#entity.owner.environment
    const request = caller.prepare(type, id, method, args, options)
    const target = qualified(request.type, id)
    const chain = [...(this.#chain ?? []), this.#entity.storeId]
    if (chain.includes(target)) {
      const path = [...chain, target].map((each) => each.replace('|', '/')).join(' -> ')
      const message = `these calls would wait for each other: ${path}; use self.send for one of them`
      throw new TroupeError('CALL_CYCLE', message)
    }
    // The id follows from this call's id, so a retry of this method does not apply the nested call again.
    this.#callCounts ??= new Map()
    const count = (this.#callCounts.get(`${target}\0${method}`) ?? 0) + 1
    this.#callCounts.set(`${target}\0${method}`, count)
    const key = request.key ?? {
      id: `${this.callId}/${method}/${count}`,
      until: this.#retriedUntil,
      // A reused idempotency key must not get the result of a nested call with other arguments.
      fingerprint: 'at' in this.#cause ? undefined : this.#cause.key?.fingerprint,
    }
    this.openCalls++
    try {
      if ((await this.#entity.durable()) !== undefined) {
        throw new TroupeError('CALL_ENDED', 'the state that this method has read was not stored')
      }
      return await caller.send({ ...request, key, chain })
    } finally {
      this.openCalls--
    }
  }

  get #retriedUntil(): number {
    const cause = this.#cause
    if ('at' in cause || cause.key?.until === UNTIL_RELEASED) return this.now() + KEY_RETENTION_MS
    return Math.max(cause.key?.until ?? 0, cause.deadline + SKEW_MS)
  }

  #nextRun({ name, key, at: last, everyMs }: Reminder): Reminder | undefined {
    if (everyMs === undefined) return undefined
    const at = last + everyMs * (Math.floor(Math.max(this.now() - last, 0) / everyMs) + 1)
    return { name, key, callId: this.#newId(), at, dueAt: at, everyMs }
  }

  #checkReminderCount(): void {
    const { reminders, storeId } = this.#entity
    let count = reminders.size
    for (const [id, reminder] of this.#reminders ?? []) {
      count += Number(reminder !== undefined) - Number(reminders.has(id))
    }
    if (count <= REMINDERS_MAX) return
    const message = `${storeId} would have more than ${REMINDERS_MAX} reminders; spread them over more entities`
    throw new TroupeError('VALUE_TOO_LARGE', message)
  }

  #newId(): string {
    return this.#entity.owner.environment.system.platform.random.id()
  }

  #checkOpen(): void {
    if (this.#isOpen) return
    throw new TroupeError(
      'CALL_ENDED',
      `self of ${this.#entity.storeId} was used after its method had ended; await the work in the method, or use a reminder`,
    )
  }
}

const UNREAD = Symbol('unread')
/** The year 2001 as a timestamp, and 31 years as a delay. */
const TIMESTAMP_MIN = 1e12
const REMINDERS_MAX = 10_000
