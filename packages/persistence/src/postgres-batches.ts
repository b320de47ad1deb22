import { reasonOf } from '@troupe/actor/spi'
import { PersistenceError } from './errors.ts'
import { packTags } from './postgres-index-tables.ts'
import { netChanges } from './row-map.ts'
import { isRowKey } from './rows.ts'
import {
  bytesIn,
  type Encoded,
  type Loaded,
  type LoadFence,
  type RowChange,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** How a batch treats a locked record: it waits briefly, skips the item, or waits for the full timeout. */
export type Locks = 'Brief' | 'Skip' | 'Wait'

/** A database function that takes a batch. */
export interface Operation<Item, Result> {
  readonly name: string
  /** The select list around the function. Default `*`. */
  readonly columns?: string
  values(items: readonly Item[], locks: Locks): unknown[]
  /** `replies` are the rows that the function returned for this item. */
  result(item: Item, replies: readonly Reply[]): Result
  refused(error: unknown): Result
}

/**
 * A batch function's result row, with a subset of these columns. `bigint` values arrive as text, because the server may
 * round floats.
 */
export interface Reply {
  readonly place: number
  readonly is_locked?: boolean
  readonly revision: string
  readonly epoch: string
  readonly generation: string | null
  /** The generation of a loaded record. */
  readonly created_in?: string | null
  readonly state: Uint8Array | null
  readonly version: number
  readonly state_revision: string
  readonly key_index: number
  readonly bytes: Uint8Array | null
}

export const LOADS: Operation<
  { readonly id: string; readonly epoch: number; readonly fence: LoadFence | undefined },
  Loaded & { readonly isAheadOfGroup?: true }
> = {
  name: 'load_records',
  // The function returns only the group's generation, and a node's role may not be allowed to replace it.
  columns: `*, (select e.generation from SCHEMA.entities e where e.id = $3::json::jsonb -> place ->> 'id') as created_in`,
  values: (loads, locks) => [
    locks,
    JSON.stringify(
      loads.map(({ id, epoch, fence }, place) => ({
        place,
        id,
        epoch,
        grp: fence?.group,
        claims: fence === undefined || fence.claimsId,
      })),
    ),
  ],
  result({ epoch, fence }, replies) {
    const reply = replies[0] as Reply
    if (Number(reply.epoch) > epoch) return { type: 'Fenced', epoch: Number(reply.epoch) }
    const state = stateOf(reply)
    const loaded = { type: 'Loaded', revision: Number(reply.revision), state } as const
    if (fence === undefined) return loaded
    const [ofGroup, ofRecord] = [Number(reply.generation), Number(reply.created_in)]
    return ofRecord > ofGroup
      ? { ...loaded, generation: ofRecord, isAheadOfGroup: true }
      : { ...loaded, generation: ofGroup }
  },
  refused(error) {
    throw invalidQuery(error)
  },
}

export function stateOf({ state: bytes, version, state_revision }: Reply): Stored | undefined {
  return bytes === null ? undefined : { bytes, version, revision: Number(state_revision) }
}

export const WRITES: Operation<Write, WriteOutcome> = {
  name: 'write_records',
  values(writes, locks) {
    const data = new Data(writes.reduce((sum, write) => sum + bytesIn(write), 0))
    const pack = ({ bytes, version }: Encoded): number[] => [data.add(bytes), bytes.length, version]
    const items = writes.map((write) => {
      const { state, events, fence, rows } = write
      const tags = packedTags(write)
      const item = {
        id: write.id,
        epoch: write.epoch,
        base: write.after,
        due: write.dueAt,
        expires: write.expiresAt,
        forget: write.forgetUpTo || undefined,
        tags: tags.length > 0 ? tags : undefined,
        deletes: state === null || undefined,
        state: state ? pack(state) : undefined,
        events: events.length > 0 ? events.flatMap(pack) : undefined,
        grp:
          locks !== 'Brief' || write.after === 0 || write.removes === true
            ? fence?.group
            : undefined,
        gen: fence?.generation,
        removes: write.removes === true || undefined,
      }
      return rows === undefined || rows.length === 0 ? item : { ...item, ...packRows(rows, data) }
    })
    return [locks, JSON.stringify(items), groupsToLock(writes), data.bytes]
  },
  result({ epoch }, [reply]) {
    if (reply === undefined) return { type: 'Written' }
    if (Number(reply.epoch) > epoch) return { type: 'Fenced', epoch: Number(reply.epoch) }
    const generation = reply.generation !== null && { generation: Number(reply.generation) }
    return { type: 'Conflict', revision: Number(reply.revision), ...generation }
  },
  refused: (error) => ({
    type: 'Refused',
    reason: `PostgreSQL rejected the change: ${reasonOf(error)}; check its id, tags and size`,
  }),
}

export const GETS: Operation<
  { readonly id: string; readonly keys: readonly string[] },
  readonly (Uint8Array | undefined)[]
> = {
  name: 'read_rows',
  values: (gets) => [
    JSON.stringify(
      gets.map(({ id, keys }, place) => ({
        place,
        id,
        keys: keys.map((key) => (isRowKey(key) ? Buffer.from(key).toString('hex') : null)),
      })),
    ),
  ],
  result({ keys }, replies) {
    const values = keys.map((): Uint8Array | undefined => undefined)
    for (const reply of replies) values[reply.key_index] = reply.bytes ?? undefined
    return values
  },
  refused(error) {
    throw invalidQuery(error)
  },
}

export function invalidQuery(cause: unknown): PersistenceError {
  return new PersistenceError(
    'INVALID_ID',
    `PostgreSQL rejected the id or query, so use another: ${reasonOf(cause)}`,
    { cause },
  )
}

/** All values of a batch in one binary parameter: an array of bytea would travel as hexadecimal text. */
class Data {
  readonly #buffer: Buffer
  #end = 0

  constructor(bytesMax: number) {
    this.#buffer = Buffer.allocUnsafe(bytesMax)
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#end)
  }

  /** Appends `bytes`, and returns their 1-based offset. */
  add(bytes: Uint8Array): number {
    this.#buffer.set(bytes, this.#end)
    this.#end += bytes.length
    return this.#end - bytes.length + 1
  }

  addText(text: string): [start: number, length: number] {
    const length = this.#buffer.write(text, this.#end)
    this.#end += length
    return [this.#end - length + 1, length]
  }
}

function packRows(changes: readonly RowChange[], data: Data): Record<string, number[]> {
  const { ranges, deletes, puts } = netChanges(changes)
  return {
    ranges: ranges.flatMap(({ from, to }) => [...data.addText(from), ...data.addText(to)]),
    drops: deletes.flatMap((key) => data.addText(key)),
    puts: puts.flatMap(({ key, bytes }) => [...data.addText(key), data.add(bytes), bytes.length]),
  }
}

/** Lists, as JSON, the groups in which `writes` may create a record (shared lock) or remove one (exclusive lock). */
function groupsToLock(writes: readonly Write[]): string | null {
  const groups = new Map<string, boolean>()
  for (const { fence, after, removes } of writes) {
    if (fence === undefined) continue
    if (removes === true) groups.set(fence.group, true)
    else if (after === 0 && !groups.has(fence.group)) groups.set(fence.group, false)
  }
  if (groups.size === 0) return null
  return JSON.stringify(
    Array.from(groups, ([name, isExclusive]) => ({ name, is_exclusive: isExclusive })),
  )
}

export function packedTags({ tags, indexes }: Write): string[] {
  return packTags(tags, indexes).map(wellFormed)
}

/** Replaces lone surrogates as UTF-8 encoding does, so stored tags match searched tags. */
function wellFormed(tag: unknown): string {
  return String(tag).toWellFormed()
}
