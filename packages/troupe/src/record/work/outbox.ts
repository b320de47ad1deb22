import { Heap } from '@troupe/actor/spi'
import type { Row, RowChange } from '@troupe/persistence'
import { TroupeError } from '../../errors.ts'
import { numberedId, type Send, seriesId, seriesOf } from '../protocol.ts'
import {
  type EntityRecord,
  type KeyRange,
  type OutboxSummary,
  parseBytes,
  qualified,
  type Retried,
  rowsOf,
  sortable,
  type StoredParcel,
  type StoredSend,
  type Target,
  toBytes,
} from '../record.ts'
import { afterFailure } from './attempts.ts'

export interface NewSend extends Target, Omit<Send, 'callId'> {}

/** Sends to one target that travel together. Report the outcome to `Outbox.finished`. */
export interface Batch extends Target {
  readonly sends: readonly [Send, ...Send[]]
  /**
   * Whether the entity's previous owner may have attempted the first send. True for sends loaded from the store, until
   * a send in the same `Parcel` fails on this node.
   */
  readonly isInherited: boolean
  /**
   * Whether the app's `setup` may be waiting for these sends, or for later sends to the same target. Can become true
   * while the batch is in flight.
   */
  readonly isSetup: boolean
}

/** The keys of delivered sends, whose receipts the target may erase. */
export interface Release extends Target {
  readonly keys: readonly string[]
}

/**
 * One entity's unconfirmed sends: a queue per target, each with at most one batch in flight. Pure.
 *
 * A small outbox is stored in the entity's record. The target then keeps one receipt per send. If rows are
 * available, a large outbox stores each `Parcel` as a row. New sends to a target then form a numbered series, for which
 * the target keeps a single receipt.
 */
export class Outbox {
  /** The number of unconfirmed sends. */
  count = 0
  #characters = 0
  readonly #queues = new Map<string, Queue>()
  /** The queues that have durable sends and no batch in flight, by due time. */
  readonly #waiting = new Heap<Queue>()
  #inFlight = 0
  /** The batches in flight that no longer count toward `IN_FLIGHT_MAX`. */
  readonly #slow = new Set<Batch>()
  /**
   * A summary of the stored sends that are not yet loaded; undefined after loading. These sends precede all sends in
   * memory.
   */
  #unread: OutboxSummary | undefined
  /** The parcels that the next write changes; undefined unless sends are stored as rows. */
  #dirty: Set<Parcel> | undefined
  #nextParcel = 0
  /**
   * Parcels numbered below `#closedBelow` are part of a write, and accept no more sends. Parcels below `#storedBelow`
   * are durable.
   */
  #closedBelow = 0
  #storedBelow = 0
  #unstored: Queue[] = []
  #deliveredSinceWrite = 0
  #releases: Release[] = []
  #writingReleases: Release[] = []

  constructor({ outbox = [], sendRows }: EntityRecord, now: number) {
    for (const { type, id, callId, method, args, trace, ...retry } of outbox) {
      const parcel = this.#append(this.#queueOf({ type, id }), { callId, method, args, trace })
      parcel.isInherited = true
      if (parcel.sends.length === 1) parcel.retry = retry
    }
    if (sendRows !== undefined) {
      this.#unread = sendRows
      this.#dirty = new Set()
      this.count = sendRows.count
      this.#characters = sendRows.characters
      this.#nextParcel = sendRows.nextParcel
    }
    this.#closedBelow = this.#nextParcel
    this.written(now)
  }

  /** The row range to read and pass to `read`; undefined when memory has all sends. */
  get unreadRows(): KeyRange | undefined {
    return this.#unread && { from: SEND_ROWS.from, to: parcelKey(this.#unread.nextParcel) }
  }

  get bytes(): number {
    const { count = 0, characters = 0 } = this.#unread ?? {}
    return this.#characters - characters + 300 * (this.count - count)
  }

