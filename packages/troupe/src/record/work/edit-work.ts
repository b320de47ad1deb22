/** Retries or drops one reminder, send or task in a stored record. The state is not interpreted. Pure. */
import type { Row, RowChange } from '@troupe/persistence'
import {
  type EntityRecord,
  parseBytes,
  type Reminder,
  type StoredParcel,
  type StoredSend,
  type Target,
  toBytes,
} from '../record.ts'
import { retried, type StoredTask } from './stored-task.ts'
import type { Tasks } from './tasks.ts'
import { reminderId, type Reminders } from './reminders.ts'
import { workIdOf } from './work-items.ts'

export interface StoredWork {
  readonly record: EntityRecord
  /** The record's reminders, fully read. The edit mutates them. */
  readonly reminders: Reminders
  /** The record's tasks, fully read. The edit mutates them. */
  readonly tasks: Tasks
  readonly sendRows: readonly Row[]
}

export interface Edit {
  readonly record: EntityRecord
  readonly rows: readonly RowChange[]
  /** When the remaining work is due; Infinity if there is none. */
  readonly dueAt: number
  /**
   * The edited reminder, send or task. Undefined if the record holds only a crash count for the work, for example for
   * an incoming send.
   */
  readonly work: Reminder | StoredSend | StoredTask | undefined
}

export function editWork(
  { record, reminders, tasks, sendRows }: StoredWork,
  action: 'Retry' | 'Drop',
  workId: string,
  now: number,
): Edit | undefined {
  const isIt = (callId: string): boolean => workIdOf(callId) === workId
  const drops = action === 'Drop'
  const rows: RowChange[] = []
  const reminder = reminders.all().find(({ callId }) => isIt(callId))
  if (reminder !== undefined) {
    const dueAt = Math.min(reminder.dueAt, now)
    reminders.set(reminderId(reminder), drops ? undefined : { ...reminder, dueAt })
  }
  const task = tasks.all().find(({ callId }) => isIt(callId))
  if (task !== undefined && drops) tasks.remove(task)
  else if (task !== undefined) tasks.put(retried(task, now))
  const sends = record.sendRows
    ? editParcels(record, sendRows, isIt, drops, now, rows)
    : editInline(record, isIt, drops)
  const work = reminder ?? task ?? sends?.send
  const isSuspect = record.suspects?.some(({ callId }) => isIt(callId)) === true
  if (work === undefined && (drops || !isSuspect)) return undefined
  const suspects = record.suspects?.flatMap((suspect) => {
    if (!isIt(suspect.callId)) return [suspect]
    return drops ? [] : [{ ...suspect, notBefore: now }]
  })
  const edited: EntityRecord = {
    ...record,
    reminders: undefined,
    reminderRows: undefined,
    ...reminders.write(record.reminderRows !== undefined, rows),
    ...sends?.parts,
    taskRows: tasks.write(now, rows),
    suspects: suspects?.length ? suspects : undefined,
    running: record.running !== undefined && isIt(record.running) ? undefined : record.running,
  }
  const hasOthers = (edited.outbox ?? edited.sendRows ?? edited.taskRows) !== undefined
  return {
    record: edited,
    rows,
    dueAt: Math.min(reminders.dueAt, hasOthers ? now : Infinity),
    work,
  }
}

interface EditedSends {
  readonly send: StoredSend
  readonly parts: Pick<EntityRecord, 'outbox' | 'sendRows'>
}

/**
 * Edits a send that is stored in the record itself. Sends are delivered in order, so a retry makes all sends to the
 * same target due.
 */
function editInline(
  { outbox = [] }: EntityRecord,
  isIt: (callId: string) => boolean,
  drops: boolean,
): EditedSends | undefined {
  const send = outbox.find(({ callId }) => isIt(callId))
  if (send === undefined) return undefined
  const left = drops
    ? outbox.filter((each) => each !== send)
    : outbox.map((each) => (isSameTarget(each, send) ? { ...each, dueAt: 0 } : each))
  return { send, parts: { outbox: left.length > 0 ? left : undefined } }
}

function editParcels(
  { sendRows: summary }: EntityRecord,
  stored: readonly Row[],
  isIt: (callId: string) => boolean,
  drops: boolean,
  now: number,
  rows: RowChange[],
): EditedSends | undefined {
  const parcels = stored.map(({ key, bytes }) => ({
    key,
    parcel: parseBytes(bytes) as StoredParcel,
  }))
  for (const { key, parcel } of parcels) {
    const found = parcel.sends.find(([callId]) => isIt(callId))
    if (found === undefined || summary === undefined) continue
    const { type, id, sends, ...retry } = parcel
    const [callId, method, args] = found
    const isFirst = found === sends[0]
    const send = { type, id, callId, method, args, ...(isFirst ? retry : { dueAt: 0 }) }
    if (!drops) {
      const first = parcels.find((each) => isSameTarget(each.parcel, parcel)) ?? { key, parcel }
      rows.push({ type: 'Put', key: first.key, bytes: toBytes({ ...first.parcel, dueAt: 0 }) })
      return { send, parts: { sendRows: { ...summary, dueAt: now } } }
    }
    // A row's retry state describes only the row's first send, so reset it when that send is dropped.
    const left = {
      type,
      id,
      ...(isFirst ? { dueAt: 0 } : retry),
      sends: sends.filter((each) => each !== found),
    }
    rows.push(
      left.sends.length > 0 ? { type: 'Put', key, bytes: toBytes(left) } : { type: 'Delete', key },
    )
    const [count, characters] = [summary.count - 1, summary.characters - args.length]
    const sendRows = count > 0 ? { ...summary, count, characters, dueAt: now } : undefined
    return { send, parts: { sendRows } }
  }
  return undefined
}

function isSameTarget(one: Target, other: Target): boolean {
  return one.type === other.type && one.id === other.id
}
