import { Heap } from '@troupe/actor/spi'
import type { Row, RowChange } from '@troupe/persistence'
import {
  type EntityRecord,
  type KeyRange,
  parseBytes,
  type Reminder,
  type ReminderSummary,
  rowId,
  rowsOf,
  toBytes,
} from '../record.ts'

/**
 * The reminders of one entity, and the order in which they run. Pure.
 *
 * A few are part of the record. More are rows, which are read only when one is due or their number has to be
 * checked. Until then, changes are written without knowing what they replace.
 */
export class Reminders {
  readonly #entries = new Map<string, Entry>()
  /** By due time: first attempts, later occurrences of repeating reminders, and retries. */
  readonly #queues = [queue(), queue(), queue()] as const
  /** Set while the rows have not been read. `changed` has the ids that they must not overwrite. */
  #unread: (ReminderSummary & { readonly changed: Set<string> }) | undefined
  /** Set while the reminders are rows: the ids that the next write changes. */
  #dirty: Set<string> | undefined
  #erasesRows = false
  #nextOrder = 0
  #writes = 0
  #durableWrites = 0

  constructor({ reminders = [], reminderRows }: EntityRecord) {
    for (const reminder of reminders) this.#insert(reminder, this.#nextOrder++, 0)
    if (reminderRows === undefined) return
    this.#unread = { ...reminderRows, changed: new Set() }
    this.#dirty = new Set()
    this.#nextOrder = reminderRows.nextOrder
  }

  get isRead(): boolean {
    return this.#unread === undefined
  }

  /** An upper bound until the rows are read. */
  get count(): number {
    return this.#entries.size + (this.#unread?.count ?? 0)
  }

  /** No reminder is due before this time. */
  get dueAt(): number {
    const [, , retries] = this.#queues
    return Math.min(this.freshAt, dueAtOf(retries), this.#unread?.dueAt ?? Infinity)
  }

  /** The same for reminders that have not failed. */
  get freshAt(): number {
    const [firsts, repeats] = this.#queues
    return Math.min(dueAtOf(firsts), dueAtOf(repeats), this.#unread?.freshAt ?? Infinity)
  }

  all(): Reminder[] {
    return Array.from(this.#entries.values(), ({ reminder }) => reminder)
  }

  mayHave(id: string): boolean {
    return this.#entries.has(id) || (this.#unread !== undefined && !this.#unread.changed.has(id))
  }

  /** Whether the rows have to be read before `changes` more are applied, to keep within the limit. */
  mustRead(changes: number): boolean {
    const unread = this.#unread
    return unread !== undefined && unread.count + unread.changed.size + changes > REMINDERS_MAX
  }

  /** The reminder whose turn is next, if it is due. */
  next(now: number): Reminder | undefined {
    const dueAt = this.dueAt
    return dueAt > now ? undefined : this.#queues.find((q) => dueAtOf(q) === dueAt)?.first?.reminder
  }

  /** The next reminder that runs before a call that arrived at `arrivedAt`. A retry never does. */
  before(arrivedAt: number, withRepeats: boolean): Reminder | undefined {
    const [firsts, repeats] = this.#queues
    const first = withRepeats && dueAtOf(repeats) < dueAtOf(firsts) ? repeats : firsts
    return dueAtOf(first) <= arrivedAt ? first.first?.reminder : undefined
  }

  /** A reminder must not run before it is stored: its call id could still be lost. */
  isDurable(reminder: Reminder): boolean {
    return (this.#entries.get(reminderId(reminder))?.write ?? 0) <= this.#durableWrites
  }

  /** Undefined cancels the reminder. */
  set(id: string, reminder: Reminder | undefined): void {
    this.#remove(id)
    if (reminder !== undefined) this.#insert(reminder, this.#nextOrder++, this.#writes + 1)
    this.#dirty?.add(id)
    this.#unread?.changed.add(id)
  }

  clear(): void {
    for (const id of this.#entries.keys()) this.set(id, undefined)
    this.#leaveRows()
  }

  /** Takes all of `REMINDER_ROWS`, read at any time since the record was. */
  read(rows: readonly Row[]): void {
    const unread = this.#unread
    if (unread === undefined) return
    const stored = rows.map(({ bytes }) => parseBytes(bytes) as [number, Reminder])
    // The queues and the record keep the order of insertion, so newer reminders go behind the rows.
    const newer = [...this.#entries.values()]
    for (const { reminder } of newer) this.#remove(reminderId(reminder))
    for (const [order, reminder] of stored.sort(([a], [b]) => a - b)) {
      if (!unread.changed.has(reminderId(reminder))) this.#insert(reminder, order, 0)
    }
    for (const { reminder, order, write } of newer) this.#insert(reminder, order, write)
    this.#unread = undefined
  }

  /** The reminders' part of the next write. */
  write(mayUseRows: boolean, rows: RowChange[]): Pick<EntityRecord, 'reminders' | 'reminderRows'> {
    const { count, dueAt, freshAt } = this
    this.#writes++
    if (this.isRead && count <= INLINE_REMINDERS_MAX / 2) this.#leaveRows()
    if (count > INLINE_REMINDERS_MAX && mayUseRows) this.#dirty ??= new Set(this.#entries.keys())
    if (this.#erasesRows) rows.push({ type: 'DeleteRange', ...REMINDER_ROWS })
    this.#erasesRows = false
    if (this.#dirty === undefined) return { reminders: count > 0 ? this.all() : undefined }
    for (const id of this.#dirty) {
      const key = REMINDER_ROWS.from + rowId(id)
      const entry = this.#entries.get(id)
      if (entry === undefined) rows.push({ type: 'Delete', key })
      else rows.push({ type: 'Put', key, bytes: toBytes([entry.order, entry.reminder]) })
    }
    this.#dirty.clear()
    const fresh = freshAt < Infinity ? freshAt : undefined
    return { reminderRows: { count, dueAt, freshAt: fresh, nextOrder: this.#nextOrder } }
  }

  written(): void {
    this.#durableWrites = this.#writes
  }

  #leaveRows(): void {
    this.#erasesRows ||= this.#dirty !== undefined
    this.#dirty = this.#unread = undefined
  }

  #insert(reminder: Reminder, order: number, write: number): void {
    const entry = { reminder, order, write, index: -1 }
    this.#entries.set(reminderId(reminder), entry)
    this.#queueOf(reminder).push(entry, reminder.dueAt)
  }

  #remove(id: string): void {
    const entry = this.#entries.get(id)
    if (entry !== undefined) this.#queueOf(entry.reminder).removeAt(entry.index)
    this.#entries.delete(id)
  }

  #queueOf({ failures, isRepeat }: Reminder): Heap<Entry> {
    return this.#queues[failures ? 2 : isRepeat ? 1 : 0]
  }
}

interface Entry {
  readonly reminder: Reminder
  /** Reminders with one due time run in the order in which they were scheduled. */
  readonly order: number
  /** The number of the write that stores it. */
  readonly write: number
  index: number
}

function queue(): Heap<Entry> {
  return new Heap(moved)
}

function moved(entry: Entry, index: number): void {
  entry.index = index
}

function dueAtOf({ first }: Heap<Entry>): number {
  return first?.reminder.dueAt ?? Infinity
}

export function reminderId({ name, key }: Pick<Reminder, 'name' | 'key'>): string {
  return JSON.stringify([name, key])
}

export const REMINDER_ROWS: KeyRange = rowsOf('r')
export const REMINDERS_MAX = 10_000
/** More reminders than this become rows. */
export const INLINE_REMINDERS_MAX = 64
