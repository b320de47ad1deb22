/** What one entity of `app-data.ts` should hold, and what each read should return. Written from the manual alone. */
import type { EntriesOptions, FindOptions } from 'troupe'
import type { Position } from '../../packages/troupe/src/client/stream-client.ts'

/** One name is a prefix of the other, so that their rows are neighbors in the store. */
export const COLLECTIONS = ['item', 'items'] as const
export const STREAMS = ['log', 'logs'] as const
export type CollectionName = (typeof COLLECTIONS)[number]
export type StreamName = (typeof STREAMS)[number]

export interface BoxState {
  /** The last execution that changed the state, or 0. */
  readonly head: number
  readonly color: string
  readonly size: number
}

export const INITIAL_STATE: BoxState = { head: 0, color: '', size: 0 }

export const INDEXES = {
  byColor: ({ color, size }: BoxState) => (color === '' ? undefined : ([color, size] as const)),
  bySize: ({ color, size }: BoxState) => [size, color] as const,
}
export type IndexName = keyof typeof INDEXES

export interface StreamModel {
  /** All entries, also those that were trimmed. */
  readonly entries: readonly string[]
  readonly trimmed: number
}

/** A task from its `start` until it is cancelled, is replaced or has failed. */
export interface TaskModel {
  /** Identifies the `start`. */
  readonly token: string
  readonly commits: number
  /** The attempt that made the last commit, or 0. */
  readonly lastRun: number
}

/** Immutable. */
export interface Contents {
  /** Identifies the creation. It changes with each `self.delete`. */
  readonly era: string
  readonly state: BoxState
  readonly collections: Readonly<Record<CollectionName, ReadonlyMap<string, string>>>
  readonly streams: Readonly<Record<StreamName, StreamModel>>
  /** By `NAME/KEY`. */
  readonly tasks: Readonly<Record<string, TaskModel | undefined>>
}

export function emptyContents(era: string): Contents {
  const stream = { entries: [], trimmed: 0 }
  return {
    era,
    state: INITIAL_STATE,
    collections: { item: new Map(), items: new Map() },
    streams: { log: stream, logs: stream },
    tasks: {},
  }
}

/** An undefined value deletes its key. */
export function withRows(
  contents: Contents,
  name: CollectionName,
  changes: readonly (readonly [key: string, value: string | undefined])[],
): Contents {
  const rows = new Map(contents.collections[name])
  for (const [key, value] of changes) {
    if (value === undefined) rows.delete(key)
    else rows.set(key, value)
  }
  return { ...contents, collections: { ...contents.collections, [name]: rows } }
}

export function withStream(
  contents: Contents,
  name: StreamName,
  change: Partial<StreamModel>,
): Contents {
  const stream = { ...contents.streams[name], ...change }
  return { ...contents, streams: { ...contents.streams, [name]: stream } }
}

export function withTask(contents: Contents, slot: string, task: TaskModel | undefined): Contents {
  return { ...contents, tasks: { ...contents.tasks, [slot]: task } }
}

export function expectedEntries(
  rows: ReadonlyMap<string, string>,
  { prefix = '', after, reverse = false, limit }: EntriesOptions,
): [string, string][] {
  const sign = reverse ? -1 : 1
  return [...rows]
    .filter(([key]) => key.startsWith(prefix))
    .filter(([key]) => after === undefined || sign * compare(key, after) > 0)
    .sort(([a], [b]) => sign * compare(a, b))
    .slice(0, limit)
}

export type Numbered = readonly [seq: number, entry: string]

export function expectedStream(
  { entries, trimmed }: StreamModel,
  { after, before = Infinity, last = Infinity }: Position,
): readonly Numbered[] | 'STREAM_TRIMMED' {
  const to = Math.min(entries.length, before - 1)
  const from = Math.max(after ?? trimmed, to - last)
  if (from >= to) return []
  if (from < trimmed) return 'STREAM_TRIMMED'
  return entries.slice(from, to).map((entry, i) => [from + i + 1, entry])
}

export type Tuple = readonly (string | number)[]

export interface IndexQuery extends Pick<FindOptions, 'reverse' | 'limit'> {
  readonly index: IndexName
  readonly prefix: Tuple
  readonly from?: string | number | undefined
  readonly to?: string | number | undefined
}

/** The index entry of a stored state, if the query selects it. */
export function selected(query: IndexQuery, state: BoxState | undefined): Tuple | undefined {
  const { index, prefix, from, to } = query
  const tuple = state && INDEXES[index](state)
  if (tuple === undefined || prefix.some((part, i) => part !== tuple[i])) return undefined
  const next = tuple[prefix.length]!
  if (from !== undefined && compare(next, from) < 0) return undefined
  return to !== undefined && compare(next, to) >= 0 ? undefined : tuple
}

export function compareTuples(a: Tuple, b: Tuple): number {
  return a.map((part, i) => compare(part, b[i]!)).find((order) => order !== 0) ?? 0
}

/** Strings are sorted by their UTF-8 bytes. */
function compare(a: string | number, b: string | number): number {
  if (typeof a === 'number') return a - Number(b)
  return Buffer.compare(Buffer.from(a), Buffer.from(String(b)))
}
