import { assert } from '../errors.ts'

/** A whole message, or one chunk of a large message. */
export type Payload<A> =
  | { readonly type: 'Whole'; readonly message: A }
  | {
      readonly type: 'Chunk'
      readonly index: number
      readonly isLast: boolean
      readonly bytes: Uint8Array
    }

/** A numbered payload, as a durable queue stores it. */
export interface Entry<A> {
  /** The sequence number, consecutive from 1. */
  readonly seqNr: number
  /** The message, or one part of it. */
  readonly payload: Payload<A>
  /** Whether the producer wants this entry's confirmation immediately. */
  readonly ack: boolean
}

export interface Send<A> {
  readonly type: 'Send'
  readonly entry: Entry<A>
  readonly session: number
  readonly isFirst: boolean
}

export type ProducerEffect<A> =
  | Send<A>
  /** Request one message from the producer. */
  | { readonly type: 'RequestNext' }
  /** Store the entries durably, and then call `stored`. */
  | { readonly type: 'Store'; readonly entries: readonly Entry<A>[] }
  /**
   * The consumer has confirmed this range. Unless `isEach`, only `toSeqNr` certainly arrived, and earlier messages may
   * be lost.
   */
  | {
      readonly type: 'Confirmed'
      readonly fromSeqNr: number
      readonly toSeqNr: number
      readonly isEach: boolean
    }
  /** Call `resendFirst` after this time. */
  | { readonly type: 'ResendFirstIn'; readonly delayMs: number }

export interface ProducerWindowSettings {
  readonly resendFirstMs: number
  readonly bufferMax: number
}

/** The flow control fields of a consumer's `Request`. */
export interface Demand {
  readonly session: number
  readonly confirmedSeqNr: number
  readonly requestUpToSeqNr: number
  readonly resendFromSeqNr: number
  readonly onlyFlowControl: boolean
}

/** The state restored from a durable queue. */
export interface Restored<A> {
  /** The last sequence number assigned, or 0. */
  readonly currentSeqNr: number
  /** The unconfirmed entries, in order. Except with work pulling, they are consecutive up to `currentSeqNr`. */
  readonly unconfirmed: readonly Entry<A>[]
}

/**
 * The producer's side of one message stream. It numbers messages, keeps them until they are confirmed, and sends only
 * as many as the consumer requests.
 *
 * Each consumer registration begins a session. Only the first unconfirmed message is sent, repeatedly and marked
 * `isFirst`, until the consumer's `Request` shows that it is alive and knows its position. Requests from older sessions
 * are ignored.
 *
 * Invariants: `#entries` holds `#heldFrom` to `#last`, without gaps; `#confirmed` <= `#sent` <= `#last`; sequence
 * numbers are never reused.
 */
export class ProducerWindow<A> {
  readonly #settings: ProducerWindowSettings
  readonly #isDurable: boolean
  readonly #unstored = new Set<number>()
  #entries: Entry<A>[] = []
  #heldFrom = 1
  #last = 0
  #confirmed = 0
  #session = 0
  #isConnected = false
  /** Whether the consumer has sent a `Request` in this session. */
  #isHeard = false
  #isResendingFirst = false
  #onlyFlowControl = false
  /** The last sequence number sent in this session. A resend request rewinds it. */
  #sent = 0
  #requested = 0
  #isStarted = false
  #isAsked = false

  /** If `isDurable`, messages are sent only after `stored`. */
  constructor(settings: ProducerWindowSettings, isDurable = false, restored?: Restored<A>) {
    this.#settings = settings
    this.#isDurable = isDurable
    if (restored === undefined) return
    this.#entries = [...restored.unconfirmed]
    this.#last = restored.currentSeqNr
    this.#confirmed = restored.currentSeqNr - restored.unconfirmed.length
    this.#heldFrom = this.#confirmed + 1
    this.#sent = this.#confirmed
  }

  get currentSeqNr(): number {
    return this.#last
  }

  get confirmedSeqNr(): number {
    return this.#confirmed
  }

  /** The unconfirmed and unsent entries, oldest first. */
  get unconfirmed(): readonly Entry<A>[] {
    return this.#entries
  }

  /** Handles the producer's start or restart. */
  started(): ProducerEffect<A>[] {
    this.#isStarted = true
    this.#isAsked = false
    return this.#demand([])
  }

  /** Begins a session for a new or returning consumer. */
  registered(): ProducerEffect<A>[] {
    this.#session++
    this.#isConnected = true
    this.#isHeard = false
    this.#onlyFlowControl = false
    this.#sent = this.#heldFrom - 1
    // Messages discarded under `onlyFlowControl` cannot be resent, so count them as confirmed.
    this.#confirmed = this.#sent
    this.#requested = this.#heldFrom
    return this.#demand(this.#pump([]))
  }

  /** Ends the session of a terminated consumer. Messages wait for the next consumer. */
  consumerLost(): void {
    this.#session++
    this.#isConnected = false
  }

