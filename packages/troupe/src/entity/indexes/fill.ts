import type { MissingPage } from '@troupe/persistence'
import { unqualified } from '../../record/record.ts'

export type FillStep =
  | { readonly type: 'Scan'; readonly after: string }
  | { readonly type: 'Visit'; readonly ids: readonly string[] }
  /** Reports the round's result to the store. `problem` describes the entities that could not be indexed, if any. */
  | { readonly type: 'Finish'; readonly problem: string | undefined }
  | { readonly type: 'Wait' }

/**
 * Plans one round of filling an index: scans for entities that the index lacks, and asks them to write their entries.
 * The round succeeds once all entries are written. Scanning pauses while too many entities are failing.
 */
export class Fill {
  readonly round: string
  /** The scan's cursor, or undefined after the last page. */
  #after: string | undefined = ''
  #toVisit: readonly string[] = []
  /** Why the last visit failed, by entity id. */
  readonly #failed = new Map<string, string>()
  #isReported = false
  #retries = 0
  #retryAt = 0

  constructor(round: string) {
    this.round = round
  }

  /** Returns the next step. Record its result with `scanned`, `visited` or `finished`. */
  next(now: number): FillStep {
    if (this.#isReported && now >= this.#retryAt) {
      this.#isReported = false
      this.#toVisit = [...this.#failed.keys()]
    }
    if (this.#toVisit.length > 0) return { type: 'Visit', ids: this.#toVisit }
    if (this.#after !== undefined && this.#failed.size < FAILED_MAX)
      return { type: 'Scan', after: this.#after }
    return this.#isReported ? { type: 'Wait' } : { type: 'Finish', problem: this.#problem }
  }

  scanned({ ids, next }: MissingPage): void {
    this.#toVisit = ids
    this.#after = next
  }

  visited(failures: ReadonlyMap<string, string>): void {
    for (const id of this.#toVisit) this.#failed.delete(id)
    for (const [id, reason] of failures) this.#failed.set(id, reason.slice(0, REASON_LENGTH_MAX))
    this.#toVisit = []
  }

  finished(now: number): void {
    this.#isReported = true
    this.#retryAt = now + Math.min(1_000 * 2 ** this.#retries++, RETRY_MS_MAX)
  }

  get #problem(): string | undefined {
    const { size } = this.#failed
    if (size === 0) return undefined
    const shown = [...this.#failed].slice(0, SHOWN)
    const idsByReason = new Map<string, string[]>()
    for (const [id, why] of shown)
      idsByReason.set(why, [...(idsByReason.get(why) ?? []), JSON.stringify(unqualified(id).id)])
    const list = Array.from(idsByReason, ([why, ids]) => `${ids.join(', ')}: ${escaped(why)}`)
    const count = `${this.#after === undefined ? '' : 'at least '}${size} ${size === 1 ? 'entity' : 'entities'}`
    return `${count} could not be indexed and will be retried; if the reason lasts, fix the code, or change or purge the entity. ${list.join('. ')}`
  }
}

function escaped(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cs}]/gu, '\uFFFD')
}

const FAILED_MAX = 1_000
const SHOWN = 10
const REASON_LENGTH_MAX = 300
const RETRY_MS_MAX = 30_000
