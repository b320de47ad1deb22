/** A client for the gateway routes that inspect and repair stored entities. Runs in browsers too. */
import { TroupeError } from '../errors.ts'
import type { GatewayClient } from './http-client.ts'
import { pathWithId } from './http-ids.ts'
import { Listed } from './listed.ts'
import type {
  RawPage,
  RawRecord,
  Repaired,
  WorkCursor,
  WorkItem,
  WorkPage,
  WorkQuery,
} from './repair-reports.ts'

type Entity = Pick<WorkItem, 'type' | 'id'>

export class RepairClient {
  readonly #gateway: GatewayClient

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
  }

  /**
   * Yields pages of stored reminders, sends and tasks. Skips entities that reappear because their due time moved during
   * the listing.
   */
  async *work({ type, isFailing }: WorkQuery, signal?: AbortSignal): AsyncGenerator<WorkPage> {
    const listed = new Listed()
    const isNew = (entity: Entity): boolean => !listed.has(entity)
    for (let after: WorkCursor | null | undefined; after !== null;) {
      const query = new URLSearchParams({
        ...(type !== undefined && { type }),
        ...(isFailing && { failing: 'true' }),
        ...(after && { afterId: after.id, afterDueAt: String(after.dueAt) }),
      })
      const page: WorkPage = await this.#request(`repair/work?${query.toString()}`, 'GET', signal)
      after = page.next
      yield { ...page, work: page.work.filter(isNew), unreadable: page.unreadable.filter(isNew) }
      listed.add(page)
    }
  }

  record(entity: Entity): Promise<RawRecord> {
    return this.#request(pathOf(entity, 'record'), 'GET')
  }

  async *entries(entity: Entity, part: 'rows' | 'events'): AsyncGenerator<RawPage[number]> {
    const path = pathOf(entity, part)
    for (let query = ''; ;) {
      const page: RawPage = await this.#request(path + query, 'GET')
      const [last] = page.at(-1) ?? []
      if (last === undefined) return
      yield* page
      query = `${path.includes('?') ? '&' : '?'}after=${encodeURIComponent(last)}`
    }
  }

  change(action: 'retry' | 'drop', work: Entity & Pick<WorkItem, 'workId'>): Promise<Repaired> {
    if (/^[a-z]\w*$/i.test(work.workId))
      return this.#request(pathOf(work, action, work.workId), 'POST')
    const message = `${JSON.stringify(work.workId)} is not a work id; list the ids with troupe work`
    return Promise.reject(new TroupeError('NOT_FOUND', message))
  }

  /** Erases an entity. Pass the `generation` from `record()`, so that a retry cannot erase a recreated entity. */
  purge(entity: Entity, generation: number): Promise<Repaired> {
    return this.#request(pathOf(entity, 'purge', String(generation)), 'POST')
  }

  /** Stores the entity's state with migrations and defaults applied. */
  rewrite(entity: Entity): Promise<unknown> {
    return this.#gateway.repeat(pathOf(entity, 'rewrite'), { method: 'POST' })
  }

  #request<T>(path: string, method: string, signal?: AbortSignal): Promise<T> {
    return this.#gateway.request<T>(path, { method }, TIMEOUT_MS, signal)
  }
}

function pathOf({ type, id }: Entity, ...rest: string[]): string {
  // Reject the type names '', '.' and '..' here. They match no route, so the gateway's error would not name the type.
  if (/^\.{0,2}$/.test(type))
    throw new TroupeError('UNKNOWN_ENTITY', `${JSON.stringify(type)} is not an entity type`)
  return pathWithId(['repair', type], id, ...rest)
}

/** The 60 s call timeout, plus 5 s for the gateway to report why it timed out. */
const TIMEOUT_MS = 65_000
