import { assert } from '../base/errors.ts'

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
  /** Store the entries durably, and then call `onStored`. */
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
 * Invariants: `#entries` holds `#firstBufferedSeqNr` to `#lastSeqNr`, without gaps; `#confirmedSeqNr` <= `#sentSeqNr`
 * <= `#lastSeqNr`; sequence numbers are never reused.
 */
export class ProducerWindow<A> {
  readonly #settings: ProducerWindowSettings
  readonly #isDurable: boolean
  readonly #unstoredSeqNrs = new Set<number>()
  #entries: Entry<A>[] = []
  #firstBufferedSeqNr = 1
  #lastSeqNr = 0
  #confirmedSeqNr = 0
  #session = 0
  #isConnected = false
  /** Whether the consumer has sent a `Request` in this session. */
  #hasReceivedRequest = false
  #isResendingFirst = false
  #onlyFlowControl = false
  /** The last sequence number sent in this session. A resend request rewinds it. */
  #sentSeqNr = 0
  #requestedSeqNr = 0
  #isStarted = false
  #isAwaitingMessage = false

  /** If `isDurable`, messages are sent only after `onStored`. */
  constructor(settings: ProducerWindowSettings, isDurable = false, restored?: Restored<A>) {
    this.#settings = settings
    this.#isDurable = isDurable
    if (restored === undefined) return
    this.#entries = [...restored.unconfirmed]
    this.#lastSeqNr = restored.currentSeqNr
    this.#confirmedSeqNr = restored.currentSeqNr - restored.unconfirmed.length
    this.#firstBufferedSeqNr = this.#confirmedSeqNr + 1
    this.#sentSeqNr = this.#confirmedSeqNr
  }

  get currentSeqNr(): number {
    return this.#lastSeqNr
  }

  get confirmedSeqNr(): number {
    return this.#confirmedSeqNr
  }

  /** The unconfirmed and unsent entries, oldest first. */
  get unconfirmed(): readonly Entry<A>[] {
    return this.#entries
  }

  /** Handles the producer's start or restart. */
  onProducerStarted(): ProducerEffect<A>[] {
    this.#isStarted = true
    this.#isAwaitingMessage = false
    return this.#requestNextIfDue([])
  }

  /** Begins a session for a new or returning consumer. */
  onConsumerRegistered(): ProducerEffect<A>[] {
    this.#session++
    this.#isConnected = true
    this.#hasReceivedRequest = false
    this.#onlyFlowControl = false
    this.#sentSeqNr = this.#firstBufferedSeqNr - 1
    // Messages discarded under `onlyFlowControl` cannot be resent, so count them as confirmed.
    this.#confirmedSeqNr = this.#sentSeqNr
    this.#requestedSeqNr = this.#firstBufferedSeqNr
    return this.#requestNextIfDue(this.#sendRequested([]))
  }

  /** Ends the session of a terminated consumer. Messages wait for the next consumer. */
  onConsumerLost(): void {
    this.#session++
    this.#isConnected = false
  }

  /** Whether a `RequestNext` to the producer is outstanding. */
  get isAwaitingMessage(): boolean {
    return this.#isAwaitingMessage
  }

