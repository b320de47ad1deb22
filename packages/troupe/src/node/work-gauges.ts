import { detached, type Figure, MetricSources } from '@troupe/actor/spi'
import type { Environment } from '../entity/environment.ts'
import { qualified, unqualified } from '../record/record.ts'
import { BACKOFF_MS_MAX, PAUSE_MS_MAX } from '../record/work/attempts.ts'
import { Listed } from '../client/listed.ts'
import type { WorkCursor, WorkItem } from '../client/repair-reports.ts'
import { isFailing } from '../record/work/work-items.ts'
import { listWork, readWork } from './work-reader.ts'

interface Census {
  due: number
  failing: number
  /** When the oldest of the due work fell due; Infinity without any. */
  since: number
}

/**
 * The depth and age of the stored work of the whole cluster. The store is read only while the metrics are scraped,
 * and for at most a twentieth of the time.
 */
export class WorkGauges {
  readonly #environment: Environment
  #latest: Counted
  #counting: Promise<void> | undefined
  #notBefore = 0
  /** Some entities with failing work, as of the last count. */
  #failingIds: ReadonlySet<string> = new Set()

  constructor(environment: Environment) {
    this.#environment = environment
    const counts = (): Counted => (void this.#start(), this.#latest)
    MetricSources.get(environment.system).add({ counts, figures: FIGURES })
  }

  /** Waits briefly for a new count, if one is due. */
  async refresh(): Promise<void> {
    const counting = this.#start()
    if (counting !== undefined)
      await Promise.race([counting, this.#environment.timers.sleep(WAIT_MS)])
  }

  #start(): Promise<void> | undefined {
    const { timers, persistence, caller } = this.#environment
    const startedAt = timers.elapsed()
    if (startedAt < this.#notBefore || !persistence.canPeek || caller.types.size === 0)
      return undefined
    // Persistence reports a failing store. The last count stands meanwhile.
    return (this.#counting ??= detached(() => this.#count())
      .catch(() => {})
      .then(() => {
        this.#counting = undefined
        this.#notBefore = startedAt + Math.max(EVERY_MS, 20 * (timers.elapsed() - startedAt))
      }))
  }

  async #count(): Promise<void> {
    const { timers } = this.#environment
    const at = timers.now()
    const census: Census = { due: 0, failing: 0, since: Infinity }
    const failingIds = new Set<string>()
    const add = (work: readonly WorkItem[]): void => {
      for (const item of work) {
        const { type, id, kind, attempts, dueAt, since, status } = item
        if (status === 'running' && !isFailing(item, at)) continue
        if (attempts === 0 && kind === 'reminder' && dueAt > at) continue
        census.due++
        census.since = Math.min(census.since, since)
        if (attempts === 0) continue
        census.failing++
        if (failingIds.size < FAILING_IDS_MAX) failingIds.add(qualified(type, id))
      }
    }
    const listed = new Listed()
    let after: WorkCursor | undefined
    // Only work that has ended nodes waits for longer than the backoff, among reminders that are far off.
    for (let farPages = 0; farPages <= FAR_PAGES_MAX && !timers.isStopped;) {
      const query = { isFailing: false, after }
      const page = await listWork(this.#environment, query, at + PAUSE_MS_MAX, listed)
      listed.add(page)
      census.failing += page.unreadable.length
      add(page.work)
      if (page.next === null) break
      // A large backlog takes long to count, and the alerts must not wait for that.
      if (census.failing > (this.#latest?.failing ?? 0)) this.#latest = { ...census, at }
      after = page.next
      if (after.dueAt > at + BACKOFF_MS_MAX) farPages++
    }
    // New work moves an entity to a place in the index that the count has passed. One miss would reset an alert.
    for (const id of this.#failingIds) {
      if (listed.has(unqualified(id)) || failingIds.size === FAILING_IDS_MAX) continue
      add((await readWork(this.#environment, { id, dueAt: 0 })).items)
    }
    this.#failingIds = failingIds
    this.#latest = { ...census, at }
  }
}

type Counted = (Census & { readonly at: number }) | undefined

const FIGURES: readonly Figure<Counted>[] = [
  [
    'app_stored_work_due',
    'Undelivered sends, and reminders and tasks that are due or wait for a retry, in the whole cluster.',
    (c) => c?.due,
  ],
  [
    'app_stored_work_failing',
    'Reminders, sends and tasks whose last attempt failed, and unreadable records with work, in the whole cluster.',
    (c) => c?.failing,
  ],
  [
    'app_stored_work_age_seconds',
    'How long the oldest due reminder, send or task has been waiting, in the whole cluster.',
    (c) => c && Math.max(c.at - c.since, 0) / 1e3,
  ],
]

const EVERY_MS = 5_000
const WAIT_MS = 1_000
const FAR_PAGES_MAX = 10
const FAILING_IDS_MAX = 100
