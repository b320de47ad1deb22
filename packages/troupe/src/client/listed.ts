import type { WorkItem, WorkPage } from './repair-reports.ts'

/**
 * The entities that one pass over the stored work has met. Each attempt moves an entity to a later place in the
 * store's index, where the pass would meet it again. Pure; runs in browsers too.
 */
export class Listed {
  readonly #ids = new Set<string>()

  has({ type, id }: Pick<WorkItem, 'type' | 'id'>): boolean {
    return this.#ids.has(`${type}|${id}`)
  }

  /** The earliest entities come first, and are those whose work is running. */
  add({ work, unreadable }: WorkPage): void {
    for (const { type, id } of [...work, ...unreadable])
      if (this.#ids.size < ENTITIES_MAX) this.#ids.add(`${type}|${id}`)
  }
}

const ENTITIES_MAX = 100_000