  /** Accepts the requested message, whole or in chunks. `ack` means that the producer awaits its confirmation. */
  accept(payloads: readonly Payload<A>[], ack: boolean): ProducerEffect<A>[] {
    assert(this.#isAwaitingMessage, 'the message was sent without demand')
    this.#isAwaitingMessage = false
    const entries = payloads.map((payload, i): Entry<A> => ({
      seqNr: this.#lastSeqNr + 1 + i,
      payload,
      ack: ack && i === payloads.length - 1,
    }))
    for (const entry of entries) this.#entries.push(entry)
    this.#lastSeqNr += entries.length
    if (!this.#isDurable) return this.#requestNextIfDue(this.#sendRequested([]))
    for (const { seqNr } of entries) this.#unstoredSeqNrs.add(seqNr)
    return this.#requestNextIfDue([{ type: 'Store', entries }])
  }

  /** Marks entries as durable, so they can be sent. */
  onStored(entries: readonly Entry<A>[]): ProducerEffect<A>[] {
    for (const { seqNr } of entries) this.#unstoredSeqNrs.delete(seqNr)
    return this.#sendRequested([])
  }

  /** Applies a consumer's confirmations, demand and resend request. Ignores stale or invalid requests. */
  onRequest(demand: Demand): ProducerEffect<A>[] {
    const { session, confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr } = demand
    if (session !== this.#session || !this.#isConnected) return []
    if (!areNonNegativeIntegers(confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr)) return []
    if (confirmedSeqNr > this.#lastSeqNr) return []
    this.#hasReceivedRequest = true
    this.#onlyFlowControl = demand.onlyFlowControl === true
    const effects: ProducerEffect<A>[] = []
    this.#confirm(confirmedSeqNr, effects)
    if (resendFromSeqNr > 0) this.#resendFrom(resendFromSeqNr, requestUpToSeqNr)
    const most = this.#sentSeqNr + this.#settings.bufferMax
    this.#requestedSeqNr = Math.max(this.#requestedSeqNr, Math.min(requestUpToSeqNr, most))
    return this.#requestNextIfDue(this.#sendRequested(effects))
  }

  /** Handles the `ResendFirstIn` timer. */
  resendFirst(): ProducerEffect<A>[] {
    this.#isResendingFirst = false
    const first = this.#entries[0]
    if (this.#hasReceivedRequest || !this.#isConnected || first === undefined) return []
    if (first.seqNr > this.#sentSeqNr) return []
    return this.#sendFirst(first, [])
  }

  #confirm(seqNr: number, effects: ProducerEffect<A>[]): void {
    if (seqNr <= this.#confirmedSeqNr) return
    effects.push({
      type: 'Confirmed',
      fromSeqNr: this.#confirmedSeqNr + 1,
      toSeqNr: seqNr,
      isEach: !this.#onlyFlowControl,
    })
    this.#confirmedSeqNr = seqNr
    this.#sentSeqNr = Math.max(this.#sentSeqNr, seqNr)
    this.#discardUpTo(seqNr)
  }

  #discardUpTo(upTo: number): void {
    if (upTo < this.#firstBufferedSeqNr) return
    this.#entries.splice(0, upTo - this.#firstBufferedSeqNr + 1)
    this.#firstBufferedSeqNr = upTo + 1
  }

  #resendFrom(from: number, requestUpTo: number): void {
    if (this.#onlyFlowControl) {
      // Lost messages are never resent, so they must not keep occupying the window.
      this.#requestedSeqNr = Math.max(
        this.#requestedSeqNr,
        this.#sentSeqNr + Math.max(0, requestUpTo - from + 1),
      )
    } else if (from <= this.#sentSeqNr) this.#sentSeqNr = Math.max(this.#confirmedSeqNr, from - 1)
  }

  /** Sends unsent entries, as far as demand allows. */
  #sendRequested(effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    if (!this.#isConnected) return effects
    while (this.#sentSeqNr < this.#lastSeqNr && this.#sentSeqNr < this.#requestedSeqNr) {
      const entry = this.#entries[this.#sentSeqNr + 1 - this.#firstBufferedSeqNr]
      if (entry === undefined || this.#unstoredSeqNrs.has(entry.seqNr)) break
      this.#sentSeqNr++
      if (this.#hasReceivedRequest) effects.push(this.#sendEffect(entry, false))
      else this.#sendFirst(entry, effects)
    }
    if (this.#onlyFlowControl) this.#discardUpTo(this.#sentSeqNr)
    return effects
  }

  #sendFirst(entry: Entry<A>, effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    effects.push(this.#sendEffect(entry, true))
    if (!this.#isResendingFirst) {
      this.#isResendingFirst = true
      effects.push({ type: 'ResendFirstIn', delayMs: this.#settings.resendFirstMs })
    }
    return effects
  }

  #sendEffect(entry: Entry<A>, isFirst: boolean): ProducerEffect<A> {
    return { type: 'Send', entry, session: this.#session, isFirst }
  }

  #requestNextIfDue(effects: ProducerEffect<A>[]): ProducerEffect<A>[] {
    const isWanted = this.#isConnected && this.#lastSeqNr < this.#requestedSeqNr
    if (this.#isStarted && !this.#isAwaitingMessage && isWanted) {
      this.#isAwaitingMessage = true
      effects.push({ type: 'RequestNext' })
    }
    return effects
  }
}

function areNonNegativeIntegers(...values: readonly number[]): boolean {
  return values.every((value) => Number.isSafeInteger(value) && value >= 0)
}
