import { assert } from '../errors.ts'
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
  readonly #ready: string[] = []
  readonly #unstored = new Set<number>()
  /** All unconfirmed jobs, queued or assigned, oldest first. */
  readonly #undone = new Map<number, Work<A>>()
  /** The unassigned jobs, oldest first. */
  #queue: Work<A>[]
  #last: number
  #isStarted = false
  #isAsked = false

  /** If `isDurable`, jobs are assigned only after `stored`. */
  constructor(settings: ProducerWindowSettings, isDurable = false, restored?: Restored<A>) {
    this.#settings = settings
    this.#isDurable = isDurable
    this.#last = restored?.currentSeqNr ?? 0
    this.#queue = worksOf(restored?.unconfirmed ?? [])
    for (const work of this.#queue) this.#undone.set(work.seqNr, work)
  }

  get currentSeqNr(): number {
    return this.#last
  }

  /** The sequence number up to which all jobs are confirmed. */
  get confirmedSeqNr(): number {
    for (const { seqNr, payloads } of this.#undone.values()) return seqNr - payloads.length
    return this.#last
  }

  /** The number of unassigned jobs. */
  get waiting(): number {
    return this.#queue.length
  }

  /** The unconfirmed jobs, oldest first. */
  get unconfirmed(): readonly Work<A>[] {
    return [...this.#undone.values()]
  }

  /** Handles the producer's start or restart. */
  started(): WorkEffect<A>[] {
    this.#isStarted = true
    this.#isAsked = false
    return this.#distribute([])
  }

  /** Adds a worker. Its name must never be reused. */
  workerAdded(worker: string): WorkEffect<A>[] {
    const window = new ProducerWindow<A>(this.#settings)
    this.#workers.set(worker, { window, inHand: [] })
    window.started()
    return this.#perform(worker, window.registered())
  }

  /** Begins a new session for a worker that has registered again. */
  workerRegistered(worker: string): WorkEffect<A>[] {
    return this.#perform(worker, this.#workers.get(worker)?.window.registered())
  }

  workerLost(worker: string): WorkEffect<A>[] {
    const lost = this.#workers.get(worker)
    if (lost === undefined) return []
    this.#workers.delete(worker)
    const at = this.#ready.indexOf(worker)
    if (at >= 0) this.#ready.splice(at, 1)
    this.#queue = inOrder([...this.#queue, ...lost.inHand.map(({ work }) => work)])
    return this.#distribute([])
  }

  /** Whether a `RequestNext` to the producer is outstanding. */
  get isAsked(): boolean {
    return this.#isAsked
  }

  /** Accepts the requested message, whole or in chunks. */
  accept(payloads: readonly Payload<A>[]): WorkEffect<A>[] {
    assert(this.#isAsked, 'the message was sent without demand')
    this.#isAsked = false
    const before = this.#last
    this.#last += payloads.length
    const work = { seqNr: this.#last, payloads }
    this.#queue.push(work)
    this.#undone.set(work.seqNr, work)
    if (!this.#isDurable) return this.#distribute([])
    this.#unstored.add(this.#last)
    const entries = payloads.map((payload, i) => ({ seqNr: before + 1 + i, payload, ack: false }))
    return this.#distribute([{ type: 'Store', entries }])
  }

  /** Marks entries as durable, so they can be assigned. */
  stored(entries: readonly Entry<A>[]): WorkEffect<A>[] {
    for (const { seqNr } of entries) this.#unstored.delete(seqNr)
    return this.#distribute([])
  }

  request(worker: string, demand: Demand): WorkEffect<A>[] {
    return this.#perform(worker, this.#workers.get(worker)?.window.request(demand))
  }

  /** Handles the `ResendFirstIn` timer. */
  resendFirst(worker: string): WorkEffect<A>[] {
    return this.#perform(worker, this.#workers.get(worker)?.window.resendFirst())
  }

  #perform(worker: string, effects: readonly ProducerEffect<A>[] = []): WorkEffect<A>[] {
    return this.#distribute(this.#translate(worker, effects, []))
  }

  #translate(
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
          this.#ready.push(worker)
          break
        case 'Confirmed':
          this.#confirmed(worker, effect, into)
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

  #confirmed(
    worker: string,
    { toSeqNr, isEach }: ProducerEffect<A> & { readonly type: 'Confirmed' },
    into: WorkEffect<A>[],
  ): void {
    const inHand = this.#workers.get(worker)?.inHand ?? []
    const count = inHand.findIndex(({ seqNr }) => seqNr > toSeqNr)
    for (const { work, seqNr } of inHand.splice(0, count < 0 ? inHand.length : count)) {
      this.#undone.delete(work.seqNr)
      into.push({ type: 'Done', work, isCertain: isEach || seqNr === toSeqNr })
    }
  }

  #distribute(effects: WorkEffect<A>[]): WorkEffect<A>[] {
    for (;;) {
      const [work] = this.#queue
      const [name] = this.#ready
      const worker = name === undefined ? undefined : this.#workers.get(name)
      if (work === undefined || name === undefined || worker === undefined) break
      if (this.#unstored.has(work.seqNr)) break
      this.#queue.shift()
      this.#ready.shift()
      const sent = worker.window.accept(work.payloads, true)
      worker.inHand.push({ work, seqNr: worker.window.currentSeqNr })
      this.#translate(name, sent, effects)
    }
    if (this.#isStarted && !this.#isAsked && this.#ready.length > this.#queue.length) {
      this.#isAsked = true
      effects.push({ type: 'RequestNext' })
    }
    return effects
  }
}

interface Worker<A> {
  readonly window: ProducerWindow<A>
  /** The worker's unconfirmed jobs in assignment order, with their sequence numbers in its stream. */
  readonly inHand: { readonly work: Work<A>; readonly seqNr: number }[]
}

function inOrder<A>(works: readonly Work<A>[]): Work<A>[] {
  return works.toSorted((a, b) => a.seqNr - b.seqNr)
}

/** Groups restored entries into one job per message. */
function worksOf<A>(entries: readonly Entry<A>[]): Work<A>[] {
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
