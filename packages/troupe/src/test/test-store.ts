import type { Random } from '@troupe/actor'
import type { PersistenceStore, Write, WriteOutcome } from '@troupe/persistence'
import { withMethods } from '../coordination/open-store.ts'

/** The store that the nodes of a test share. It injects faults and tracks when work falls due. */
export class TestStore {
  readonly #store: PersistenceStore
  readonly #random: Random
  /** By entity. */
  readonly dueTimes: Map<string, number> = new Map()
  failingShare = 0
  onDue: ((id: string, dueAt: number) => void) | undefined

  /** `store` is open. */
  constructor(store: PersistenceStore, random: Random) {
    this.#store = store
    this.#random = random
  }

  /** Finds the work that was pending before the test. */
  async readDueTimes(): Promise<void> {
    const due = await this.#store.due?.({ until: Number.MAX_SAFE_INTEGER, limit: 1_000_000 })
    for (const { id, dueAt } of due ?? []) this.#setDue(id, dueAt)
  }

  hasDue(until: number): boolean {
    for (const dueAt of this.dueTimes.values()) if (dueAt <= until) return true
    return false
  }

  /** The view of one node. `travel` precedes each load and write and its reply; it does not resolve after a crash. */
  viewOf(travel: () => Promise<void>): PersistenceStore {
    const store = this.#store
    const read = <T>(act: () => Promise<T>): Promise<T> =>
      this.#fails() ? Promise.reject(injected()) : act()
    const remote = async <T>(act: () => Promise<T>): Promise<T> => {
      await travel()
      try {
        return await act()
      } finally {
        await travel()
      }
    }
    const due = store.due?.bind(store)
    const { rows } = store
    return withMethods(store, {
      close: async () => {},
      load: (...args) => remote(() => read(() => store.load(...args))),
      write: (write) => remote(() => this.#write(write)),
      events: (id, after, limit) => read(() => store.events(id, after, limit)),
      ids: (query) => read(() => store.ids(query)),
      ...(due && { due: (query) => read(() => due(query)) }),
      ...(rows && {
        rows: {
          get: (id, keys) => remote(() => read(() => rows.get(id, keys))),
          range: (id, range) => remote(() => read(() => rows.range(id, range))),
          expiring: (query) => read(() => rows.expiring(query)),
        },
      }),
    })
  }

  close(): Promise<void> {
    return this.#store.close()
  }

  async #write(write: Write): Promise<WriteOutcome> {
    const fails = this.#fails()
    if (fails && this.#random.below(2) === 0) throw injected()
    const outcome = await this.#store.write(write)
    if (outcome.type === 'Written') this.#setDue(write.id, write.dueAt)
    if (fails) throw injected()
    return outcome
  }

  #setDue(id: string, dueAt: number | undefined): void {
    if (dueAt === undefined) this.dueTimes.delete(id)
    else if (this.dueTimes.get(id) !== dueAt) {
      this.dueTimes.set(id, dueAt)
      this.onDue?.(id, dueAt)
    }
  }

  #fails(): boolean {
    return this.failingShare > 0 && this.#random.next() < this.failingShare
  }
}

function injected(): Error {
  return new Error('store failure injected by the test')
}
