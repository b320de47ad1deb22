import type { WorkItem, WorkPage } from './repair-reports.ts'

/**
 * The entities already seen while listing stored reminders, sends and tasks. The listing is ordered by due time, so an
 * entity reappears if a retry postpones its work. Pure; runs in browsers too.
 */
export class Listed {
  readonly #ids = new Set<string>()

  has({ type, id }: Pick<WorkItem, 'type' | 'id'>): boolean {
    return this.#ids.has(`${type}|${id}`)
  }

  /**
   * Records a page's entities, up to `ENTITIES_MAX` in total. The first entities are the likeliest to be listed again,
   * because their work is due first.
   */
  add({ work, unreadable }: WorkPage): void {
    for (const { type, id } of [...work, ...unreadable])
      if (this.#ids.size < ENTITIES_MAX) this.#ids.add(`${type}|${id}`)
  }
}

const ENTITIES_MAX = 100_000
