import { assert } from '../base/errors.ts'
import {
  type Demand,
  type Entry,
  type Payload,
  type ProducerEffect,
  ProducerWindow,
  type ProducerWindowSettings,
  type Restored,
  type Send,
} from './producer-window.ts'

/** A job: one message for any available worker. */
export interface Work<A> {
  /** The last chunk's sequence number, counted per producer, not per worker. */
  readonly seqNr: number
  readonly payloads: readonly Payload<A>[]
}

export type WorkEffect<A> =
  | (Send<A> & { readonly worker: string })
  | { readonly type: 'ResendFirstIn'; readonly worker: string; readonly delayMs: number }
  | { readonly type: 'RequestNext' }
  | { readonly type: 'Store'; readonly entries: readonly Entry<A>[] }
  /** A worker has confirmed the job. Unless `isCertain`, it may have been lost in transit. */
  | { readonly type: 'Done'; readonly work: Work<A>; readonly isCertain: boolean }

/**
 * Distributes jobs to workers on demand, with one stream per worker and a queue of unassigned jobs. A lost worker's
 * unconfirmed jobs return to the queue in their original order. Each job is thus processed at least once, in no
 * guaranteed order.
 *
 * Another job is requested only when ready workers outnumber queued jobs. The queue is therefore bounded by the jobs of
 * lost workers, plus one requested before the loss.
 */
export class WorkDistribution<A> {
  readonly #settings: ProducerWindowSettings
  readonly #isDurable: boolean
  readonly #workers = new Map<string, Worker<A>>()
  /** The workers with demand for another job, longest waiting first. */
  readonly #readyWorkers: string[] = []
  readonly #unstoredSeqNrs = new Set<number>()
  /** All unconfirmed jobs, queued or assigned, oldest first. */
  readonly #unconfirmedJobs = new Map<number, Work<A>>()
  /** The unassigned jobs, oldest first. */
  #unassignedJobs: Work<A>[]
  #lastSeqNr: number
  #isStarted = false
  #isAwaitingMessage = false

  /** If `isDurable`, jobs are assigned only after `onStored`. */
  constructor(settings: ProducerWindowSettings, isDurable = false, restored?: Restored<A>) {
    this.#settings = settings
    this.#isDurable = isDurable
    this.#lastSeqNr = restored?.currentSeqNr ?? 0
    this.#unassignedJobs = groupIntoJobs(restored?.unconfirmed ?? [])
    for (const work of this.#unassignedJobs) this.#unconfirmedJobs.set(work.seqNr, work)
  }

  get currentSeqNr(): number {
    return this.#lastSeqNr
  }

  /** The sequence number up to which all jobs are confirmed. */
  get confirmedSeqNr(): number {
    for (const { seqNr, payloads } of this.#unconfirmedJobs.values()) return seqNr - payloads.length
    return this.#lastSeqNr
  }

  /** The number of unassigned jobs. */
  get unassignedCount(): number {
    return this.#unassignedJobs.length
  }

  /** The unconfirmed jobs, oldest first. */
  get unconfirmed(): readonly Work<A>[] {
    return [...this.#unconfirmedJobs.values()]
  }

  /** Handles the producer's start or restart. */
  onProducerStarted(): WorkEffect<A>[] {
    this.#isStarted = true
    this.#isAwaitingMessage = false
    return this.#distribute([])
  }

  /** Adds a worker. Its name must never be reused. */
  onWorkerAdded(worker: string): WorkEffect<A>[] {
    const window = new ProducerWindow<A>(this.#settings)
    this.#workers.set(worker, { window, assigned: [] })
    window.onProducerStarted()
    return this.#applyWindowEffects(worker, window.onConsumerRegistered())
  }

  /** Begins a new session for a worker that has registered again. */
  onWorkerRegistered(worker: string): WorkEffect<A>[] {
    return this.#applyWindowEffects(
      worker,
      this.#workers.get(worker)?.window.onConsumerRegistered(),
    )
  }

  onWorkerLost(worker: string): WorkEffect<A>[] {
    const lost = this.#workers.get(worker)
    if (lost === undefined) return []
    this.#workers.delete(worker)
    const at = this.#readyWorkers.indexOf(worker)
    if (at >= 0) this.#readyWorkers.splice(at, 1)
    this.#unassignedJobs = sortBySeqNr([
      ...this.#unassignedJobs,
      ...lost.assigned.map(({ work }) => work),
    ])
    return this.#distribute([])
  }

  /** Whether a `RequestNext` to the producer is outstanding. */
  get isAwaitingMessage(): boolean {
    return this.#isAwaitingMessage
  }

  /** Accepts the requested message, whole or in chunks. */
  accept(payloads: readonly Payload<A>[]): WorkEffect<A>[] {
    assert(this.#isAwaitingMessage, 'the message was sent without demand')
    this.#isAwaitingMessage = false
    const before = this.#lastSeqNr
    this.#lastSeqNr += payloads.length
    const work = { seqNr: this.#lastSeqNr, payloads }
    this.#unassignedJobs.push(work)
    this.#unconfirmedJobs.set(work.seqNr, work)
    if (!this.#isDurable) return this.#distribute([])
    this.#unstoredSeqNrs.add(this.#lastSeqNr)
    const entries = payloads.map((payload, i) => ({ seqNr: before + 1 + i, payload, ack: false }))
    return this.#distribute([{ type: 'Store', entries }])
  }

  /** Marks entries as durable, so they can be assigned. */
  onStored(entries: readonly Entry<A>[]): WorkEffect<A>[] {
    for (const { seqNr } of entries) this.#unstoredSeqNrs.delete(seqNr)
    return this.#distribute([])
  }

  onRequest(worker: string, demand: Demand): WorkEffect<A>[] {
    return this.#applyWindowEffects(worker, this.#workers.get(worker)?.window.onRequest(demand))
  }

  /** Handles the `ResendFirstIn` timer. */
  resendFirst(worker: string): WorkEffect<A>[] {
    return this.#applyWindowEffects(worker, this.#workers.get(worker)?.window.resendFirst())
  }

  #applyWindowEffects(worker: string, effects: readonly ProducerEffect<A>[] = []): WorkEffect<A>[] {
    return this.#distribute(this.#translateEffects(worker, effects, []))
  }

  #translateEffects(
    worker: string,
    effects: readonly ProducerEffect<A>[],
    into: WorkEffect<A>[],
  ): WorkEffect<A>[] {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
        case 'ResendFirstIn':
          into.push({ ...effect, worker })
          break
        case 'RequestNext':
          this.#readyWorkers.push(worker)
          break
        case 'Confirmed':
          this.#onConfirmed(worker, effect, into)
          break
        case 'Store':
          // Never emitted, because workers' windows are not durable.
          break
        default:
          effect satisfies never
      }
    }
    return into
  }

