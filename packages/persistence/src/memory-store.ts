import { firstIndex, SortedSet } from './sorted-set.ts'
import {
  type Due,
  type DueQuery,
  type Encoded,
  type IdQuery,
  type Loaded,
  type PersistenceStore,
  revisionAfter,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'

/** One call of a store, to decide whether it should fail. */
export interface StoreCall {
  /** Which method. */
  readonly type: 'Load' | 'Events' | 'Write'
  /** Of which entity. */
  readonly id: string
}

/**
 * How a call fails: before anything was done, or afterwards, when a write is stored and nobody is told,
 * as with a connection that breaks while the answer is on its way.
 */
export type StoreFault = 'FailsBefore' | 'FailsAfter'

/** What a store in memory does otherwise. */
export interface MemoryStoreOptions {
  /**
   * Asked at every call; undefined lets it succeed. What it returns may be a promise: the call takes as
   * long then. Default: nothing ever fails.
   */
  readonly fault?: (call: StoreCall) => StoreFault | undefined | Promise<StoreFault | undefined>
}

/**
 * A store that lives as long as the process: for tests and simulations. One store shared by all nodes
 * of a simulation survives their crashes, as a database would.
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
  readonly #due = new SortedSet<Due>((a, b) =>
    a.dueAt === b.dueAt ? a.id < b.id : a.dueAt < b.dueAt,
  )

  constructor({ fault }: MemoryStoreOptions) {
    this.#fault = fault
  }

  open(): Promise<void> {
    return Promise.resolve()
  }

  load(id: string, epoch: number): Promise<Loaded> {
    return this.#call({ type: 'Load', id }, () => {
      const entity = this.#entityOf(id)
      if (epoch < entity.epoch) return { type: 'Fenced', epoch: entity.epoch }
      entity.epoch = epoch
      return { type: 'Loaded', revision: entity.revision, state: entity.state }
    })
  }

  events(id: string, after: number, limit: number): Promise<readonly Stored[]> {
    return this.#call({ type: 'Events', id }, () => {
      const { events } = this.#entityOf(id)
      const start = firstIndex(events, ({ revision }) => revision > after)
      return events.slice(start, start + limit)
    })
  }

  write(write: Write): Promise<WriteOutcome> {
    return this.#call({ type: 'Write', id: write.id }, () => {
      const entity = this.#entityOf(write.id)
      if (write.epoch < entity.epoch) return { type: 'Fenced', epoch: entity.epoch }
      if (write.after !== entity.revision) return { type: 'Conflict', revision: entity.revision }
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
      this.#index(entity, write)
      return { type: 'Written' }
    })
  }

  ids({ tag, after = '', limit }: IdQuery): Promise<readonly string[]> {
    return Promise.resolve(this.#ids.get(tag)?.after(after, limit) ?? [])
  }

  due({ until, after = { id: '', dueAt: -Infinity }, limit }: DueQuery): Promise<readonly Due[]> {
    return Promise.resolve(this.#due.after(after, limit).filter(({ dueAt }) => dueAt <= until))
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  #index(entity: Entity, { id, tags, dueAt }: Write): void {
    const listed = entity.state || entity.events.length > 0 ? [undefined, ...tags] : []
    for (const tag of entity.tags) {
      if (listed.includes(tag)) continue
      const ids = this.#ids.get(tag)
      ids?.delete(id)
      if (ids?.isEmpty === true) this.#ids.delete(tag)
    }
    for (const tag of listed) {
      if (entity.tags.includes(tag)) continue
      const ids = this.#ids.get(tag) ?? new SortedSet<string>((a, b) => a < b)
      this.#ids.set(tag, ids)
      ids.add(id)
    }
    entity.tags = listed
    if (entity.dueAt === dueAt) return
    if (entity.dueAt !== undefined) this.#due.delete({ id, dueAt: entity.dueAt })
    if (dueAt !== undefined) this.#due.add({ id, dueAt })
    entity.dueAt = dueAt
  }

  #entityOf(id: string): Entity {
    let entity = this.#entities.get(id)
    if (entity === undefined) {
      entity = { revision: 0, epoch: 0, state: undefined, events: [], tags: [] }
      this.#entities.set(id, entity)
    }
    return entity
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
  dueAt?: number | undefined
}

function at({ bytes, version }: Encoded, revision: number): Stored {
  return { bytes, version, revision }
}
