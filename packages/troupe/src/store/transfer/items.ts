import type { IndexEntry } from '@troupe/persistence'

/**
 * One exported item, independent of the store's layout. Values are opaque bytes.
 *
 * An export omits what belongs to the old cluster: leases, the member list, the store's identity, and the data that
 * fences stale writers. The store's own indexes are rebuilt from the entities.
 */
export type Item = Entity | Event | Row | Index | Slot | Key | Setting

export interface Entity {
  readonly kind: 'entity'
  readonly id: string
  readonly revision: number
  /** May include non-strings, which untyped programs have stored. */
  readonly tags: readonly (string | number | boolean | null)[]
  readonly indexes?: readonly IndexEntry[] | undefined
  /** A deleted entity keeps its revision, but is not listed. */
  readonly deleted?: true | undefined
  readonly dueAt?: number | undefined
  readonly expiresAt?: number | undefined
  /** The write time, in epoch microseconds. Only PostgreSQL records it, for operators. */
  readonly writtenAtUs?: number | undefined
  /** `version`, `stateRevision` and `bytes` form the state: all are present, or none. */
  readonly version?: number | undefined
  readonly stateRevision?: number | undefined
  readonly bytes?: Buffer | undefined
}

export interface Event {
  readonly kind: 'event'
  readonly id: string
  readonly revision: number
  readonly version: number
  readonly writtenAtUs?: number | undefined
  readonly bytes: Buffer
}

export interface Row {
  readonly kind: 'row'
  readonly id: string
  readonly key: string
  readonly bytes: Buffer
}

/** Marks an index as completely built. An index without this item restarts its backfill after the import. */
export interface Index {
  readonly kind: 'index'
  readonly name: string
  readonly bytes?: undefined
}

/**
 * A node slot: the name under which one node stores replicated data (durable keys). New nodes take over the slots in
 * export order.
 */
export interface Slot {
  readonly kind: 'slot'
  readonly slot: string
  readonly bytes?: undefined
}

/** One record of a node slot's durable keys. */
export interface Key {
  readonly kind: 'key'
  readonly slot: string
  readonly number: number
  readonly bytes: Buffer
}

/** An exported coordination record, such as the app's name. */
export interface Setting {
  readonly kind: 'setting'
  readonly name: string
  readonly value: string
  readonly bytes?: undefined
}

/** The number of items of each kind. A file without a complete index has no `index` count. */
export type Counts = Record<Exclude<Item['kind'], 'index'>, number> & { index?: number }

export function noCounts(): Counts {
  return { entity: 0, event: 0, row: 0, slot: 0, key: 0, setting: 0 }
}

export function addTo(counts: Counts, { kind }: Item): void {
  counts[kind] = (counts[kind] ?? 0) + 1
}

/** Reads a store without changing it. */
export interface Source {
  readonly place: string
  /** Emits one snapshot. Calls `expect` with the approximate item count, if known. */
  read(emit: (item: Item) => void, expect: (items: number) => void): Promise<void>
  close(): Promise<void>
}

/** Fills an empty store. Nodes cannot start on it from `begin` until `finish` completes. */
export interface Target {
  readonly place: string
  /** Rejects if the store is in use or not empty, but accepts an unfinished import. Changes nothing. */
  check(): Promise<void>
  refusalOf(item: Item): string | undefined
  begin(): Promise<void>
  write(items: readonly Exclude<Item, Slot | Setting>[]): Promise<void>
  /** Stores the coordination records and clears `UNFINISHED_IMPORT`, so that nodes can start. */
  finish(records: ReadonlyMap<string, string>): Promise<void>
  close(): Promise<void>
}

export function describe(item: Item): string {
  if (item.kind === 'setting') return `the setting ${quoted(item.name)}`
  if (item.kind === 'index') return `the index ${quoted(item.name)}`
  if (item.kind === 'slot') return `the node slot ${quoted(item.slot)}`
  if (item.kind === 'key') return `record ${item.number} of the node slot ${quoted(item.slot)}`
  const entity = `the entity ${quoted(item.id)}`
  if (item.kind === 'entity') return entity
  return `${item.kind === 'row' ? `the row ${quoted(item.key)}` : `event ${item.revision}`} of ${entity}`
}

/** Quotes a value, escaped so that it is safe to print on a terminal, and shortened. */
export function quoted(text: unknown): string {
  const json = JSON.stringify(text).replaceAll(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  return json.length > 200 ? `${json.slice(0, 150)}…${json.slice(-40)}` : json
}