  /** Whether a send has failed. Also true while the rows have not been read. */
  get mayHaveFailed(): boolean {
    if (this.#unread !== undefined) return true
    for (const { parcels } of this.#queues.values()) if (parcels[0]?.retry.failures) return true
    return false
  }

  get isDelivering(): boolean {
    return this.#inFlight > 0
  }

  /** When the next batch is due, or when the stored rows must be read. Infinity while `IN_FLIGHT_MAX` is reached. */
  get dueAt(): number {
    if (this.#unread !== undefined) return this.#queues.size > 0 ? 0 : this.#unread.dueAt
    if (this.#inFlight - this.#slow.size >= IN_FLIGHT_MAX) return Infinity
    return this.#waiting.first?.parcels[0]?.retry.dueAt ?? Infinity
  }

  /**
   * Whether a write is needed now to remove delivered sends. If the outbox is stored in the record, each write rewrites
   * all of it. So removal then waits until a fifth of the sends are delivered, or no batch is in flight.
   */
  get needsWrite(): boolean {
    const delivered = this.#deliveredSinceWrite
    return (
      delivered > 0 &&
      (this.#dirty !== undefined || this.#inFlight === 0 || delivered * 4 >= this.count)
    )
  }

  /** Lists the sends, grouped by target, and in order for each target. */
  all(): StoredSend[] {
    return [...this.#queues.values()].flatMap(({ type, id, parcels }) =>
      parcels.flatMap(({ sends, retry }) =>
        sends.map((send, i) => ({ ...send, type, id, ...(i === 0 ? retry : UNTRIED) })),
      ),
    )
  }

  /**
   * Returns the ids of the receipts that targets must keep: for loaded sends, and for deliveries that no write includes
   * yet.
   */
  ids(): string[] {
    const waiting = this.all().flatMap(({ callId }) => [callId, seriesOf(callId) ?? callId])
    return [...waiting, ...this.#releases.flatMap(({ keys }) => keys)]
  }

  /** Adds all sends and returns their ids, or throws OUTBOX_FULL. Delivery starts once they are stored. */
  add(sends: readonly NewSend[], options: AddOptions): string[] {
    const characters = sends.reduce((sum, { args }) => sum + args.length, this.#characters)
    checkBacklog(this.count + sends.length, characters, options.entity)
    if (options.mayUseRows) this.#growIntoRows(this.count + sends.length, characters)
    const isNumbered = options.mayUseRows && this.#dirty !== undefined
    return sends.map((send) => {
      const queue = this.#queueOf(send)
      const callId = isNumbered
        ? numberedId((queue.series ??= seriesId(options.newId())), ++queue.lastNumber)
        : options.newId()
      const { method, args, trace } = send
      queue.hasSetup ||= options.isSetup
      this.#append(queue, { callId, method, args, trace })
      return callId
    })
  }

  read(rows: readonly Row[], now: number): void {
    if (this.#unread === undefined) return
    const older = new Map<Queue, Parcel[]>()
    const stored = rows.map(({ key, bytes }) => ({ key, ...(parseBytes(bytes) as StoredParcel) }))
    for (const { key, type, id, sends: tuples, ...retry } of stored) {
      const queue = this.#queueOf({ type, id })
      const sends = tuples.map(([callId, method, args, trace]) => ({ callId, method, args, trace }))
      const number = Number(key.slice(SEND_ROWS.from.length))
      const parcel = newParcel(queue, number, seriesOf((sends[0] as Send).callId))
      Object.assign(parcel, { sends, retry, size: sizeOfAll(sends), isInherited: true })
      if (older.get(queue)?.push(parcel) === undefined) older.set(queue, [parcel])
    }
    for (const [queue, parcels] of older) queue.parcels = [...parcels, ...queue.parcels]
    this.#unread = undefined
    this.#unstored = [...this.#queues.values()]
    this.#offerStored(now)
  }

  start(now: number): Batch[] {
    const batches: Batch[] = []
    while (this.#unread === undefined && this.dueAt <= now) {
      const queue = this.#waiting.removeAt(0) as Queue
      const { type, id, parcels } = queue
      const { series, isInherited, retry } = parcels[0] as Parcel
      const sends: Send[] = []
      let size = 0
      for (const parcel of parcels) {
        size += parcel.size
        const hasRoom = sends.length < queue.sendsMax && size <= BATCH_SIZE_MAX
        const fits = hasRoom && parcel.number < this.#storedBelow
        if (sends.length > 0 && !(fits && parcel.series === series)) break
        sends.push(...parcel.sends)
      }
      // After a failure, retry only the first send, because sending the rest would probably be wasted.
      sends.length = retry.failures ? 1 : Math.min(sends.length, queue.sendsMax)
      this.#inFlight++
      batches.push({
        type,
        id,
        sends: sends as [Send],
        isInherited,
        get isSetup() {
          return queue.hasSetup
        },
      })
    }
    return batches
  }

  /**
   * Defers a started batch until `dueAt` without counting a failure. Used when the node has too many bytes of sends in
   * flight.
   */
  postpone(batch: Batch, dueAt: number): void {
    const queue = this.#queueOf(batch)
    const first = queue.parcels[0] as Parcel
    this.#inFlight--
    first.retry = { ...first.retry, dueAt }
    this.#dirty?.add(first)
    this.#offer(queue, dueAt)
  }

  /** Exempts a slow batch from `IN_FLIGHT_MAX`, so that it cannot delay other targets. */
  markSlow(batch: Batch): void {
    this.#slow.add(batch)
  }

  /** Records that the first `delivered` sends of the batch were applied. With a `failure`, postpones the next one. */
  finished(batch: Batch, delivered: number, failure: Failed | undefined, now: number): Retried {
    const queue = this.#queueOf(batch)
    this.#inFlight--
    this.#slow.delete(batch)
    queue.sendsMax = delivered < batch.sends.length ? Math.max(2 * delivered, 2) : Infinity
    if (delivered > 0) this.#remove(queue, delivered)
    const [first] = queue.parcels
    if (first === undefined) {
      this.#queues.delete(qualified(queue.type, queue.id))
      return UNTRIED
    }
    if (failure !== undefined) {
      const { since = now } = first.retry
      first.retry = { ...afterFailure(first.retry, failure.reason, now, failure.jitter), since }
      first.isInherited = false
      this.#dirty?.add(first)
    }
    this.#offer(queue, now)
    return first.retry
  }

  /** Returns when to wake the entity: to retry a send, or to let another node resume delivery if this node stops. */
  wakeAt(now: number): number {
    // Round to seconds, so that most writes leave the store's index unchanged.
    const recoveryAt = Math.ceil(now / RECOVERY_MS + 1) * RECOVERY_MS
    const dueAt = this.dueAt > now ? this.dueAt : recoveryAt
    return this.#inFlight > 0 || this.#unstored.length > 0 ? Math.min(dueAt, recoveryAt) : dueAt
  }

  write(
    mayUseRows: boolean,
    now: number,
    rows: RowChange[],
  ): Pick<EntityRecord, 'outbox' | 'sendRows'> {
    const { count } = this
    if (mayUseRows) this.#growIntoRows(count, this.#characters)
    this.#closedBelow = this.#nextParcel
    this.#deliveredSinceWrite = 0
    this.#writingReleases = this.#releases
    this.#releases = []
    if (this.#dirty === undefined) return { outbox: count > 0 ? this.all() : undefined }
    for (const parcel of this.#dirty) rows.push(rowOf(parcel))
    this.#dirty = count > 0 ? new Set() : undefined
    if (count === 0) return {}
    const [characters, nextParcel] = [this.#characters, this.#nextParcel]
    return { sendRows: { count, characters, dueAt: this.wakeAt(now), nextParcel } }
  }

  /** Marks the last write durable. Returns the receipts that targets may now erase. */
  written(now: number): Release[] {
    this.#storedBelow = this.#closedBelow
    if (this.#unread === undefined) this.#offerStored(now)
    return this.#writingReleases.splice(0)
  }

  #growIntoRows(count: number, characters: number): void {
    if (count <= INLINE_SENDS_MAX && characters <= INLINE_CHARACTERS_MAX) return
    this.#dirty ??= new Set([...this.#queues.values()].flatMap(({ parcels }) => parcels))
  }

  #queueOf({ type, id }: Target): Queue {
    const target = qualified(type, id)
    let queue = this.#queues.get(target)
    if (queue === undefined) {
      this.#queues.set(
        target,
        (queue = {
          type,
          id,
          parcels: [],
          series: undefined,
          lastNumber: 0,
          sendsMax: Infinity,
          hasSetup: false,
        }),
      )
      this.#unstored.push(queue)
    }
    return queue
  }

  #append(queue: Queue, send: Send): Parcel {
    const series = seriesOf(send.callId)
    const size = sizeOf(send)
    let parcel = queue.parcels.at(-1)
    const fits =
      parcel !== undefined &&
      parcel.number >= this.#closedBelow &&
      parcel.size + size <= PARCEL_SIZE_MAX &&
      parcel.series === series
    if (parcel === undefined || !fits)
      queue.parcels.push((parcel = newParcel(queue, this.#nextParcel++, series)))
    parcel.sends.push(send)
    parcel.size += size
    this.#dirty?.add(parcel)
    this.count++
    this.#characters += send.args.length
    return parcel
  }

  #remove(queue: Queue, count: number): void {
    const { type, id, parcels } = queue
    const { series } = parcels[0] as Parcel
    const keys: string[] = []
    for (let left = count; left > 0;) {
      const parcel = parcels[0] as Parcel
      for (const send of parcel.sends.splice(0, left)) {
        left--
        parcel.size -= sizeOf(send)
        this.#characters -= send.args.length
        if (series === undefined) keys.push(send.callId)
      }
      parcel.retry = UNTRIED
      this.#dirty?.add(parcel)
      if (parcel.sends.length === 0) parcels.shift()
    }
    if (series !== undefined && !parcels.some((parcel) => parcel.series === series)) {
      // Every send of this numbered series is delivered, so the target will drop its receipt. Later sends need a new
      // series.
      if (queue.series === series) queue.series = undefined
      keys.push(series)
    }
    if (keys.length > 0) this.#releases.push({ type, id, keys })
    this.count -= count
    this.#deliveredSinceWrite += count
  }

  #offerStored(now: number): void {
    for (const queue of this.#unstored.splice(0)) this.#offer(queue, now)
  }

  /** Schedules a queue behind those already due, so that busy targets cannot starve others. */
  #offer(queue: Queue, now: number): void {
    const { number, retry } = queue.parcels[0] as Parcel
    if (number < this.#storedBelow) this.#waiting.push(queue, Math.max(retry.dueAt, now))
    else this.#unstored.push(queue)
  }
}

export interface AddOptions {
  readonly entity: string
  readonly mayUseRows: boolean
  readonly isSetup: boolean
  readonly newId: () => string
}

interface Failed {
  readonly reason: string
  readonly jitter: number
}

interface Queue extends Target {
  parcels: Parcel[]
  series: string | undefined
  lastNumber: number
  /**
   * The most sends in the next batch. Unlimited, unless the target left part of the previous batch unapplied, as a slow
   * target does.
   */
  sendsMax: number
  /** Whether the app's `setup` added sends. Not stored. */
  hasSetup: boolean
}

/** Consecutive sends to one target. In a large outbox, each parcel is one row. */
interface Parcel {
  readonly target: Target
  readonly number: number
  readonly series: string | undefined
  readonly sends: Send[]
  size: number
  /** The retry state of the first send. */
  retry: Retried
  isInherited: boolean
}

function newParcel(target: Target, number: number, series: string | undefined): Parcel {
  return { target, number, series, sends: [], size: 0, retry: UNTRIED, isInherited: false }
}

function rowOf({ target: { type, id }, number, sends, retry }: Parcel): RowChange {
  const key = parcelKey(number)
  if (sends.length === 0) return { type: 'Delete', key }
  const stored: StoredParcel = {
    type,
    id,
    ...retry,
    sends: sends.map(({ callId, method, args, trace }) =>
      trace === undefined ? [callId, method, args] : [callId, method, args, trace],
    ),
  }
  return { type: 'Put', key, bytes: toBytes(stored) }
}

function parcelKey(number: number): string {
  return SEND_ROWS.from + sortable(number)
}

function sizeOf({ method, args, trace }: Send): number {
  return (
    method.length + args.length + (trace === undefined ? 80 : 80 + JSON.stringify(trace).length)
  )
}

function sizeOfAll(sends: readonly Send[]): number {
  return sends.reduce((sum, send) => sum + sizeOf(send), 0)
}

/** Throws OUTBOX_FULL if one transaction's sends alone exceed the limit, so retrying cannot help. */
export function checkOutboxSize(count: number, characters: number, entity: string): void {
  if (count <= SENDS_MAX && characters <= CHARACTERS_MAX) return
  throw new TroupeError(
    'OUTBOX_FULL',
    `one transaction of ${entity} made more than ${SENDS_MAX} sends or 8 MiB of them, so it changed nothing; send in batches from a reminder, as in docs/recipes/background-work.md#a-large-fan-out`,
  )
}

function checkBacklog(count: number, characters: number, entity: string): void {
  if (count <= SENDS_MAX && characters <= CHARACTERS_MAX) return
  throw new TroupeError(
    'OUTBOX_FULL',
    `the outbox of ${entity} would exceed ${SENDS_MAX} sends or 8 MiB, so the call changed nothing; retry later, and look for a failing send with troupe inspect`,
  )
}

/** An outbox with more sends than this stores them as rows, if `mayUseRows` allows it. */
export const INLINE_SENDS_MAX = 64
const INLINE_CHARACTERS_MAX = 64 * 1024
export const SEND_ROWS: KeyRange = rowsOf('s')
const SENDS_MAX = 10_000
const CHARACTERS_MAX = 8 * 1024 * 1024
const PARCEL_SIZE_MAX = 32 * 1024
/**
 * A batch's limit in characters, which only a single large send can exceed. Even at three bytes per character, a full
 * batch fits in one message.
 */
const BATCH_SIZE_MAX = 300 * 1024
const IN_FLIGHT_MAX = 128
const RECOVERY_MS = 1_000
const UNTRIED: Retried = { dueAt: 0 }
