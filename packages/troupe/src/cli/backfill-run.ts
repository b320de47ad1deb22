import { TroupeError } from '../errors.ts'

export interface BackfillSteps {
  /** The remaining ids, in store order. */
  readonly ids: AsyncIterable<string>
  visit(id: string): Promise<unknown>
  /** Reports a failure that affects only this entity. */
  failed(id: string, error: unknown): void
  progressed(): void
}

/** Visits entities concurrently, and tracks the id after which an interrupted run can safely resume. */
export class BackfillRun {
  succeeded = 0
  failed = 0
  /** The resume point: every entity up to this id has succeeded or been reported as failed. */
  after: string | undefined
  /** Why no further visit starts. Undefined while the run continues, and after the last id. */
  stop:
    | { readonly type: 'Interrupted' }
    | { readonly type: 'Failed'; readonly error: unknown }
    | undefined
  /** The visits that come after the resume point, in id order. */
  readonly #window: { readonly id: string; isDone: boolean }[] = []
  /**
   * The postponed failure report for an entity that timed out. A timeout might mean an outage, so the report waits
   * until another entity replies, or no further visit can start.
   */
  #reportTimeout: (() => void) | undefined
  readonly #steps: BackfillSteps

  constructor(steps: BackfillSteps, after: string | undefined) {
    this.#steps = steps
    this.after = after
  }

  /** How many entities may be visited twice if the backfill restarts at the resume point. */
  get repeats(): number {
    return this.#window.length
  }

  async run(concurrency: number): Promise<void> {
    let open = 0
    let wake = (): void => {}
    const visitEnded = (): Promise<void> => new Promise((resolve) => (wake = resolve))
    const isFull = (): boolean => open >= concurrency || this.#window.length >= WINDOW_MAX
    const isIdle = (): boolean => open === 0
    try {
      for await (const id of this.#steps.ids) {
        while (this.stop === undefined && isFull()) {
          if (isIdle()) this.#reportTimeout?.()
          else await visitEnded()
        }
        if (this.stop !== undefined) break
        open++
        void this.#visit(id).then(() => {
          open--
          wake()
        })
      }
    } catch (error) {
      this.stop = { type: 'Failed', error }
    }
    while (!isIdle()) await visitEnded()
    if (this.stop === undefined) this.#reportTimeout?.()
  }

  async #visit(id: string): Promise<void> {
    const visit = { id, isDone: false }
    this.#window.push(visit)
    const done = (): void => {
      visit.isDone = true
      while (this.#window[0]?.isDone) this.after = this.#window.shift()?.id
      this.#steps.progressed()
    }
    const fail = (error: unknown): void => {
      this.failed++
      this.#steps.failed(id, error)
      done()
    }
    try {
      await this.#steps.visit(id)
      this.succeeded++
      done()
    } catch (error) {
      const isTimeout = error instanceof TroupeError && error.code === 'CALL_TIMED_OUT'
      if (concernsAll(error) || (isTimeout && this.#reportTimeout !== undefined))
        return void (this.stop = { type: 'Failed', error })
      if (isTimeout) {
        this.#reportTimeout = () => {
          this.#reportTimeout = undefined
          fail(error)
        }
        return
      }
      fail(error)
    }
    if (this.stop === undefined) this.#reportTimeout?.()
  }
}

/** Checks whether the error, or its cause, would also fail the remaining entities. */
function concernsAll(error: unknown): boolean {
  return error instanceof TroupeError && (GENERAL_CODES.has(error.code) || concernsAll(error.cause))
}

const GENERAL_CODES: ReadonlySet<string> = new Set([
  'NODE_STOPPED',
  'NOT_FOUND',
  'OVERLOADED',
  'REPAIR_REFUSED',
  'UNAUTHORIZED',
  'UNKNOWN_ENTITY',
  'UNKNOWN_METHOD',
  'UNREACHABLE',
])
/** The most visits that may be started beyond the resume point. */
const WINDOW_MAX = 10_000