  /** Whether a `RequestNext` to the producer is outstanding. */
  get isAsked(): boolean {
    return this.#isAsked
  }

  /** Accepts the requested message, whole or in chunks. `ack` means that the producer awaits its confirmation. */
  accept(payloads: readonly Payload<A>[], ack: boolean): ProducerEffect<A>[] {
    assert(this.#isAsked, 'the message was sent without demand')
    this.#isAsked = false
    const entries = payloads.map((payload, i): Entry<A> => ({
      seqNr: this.#last + 1 + i,
      payload,
      ack: ack && i === payloads.length - 1,
    }))
    for (const entry of entries) this.#entries.push(entry)
    this.#last += entries.length
    if (!this.#isDurable) return this.#demand(this.#pump([]))
    for (const { seqNr } of entries) this.#unstored.add(seqNr)
    return this.#demand([{ type: 'Store', entries }])
  }

  /** Marks entries as durable, so they can be sent. */
  stored(entries: readonly Entry<A>[]): ProducerEffect<A>[] {
    for (const { seqNr } of entries) this.#unstored.delete(seqNr)
    return this.#pump([])
  }

  /** Applies a consumer's confirmations, demand and resend request. Ignores stale or invalid requests. */
  request(demand: Demand): ProducerEffect<A>[] {
    const { session, confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr } = demand
    if (session !== this.#session || !this.#isConnected) return []
    if (!areNumbers(confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr)) return []
    if (confirmedSeqNr > this.#last) return []
    this.#isHeard = true
    this.#onlyFlowControl = demand.onlyFlowControl === true
    const effects: ProducerEffect<A>[] = []
    this.#confirm(confirmedSeqNr, effects)
    if (resendFromSeqNr > 0) this.#resendFrom(resendFromSeqNr, requestUpToSeqNr)
    const most = this.#sent + this.#settings.bufferMax
    this.#requested = Math.max(this.#requested, Math.min(requestUpToSeqNr, most))
    return this.#demand(this.#pump(effects))
  }

  /** Handles the `ResendFirstIn` timer. */
  resendFirst(): ProducerEffect<A>[] {
    this.#isResendingFirst = false
    const first = this.#entries[0]
    if (this.#isHeard || !this.#isConnected || first === undefined) return []
    if (first.seqNr > this.#sent) return []
    return this.#sendFirst(first, [])
  }

  #confirm(seqNr: number, effects: ProducerEffect<A>[]): void {
    if (seqNr <= this.#confirmed) return
    effects.push({
      type: 'Confirmed',
      fromSeqNr: this.#confirmed + 1,
      toSeqNr: seqNr,
      isEach: !this.#onlyFlowControl,
    })
    this.#confirmed = seqNr
    this.#sent = Math.max(this.#sent, seqNr)
    this.#letGo(seqNr)
  }

  #letGo(upTo: number): void {
    if (upTo < this.#heldFrom) return
    this.#entries.splice(0, upTo - this.#heldFrom + 1)
    this.#heldFrom = upTo + 1
  }

  #resendFrom(from: number, requestUpTo: number): void {
    if (this.#onlyFlowControl) {
      // Lost messages are never resent, so they must not keep occupying the window.
      this.#requested = Math.max(this.#requested, this.#sent + Math.max(0, requestUpTo - from + 1))
    } else if (from <= this.#sent) this.#sent = Math.max(this.#confirmed, from - 1)
  }

  /** Sends unsent entries, as far as demand allows. */
  #pump(effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    if (!this.#isConnected) return effects
    while (this.#sent < this.#last && this.#sent < this.#requested) {
      const entry = this.#entries[this.#sent + 1 - this.#heldFrom]
      if (entry === undefined || this.#unstored.has(entry.seqNr)) break
      this.#sent++
      if (this.#isHeard) effects.push(this.#send(entry, false))
      else this.#sendFirst(entry, effects)
    }
    if (this.#onlyFlowControl) this.#letGo(this.#sent)
    return effects
  }

  #sendFirst(entry: Entry<A>, effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    effects.push(this.#send(entry, true))
    if (!this.#isResendingFirst) {
      this.#isResendingFirst = true
      effects.push({ type: 'ResendFirstIn', delayMs: this.#settings.resendFirstMs })
    }
    return effects
  }

  #send(entry: Entry<A>, isFirst: boolean): ProducerEffect<A> {
    return { type: 'Send', entry, session: this.#session, isFirst }
  }

  #demand(effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    const isWanted = this.#isConnected && this.#last < this.#requested
    if (this.#isStarted && !this.#isAsked && isWanted) {
      this.#isAsked = true
      effects.push({ type: 'RequestNext' })
    }
    return effects
  }
}

function areNumbers(...values: readonly number[]): boolean {
  return values.every((value) => Number.isSafeInteger(value) && value >= 0)
}
