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

/** One message for whoever has time. */
export interface Work<A> {
  /** Of its last part. Among all works of the producer, not among those of one worker. */
  readonly seqNr: number
  readonly payloads: readonly Payload<A>[]
}

export type WorkEffect<A> =
  | (Send<A> & { readonly worker: string })
  | { readonly type: 'ResendFirstIn'; readonly worker: string; readonly delayMs: number }
  | { readonly type: 'RequestNext' }
  | { readonly type: 'Store'; readonly entries: readonly Entry<A>[] }
  /** A worker is done with it; with `isCertain` false it may have been lost on the way. */
  | { readonly type: 'Done'; readonly work: Work<A>; readonly isCertain: boolean }

/**
 * Gives works to workers that ask for them: one stream to each worker, and a queue for what nobody
 * has. What a lost worker had not confirmed goes back to the queue, in the order in which it came, and
 * to the next that ask. So each work is done at least once; which of two comes first is not promised.
 *
 * The producer is asked for more only when more workers wait than works do, so the queue never holds
 * more than lost workers have left behind, and one message that was asked for before they were lost.
 */
export class WorkDistribution<A> {
  readonly #settings: ProducerWindowSettings
  readonly #isDurable: boolean
  readonly #workers = new Map<string, Worker<A>>()
  /** Workers that would take one more, in the order in which they said so. */
  readonly #ready: string[] = []
  readonly #unstored = new Set<number>()
  /** In the queue or in the hands of workers, oldest first. */
  readonly #undone = new Map<number, Work<A>>()
  /** What no worker has, oldest first. */
  #queue: Work<A>[]
  #last: number
  #isStarted = false
  #isAsked = false

  /** `isDurable`: works are given away when they are `stored`, not before. */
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

  /** All works up to this number are done. */
  get confirmedSeqNr(): number {
    for (const { seqNr, payloads } of this.#undone.values()) return seqNr - payloads.length
    return this.#last
  }

  /** How many works no worker has. */
  get waiting(): number {
    return this.#queue.length
  }

  /** What is not done, oldest first. */
  get unconfirmed(): readonly Work<A>[] {
    return [...this.#undone.values()]
  }

  /** The producer is there, for the first time or again. */
  started(): WorkEffect<A>[] {
    this.#isStarted = true
    this.#isAsked = false
    return this.#distribute([])
  }

  /** `worker`: a name that no other worker has, ever. */
  workerAdded(worker: string): WorkEffect<A>[] {
    const window = new ProducerWindow<A>(this.#settings)
    this.#workers.set(worker, { window, inHand: [] })
    window.started()
    return this.#perform(worker, window.registered())
  }

  /** A worker that has forgotten us wants to begin again. */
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

  /** The producer was asked for a message and has not handed it over yet. */
  get isAsked(): boolean {
    return this.#isAsked
  }

  /** Takes the one message that was asked for, in one or many parts. */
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

  /** These are durable now. */
  stored(entries: readonly Entry<A>[]): WorkEffect<A>[] {
    for (const { seqNr } of entries) this.#unstored.delete(seqNr)
    return this.#distribute([])
  }

  request(worker: string, demand: Demand): WorkEffect<A>[] {
    return this.#perform(worker, this.#workers.get(worker)?.window.request(demand))
  }

  /** The time of `ResendFirstIn` is over. */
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
          // Only windows that are durable store anything.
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
  /** What it has not confirmed, in the order in which it got it, with the numbers of its own stream. */
  readonly inHand: { readonly work: Work<A>; readonly seqNr: number }[]
}

function inOrder<A>(works: readonly Work<A>[]): Work<A>[] {
  return works.toSorted((a, b) => a.seqNr - b.seqNr)
}

/** Puts the parts of each message together again. */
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
