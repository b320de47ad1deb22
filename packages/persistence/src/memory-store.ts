import {
  checkIndexName,
  checkIndexRange,
  type IndexEntry,
  type IndexStore,
  isMissing,
  typeOf,
} from './indexes.ts'
import { MemoryIndexes } from './memory-indexes.ts'
import { RowMap } from './row-map.ts'
import { checkBounds, pageOf, refusalOf } from './rows.ts'
import { firstIndex, SortedSet } from './sorted-set.ts'
import {
  type Due,
  type DueQuery,
  type Encoded,
  type IdQuery,
  type Loaded,
  type LoadFence,
  type Peeked,
  type PersistenceStore,
  revisionAfter,
  type RowStore,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** Describes a store call for the `fault` option. */
export interface StoreCall {
  /** The method called. `peek`, row reads and index lookups count as `Events`. */
  readonly type: 'Load' | 'Events' | 'Write'
  /** The entity's id, or the index's name. */
  readonly id: string
}

/**
 * Whether a call fails before or after taking effect. `FailsAfter` simulates a connection that breaks before the reply
 * arrives.
 */
export type StoreFault = 'FailsBefore' | 'FailsAfter'

/** Options for `memoryStore`. */
export interface MemoryStoreOptions {
  /**
   * Chooses a fault for each {@link StoreCall}, or undefined for success. Returning a promise delays the call.
   * Listings, such as `ids`, and backfill calls are exempt. Default: no faults.
   */
  readonly fault?: (call: StoreCall) => StoreFault | undefined | Promise<StoreFault | undefined>
}

/**
 * Creates an in-memory store for tests and simulations. When shared by simulated nodes, it survives their crashes, like
 * a database.
 */
export function memoryStore(options: MemoryStoreOptions = {}): PersistenceStore {
  return new MemoryStore(options)
}

class MemoryStore implements PersistenceStore {
  readonly name = 'memory'
  readonly #fault: MemoryStoreOptions['fault']
  readonly #entities = new Map<string, Entity>()
  /** Ids of stored entities by tag; all of them under `undefined`. */
  readonly #ids = new Map<string | undefined, SortedSet<string>>()
  readonly #groups = new Map<string, Group>()
  readonly #due = new TimeIndex()
  readonly #expiring = new TimeIndex()
  readonly rows: RowStore = {
    get: (id, keys) =>
      this.#call({ type: 'Events', id }, () => {
        const rows = this.#entities.get(id)?.rows
        return keys.map((key) => rows?.get(key))
      }),
    range: (id, range) =>
      this.#call({ type: 'Events', id }, () => {
        checkBounds(range)
        return pageOf(this.#entities.get(id)?.rows?.between(range) ?? [], range)
      }),
    expiring: (query) => Promise.resolve(this.#expiring.page(query)),
  }
  readonly #indexes = new MemoryIndexes()
  readonly stateIndexes: IndexStore = {
    find: (range) =>
      this.#call({ type: 'Events', id: range.index }, () => {
        checkIndexRange(range)
        return this.#indexes.find(range, (id) => this.#entities.get(id)?.state as Stored)
      }),
    rounds: async () => this.#indexes.rounds,
    begin: async (index) => (checkIndexName(index), this.#indexes.begin(index)),
    missing: async (index, after, limit) => {
      checkIndexName(index)
      const type = typeOf(index)
      const page = this.#ids.get(type)?.after(after, limit) ?? []
      const ids = page.filter(
        (id) => typeOf(id) === type && isMissing(index, this.#entities.get(id) as Entity),
      )
      return { ids, next: page.length < limit ? undefined : page.at(-1) }
    },
    finish: async (index, round, problem) => this.#indexes.finish(index, round, problem),
  }

  constructor({ fault }: MemoryStoreOptions) {
    this.#fault = fault
  }

  open(): Promise<void> {
    return Promise.resolve()
  }

  load(id: string, epoch: number, fence?: LoadFence): Promise<Loaded> {
    return this.#call({ type: 'Load', id }, () => {
      const group = this.#groupOf(fence)
      const { generation } = group
      if (fence !== undefined && epoch > group.epoch)
        this.#groups.set(fence.group, { epoch, generation })
      const entity = this.#entities.get(id) ?? newEntity(generation)
      const newest = Math.max(entity.epoch, group.epoch)
      if (epoch < newest) return { type: 'Fenced', epoch: newest }
      entity.epoch = epoch
      if (epoch > 0 && (fence === undefined || fence.claimsId)) this.#entities.set(id, entity)
      const { revision, state } = entity
      const own = fence && { generation: Math.max(generation, entity.generation) }
      return { type: 'Loaded', revision, state, ...own }
    })
  }

  peek(id: string): Promise<Peeked> {
    return this.#call({ type: 'Events', id }, () => {
      const { revision, state, tags, indexes, generation } = this.#entities.get(id) ?? newEntity(0)
      const own = tags.filter((tag) => tag !== undefined)
      return { revision, state, tags: own, ...(indexes && { indexes }), generation }
    })
  }

  events(id: string, after: number, limit: number): Promise<readonly Stored[]> {
    return this.#call({ type: 'Events', id }, () => {
      const events = this.#entities.get(id)?.events ?? []
      const start = firstIndex(events, ({ revision }) => revision > after)
      return events.slice(start, start + limit)
    })
  }

  write(write: Write): Promise<WriteOutcome> {
    return this.#call({ type: 'Write', id: write.id }, () => {
      const { id, fence } = write
      const reason = refusalOf(write)
      if (reason !== undefined) return { type: 'Refused', reason }
      const found = this.#entities.get(id)
      const group = this.#groupOf(fence)
      const rejection = rejectionOf(write, found, group)
      if (rejection !== undefined) return rejection
      const entity = found ?? newEntity(group.generation)
      if (write.removes === true && fence !== undefined) {
        const epoch = Math.max(group.epoch, write.epoch)
        const generation = Math.max(group.generation, entity.generation) + 1
        this.#groups.set(fence.group, { epoch, generation })
        this.#remove(id, entity)
        return { type: 'Written' }
      }
      if (found === undefined) this.#entities.set(id, entity)
      entity.epoch = write.epoch
      entity.revision = revisionAfter(write)
      if (write.state === null) entity.state = undefined
      else if (write.state !== undefined) entity.state = at(write.state, entity.revision)
      let revision = write.after
      for (const event of write.events) entity.events.push(at(event, ++revision))
      if (write.forgetUpTo > 0) {
        entity.events.splice(
          0,
          firstIndex(entity.events, (event) => event.revision > write.forgetUpTo),
        )
      }
      for (const change of write.rows ?? []) (entity.rows ??= new RowMap()).apply(change)
      const isListed = entity.state !== undefined || entity.events.length > 0
      const tags = isListed ? [undefined, ...write.tags] : []
      const indexes = write.indexes?.length ? write.indexes : undefined
      this.#indexes.written(id, entity, { tags, indexes })
      if (indexes !== entity.indexes) entity.indexes = indexes
      this.#setTags(id, entity, tags)
      this.#due.set(id, write.dueAt)
      this.#expiring.set(id, write.expiresAt)
      return { type: 'Written' }
    })
  }

  ids({ tag, after = '', limit }: IdQuery): Promise<readonly string[]> {
    return Promise.resolve(this.#ids.get(tag)?.after(after, limit) ?? [])
  }

  due(query: DueQuery): Promise<readonly Due[]> {
    return Promise.resolve(this.#due.page(query))
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  #remove(id: string, entity: Entity): void {
    this.#indexes.written(id, entity, { tags: [] })
    this.#setTags(id, entity, [])
    this.#due.set(id, undefined)
    this.#expiring.set(id, undefined)
    this.#entities.delete(id)
  }

  #setTags(id: string, entity: Entity, tags: Entity['tags']): void {
    if (tags.length === entity.tags.length && tags.every((tag, i) => tag === entity.tags[i])) return
    const before = new Set(entity.tags)
    const after = new Set(tags)
    for (const tag of before) {
      if (after.has(tag)) continue
      const ids = this.#ids.get(tag)
      ids?.delete(id)
      if (ids?.isEmpty === true) this.#ids.delete(tag)
    }
    for (const tag of after) {
      if (before.has(tag)) continue
      const ids = this.#ids.get(tag) ?? new SortedSet<string>((a, b) => a < b)
      this.#ids.set(tag, ids)
      ids.add(id)
    }
    entity.tags = tags
  }

  #groupOf(fence: { readonly group: string } | undefined): Group {
    return (fence && this.#groups.get(fence.group)) ?? NEW_GROUP
  }

  async #call<T>(call: StoreCall, act: () => T): Promise<T> {
    if (this.#fault === undefined) return act()
    const fault = await this.#fault(call)
    if (fault === 'FailsBefore')
      throw new Error(`${call.type} of ${call.id} failed (injected fault)`)
    const result = act()
    if (fault === undefined) return result
    throw new Error(`${call.type} of ${call.id} got no reply (injected fault)`)
  }
}

