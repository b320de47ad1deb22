import { runOutsideAsyncContext, type Figure, MetricSources } from '@troupe/actor/spi'
import type { Environment } from '../entity/environment.ts'
import { PAUSE_MS_MAX } from '../record/work/attempts.ts'
import { FAILING_TAG } from '../record/tags.ts'
import { isFailing } from '../record/work/work-items.ts'
import { dueEntities, readWork } from './work-reader.ts'

interface Census {
  due: number
  failing: number
  /** When the oldest counted item began to wait; Infinity if there is none. */
  since: number
}

/**
 * Gauges for the number and age of the cluster's due or failing reminders, sends and tasks. The store is read only
 * while metrics are scraped, and at most 5% of the time. Only the first few due or failing entities are read. Each
 * remaining entity counts as at most one item, so large counts are lower bounds.
 */
export class WorkGauges {
  readonly #environment: Environment
  #latest: Counted
  #counting: Promise<void> | undefined
  #notBefore = 0

  constructor(environment: Environment) {
    this.#environment = environment
    const counts = (): Counted => (void this.#start(), this.#latest)
    MetricSources.get(environment.system).add({ counts, figures: FIGURES })
  }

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
    // If counting fails, keep the last count. `Persistence` reports the failure.
    return (this.#counting ??= runOutsideAsyncContext(() => this.#count())
      .catch(() => {})
      .then(() => {
        this.#counting = undefined
        this.#notBefore = startedAt + Math.max(EVERY_MS, 20 * (timers.elapsed() - startedAt))
      }))
  }

  async #count(): Promise<void> {
    const environment = this.#environment
    const at = environment.timers.now()
    const marked = await environment.persistence.ids({ tag: FAILING_TAG, limit: LISTED_MAX })
    const due = await dueEntities(environment, { until: at, limit: LISTED_MAX })
    // Also sample entities that are due later. Such an entity may have sends in flight. It may also have failing work
    // but no `FAILING_TAG`, if release 0.3.0 stored it.
    const after = { dueAt: at, id: '' }
    const later = environment.hasDueIndex
      ? await dueEntities(environment, { until: at + PAUSE_MS_MAX, after, limit: READS_MAX })
      : []
    const sample = new Map([
      ...marked.slice(0, READS_MAX).map((id) => [id, 0] as const),
      ...[...due.slice(0, READS_MAX), ...later].map(({ id, dueAt }) => [id, dueAt] as const),
    ])
    const census: Census = { due: 0, failing: 0, since: Infinity }
    for (const [id, dueAt] of sample) {
      const { items, damage } = await readWork(environment, { id, dueAt })
      if (damage !== undefined) census.failing++
      for (const item of items) {
        if (item.status === 'running' && !isFailing(item, at)) continue
        if (item.attempts === 0 && item.kind === 'reminder' && item.dueAt > at) continue
        census.due++
        census.since = Math.min(census.since, item.since)
        if (item.attempts > 0) census.failing++
      }
    }
    // Estimate the entities that were not read. `FAILING_TAG` may be stale, so trust it only if the sample contains a
    // failure. A `dueAt` of 0 only means that the store has no due-time index.
    const failing = census.failing > 0 ? marked.filter((id) => !sample.has(id)) : []
    const overdue = due.filter(({ id, dueAt }) => dueAt > 0 && !sample.has(id)).map(({ id }) => id)
    census.failing += failing.length
    census.due += new Set([...failing, ...overdue]).size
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
const LISTED_MAX = 10_000
/** The most entities read from each list: failing, due now, and due later. */
const READS_MAX = 8