  #onConfirmed(
    worker: string,
    { toSeqNr, isEach }: ProducerEffect<A> & { readonly type: 'Confirmed' },
    into: WorkEffect<A>[],
  ): void {
    const assigned = this.#workers.get(worker)?.assigned ?? []
    const count = assigned.findIndex(({ seqNr }) => seqNr > toSeqNr)
    for (const { work, seqNr } of assigned.splice(0, count < 0 ? assigned.length : count)) {
      this.#unconfirmedJobs.delete(work.seqNr)
      into.push({ type: 'Done', work, isCertain: isEach || seqNr === toSeqNr })
    }
  }

  #distribute(effects: WorkEffect<A>[]): WorkEffect<A>[] {
    for (;;) {
      const [work] = this.#unassignedJobs
      const [name] = this.#readyWorkers
      const worker = name === undefined ? undefined : this.#workers.get(name)
      if (work === undefined || name === undefined || worker === undefined) break
      if (this.#unstoredSeqNrs.has(work.seqNr)) break
      this.#unassignedJobs.shift()
      this.#readyWorkers.shift()
      const sent = worker.window.accept(work.payloads, true)
      worker.assigned.push({ work, seqNr: worker.window.currentSeqNr })
      this.#translateEffects(name, sent, effects)
    }
    if (
      this.#isStarted &&
      !this.#isAwaitingMessage &&
      this.#readyWorkers.length > this.#unassignedJobs.length
    ) {
      this.#isAwaitingMessage = true
      effects.push({ type: 'RequestNext' })
    }
    return effects
  }
}

interface Worker<A> {
  readonly window: ProducerWindow<A>
  /** The worker's unconfirmed jobs in assignment order, with their sequence numbers in its stream. */
  readonly assigned: { readonly work: Work<A>; readonly seqNr: number }[]
}

function sortBySeqNr<A>(works: readonly Work<A>[]): Work<A>[] {
  return works.toSorted((a, b) => a.seqNr - b.seqNr)
}

/** Groups restored entries into one job per message. */
function groupIntoJobs<A>(entries: readonly Entry<A>[]): Work<A>[] {
  const works: Work<A>[] = []
  let payloads: Payload<A>[] = []
  for (const { seqNr, payload } of entries) {
    payloads.push(payload)
    if (payload.type === 'Chunk' && !payload.isLast) continue
    works.push({ seqNr, payloads })
    payloads = []
  }
  return works
}