interface Entity {
  revision: number
  epoch: number
  state: Stored | undefined
  events: Stored[]
  tags: readonly (string | undefined)[]
  /** The group's generation when the record was created. */
  readonly generation: number
  rows?: RowMap
  indexes?: readonly IndexEntry[] | undefined
}

interface Group {
  readonly epoch: number
  readonly generation: number
}

const NEW_GROUP: Group = { epoch: 0, generation: 0 }

/** At most one time for each id, listed by time and id. */
class TimeIndex {
  readonly #times = new Map<string, number>()
  readonly #entries = new SortedSet<Due>((a, b) =>
    a.dueAt === b.dueAt ? a.id < b.id : a.dueAt < b.dueAt,
  )

  set(id: string, dueAt: number | undefined): void {
    const before = this.#times.get(id)
    if (before === dueAt) return
    if (before !== undefined) this.#entries.delete({ id, dueAt: before })
    if (dueAt === undefined) this.#times.delete(id)
    else {
      this.#times.set(id, dueAt)
      this.#entries.add({ id, dueAt })
    }
  }

  page({ until, after = { id: '', dueAt: -Infinity }, limit }: DueQuery): Due[] {
    return this.#entries.after(after, limit).filter(({ dueAt }) => dueAt <= until)
  }
}

function newEntity(generation: number): Entity {
  return { revision: 0, epoch: 0, state: undefined, events: [], tags: [], generation }
}

/** Returns a write's rejection, or undefined. An absent record is fenced by its group. */
function rejectionOf(
  { epoch, after, fence }: Write,
  entity: Entity | undefined,
  group: Group,
): WriteOutcome | undefined {
  const newest = (entity ?? group).epoch
  if (epoch < newest) return { type: 'Fenced', epoch: newest }
  const revision = entity?.revision ?? 0
  if (after !== revision) return { type: 'Conflict', revision }
  if (fence === undefined) return undefined
  if (entity !== undefined)
    return fence.generation < entity.generation ? { type: 'Conflict', revision } : undefined
  const { generation } = group
  return fence.generation === generation ? undefined : { type: 'Conflict', revision, generation }
}

function at({ bytes, version }: Encoded, revision: number): Stored {
  return { bytes, version, revision }
}
