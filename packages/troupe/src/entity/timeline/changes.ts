/** Summarizes a transaction's changes, within a size limit. Does no I/O. */
import type { DataChange } from '../../record/data/entity-data.ts'
import { isCollectionPath, seqOf } from '../../record/data/layout.ts'
import type { Reminder, Target } from '../../record/record.ts'
import type { EncodedChange, Progress } from './types.ts'

type Scheduled = ReadonlyMap<string, Reminder | undefined>

/** A transaction's applied changes. In `reminders` and `tasks`, undefined marks a cancellation. */
export interface Applied {
  /** The encoded state before the transaction. `after` is encoded too. */
  readonly before: string
  readonly after: string
  readonly isDeleted: boolean
  readonly rows: DataChange | undefined
  readonly reminders: Scheduled | undefined
  /** The id of the running reminder. Its removal and its automatic rescheduling are not listed as effects. */
  readonly ownReminder: string | undefined
  readonly tasks: ReadonlyMap<string, Scheduled> | undefined
  readonly sends: readonly (Target & { readonly method: string })[] | undefined
  readonly sendIds: readonly string[] | undefined
}

export function summaryOf(applied: Applied): Pick<Progress, 'changes' | 'effects' | 'starts'> {
  const changes: EncodedChange[] = []
  const effects: string[] = []
  const starts = applied.sendIds?.slice(0, STARTS_MAX) ?? []
  let hasMore = false
  for (const change of changesOf(applied)) {
    if ((hasMore = changes.length === LISTED_MAX)) break
    changes.push(change)
  }
  let count = 0
  for (const [text, link] of effectsOf(applied)) {
    if (++count <= LISTED_MAX) effects.push(text())
    if (link !== undefined && starts.length < STARTS_MAX) starts.push(link)
  }
  if (count > LISTED_MAX) effects.push(`and ${count - LISTED_MAX} more`)
  if (hasMore) effects.push(`more than ${LISTED_MAX} values changed`)
  return { changes, effects, starts }
}

export function bounded(text: string): string {
  if (text.length <= VALUE_LENGTH_MAX) return text
  return JSON.stringify(`${text.slice(0, 500)}… (${text.length} characters)`)
}

/**
 * Truncates encoded arguments individually, so that short arguments stay whole. A list of more than `LISTED_MAX`
 * arguments is truncated as one value.
 */
export function boundedArguments(text: string): string {
  if (text.length <= VALUE_LENGTH_MAX) return text
  const all = JSON.parse(text) as unknown[]
  if (all.length > LISTED_MAX) return `[${bounded(text)}]`
  return `[${all.map((each) => bounded(JSON.stringify(each))).join(',')}]`
}

function* changesOf({ before, after, rows }: Applied): Generator<EncodedChange> {
  if (before !== after) yield* differences('state', JSON.parse(before), JSON.parse(after))
  for (const [path, text] of rows?.rows ?? []) {
    const [, name = ''] = path.split('/', 2)
    if (isCollectionPath(path)) {
      const key = JSON.stringify(path.slice(name.length + 3))
      yield { path: `${name}[${key}]`, after: text && bounded(text) }
    } else {
      const entry = text?.slice(text.indexOf(',') + 1, -1)
      yield { path: `${name}[${seqOf(path)}]`, after: entry && bounded(entry) }
    }
  }
}

/** A transaction's side effect, such as a send. Its text is built only if it is shown. */
type Effect = readonly [text: () => string, link?: string | undefined]

function* effectsOf(applied: Applied): Generator<Effect> {
  const { isDeleted, sends, reminders, ownReminder, tasks } = applied
  if (isDeleted) yield [() => 'delete the entity']
  for (const { type, id, method } of sends ?? []) yield [() => `send ${method} to ${type}/${id}`]
  for (const [id, reminder] of reminders ?? []) {
    if (id === ownReminder && (reminder === undefined || reminder.isRepeat)) continue
    if (reminder === undefined) yield [() => `cancel reminder ${nameOf(id)}`]
    else yield [() => `remind ${nameOf(id)} at ${timeOf(reminder.at)}`, reminder.callId]
  }
  for (const runs of tasks?.values() ?? [])
    for (const [id, task] of runs)
      yield [() => `${task ? 'start' : 'cancel'} task ${nameOf(id)}`, task?.callId]
}

function nameOf(reminderId: string): string {
  const [name, key] = JSON.parse(reminderId) as [string, string]
  return key === '' ? name : `${name} ${JSON.stringify(key)}`
}

function timeOf(at: number): string {
  return new Date(at).toJSON() ?? String(at)
}

/** Compares two parsed JSON values, in which undefined means absent. */
function* differences(path: string, before: unknown, after: unknown): Generator<EncodedChange> {
  if (before === after) return
  if (Array.isArray(before) && Array.isArray(after)) return yield* ofArrays(path, before, after)
  const [old, now] = [membersOf(before), membersOf(after)]
  if (old !== undefined && now !== undefined && typeOf(before) === typeOf(after)) {
    for (const step of new Set([...old.keys(), ...now.keys()]))
      yield* differences(path + step, old.get(step), now.get(step))
    return
  }
  const [from, to] = [before, after].map((json) => JSON.stringify(json) as string | undefined)
  if (from === to) return
  yield {
    path: path.length > PATH_LENGTH_MAX ? `${path.slice(0, PATH_LENGTH_MAX)}…` : path,
    before: from && bounded(from),
    after: to && bounded(to),
  }
}

/**
 * Diffs two arrays, skipping their common prefix and suffix, so that inserting or removing one element is one change.
 */
function* ofArrays(path: string, before: unknown[], after: unknown[]): Generator<EncodedChange> {
  const isSame = (i: number, j: number): boolean =>
    JSON.stringify(before[i]) === JSON.stringify(after[j])
  let [start, oldEnd, end] = [0, before.length, after.length]
  while (start < Math.min(oldEnd, end) && isSame(start, start)) start++
  while (start < Math.min(oldEnd, end) && isSame(oldEnd - 1, end - 1))
    [oldEnd, end] = [oldEnd - 1, end - 1]
  for (let i = start; i < Math.max(oldEnd, end); i++)
    yield* differences(
      `${path}[${i}]`,
      i < oldEnd ? before[i] : undefined,
      i < end ? after[i] : undefined,
    )
}

function membersOf(json: unknown): Map<string, unknown> | undefined {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return undefined
  const { value } = json as { readonly value: [unknown, unknown][] }
  switch (typeOf(json)) {
    case undefined:
      return new Map(
        Object.entries(json).map(([key, each]) => [
          /^[a-z_$][\w$]*$/i.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`,
          each,
        ]),
      )
    case 'Map':
      return new Map(value.map(([key, each]) => [`.get(${JSON.stringify(key)})`, each]))
    case 'Set':
      return new Map(value.map((each) => [`.has(${JSON.stringify(each)})`, true]))
    default:
      return undefined
  }
}

function typeOf(json: unknown): unknown {
  return (json as { readonly $type?: unknown }).$type
}

const LISTED_MAX = 20
export const STARTS_MAX = 1_000
const VALUE_LENGTH_MAX = 2_000
const PATH_LENGTH_MAX = 300
