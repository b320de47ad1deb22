import { assert } from '../errors.ts'

/** What travels under one number: a message, or a part of a large one. */
export type Payload<A> =
  | { readonly type: 'Whole'; readonly message: A }
  | {
      readonly type: 'Chunk'
      readonly index: number
      readonly isLast: boolean
      readonly bytes: Uint8Array
    }

/** What a number stands for; with a durable queue this is what is stored. */
export interface Entry<A> {
  /** From 1, without gaps. */
  readonly seqNr: number
  /** The message, or one part of it. */
  readonly payload: Payload<A>
  /** The producer wants to know soon that it is confirmed. */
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
  /** The producer may hand over one message. */
  | { readonly type: 'RequestNext' }
  /** To be made durable; `stored` says when it is. */
  | { readonly type: 'Store'; readonly entries: readonly Entry<A>[] }
  /**
   * The consumer has confirmed these. With `isEach` false only the last of them for certain: others
   * may have been lost on the way.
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

/** What a consumer has, wants and lacks: the numbers of its `Request`. */
export interface Demand {
  readonly session: number
  readonly confirmedSeqNr: number
  readonly requestUpToSeqNr: number
  readonly resendFromSeqNr: number
  readonly onlyFlowControl: boolean
}

/** Where a durable queue left off. */
export interface Restored<A> {
  /** The last number that was given to a message; 0: none yet. */
  readonly currentSeqNr: number
  /** Without gaps, up to `currentSeqNr`. */
  readonly unconfirmed: readonly Entry<A>[]
}

/**
 * The producer's side of one stream of messages: numbers them, keeps them until they are confirmed,
 * and sends no further than the consumer allows.
 *
 * A consumer that registers begins a session. Of a new session only the first unconfirmed message is
 * sent, marked as the first and again and again, until the consumer says what it wants: then the
 * consumer is known to be there and to know where it is. Whatever consumers say in the words of an
 * older session is ignored.
 *
 * Invariants: `#entries` are the messages from `#heldFrom` to `#last`, without gaps;
 * `#confirmed` <= `#sent` <= `#last`; a number once given always means the same message.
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
  /** The consumer has said something in this session. */
  #isHeard = false
  #isResendingFirst = false
  #onlyFlowControl = false
  /** Sent in this session up to here; what was to be sent again counts as unsent. */
  #sent = 0
  #requested = 0
  #isStarted = false
  #isAsked = false

  /** `isDurable`: messages are sent when they are `stored`, not before. */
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

  /** Kept because they are not confirmed, or not sent yet; oldest first. */
  get unconfirmed(): readonly Entry<A>[] {
    return this.#entries
  }

  /** The producer is there, for the first time or again. */
  started(): ProducerEffect<A>[] {
    this.#isStarted = true
    this.#isAsked = false
    return this.#demand([])
  }

  /** A consumer is there, another one or the same one again. */
  registered(): ProducerEffect<A>[] {
    this.#session++
    this.#isConnected = true
    this.#isHeard = false
    this.#onlyFlowControl = false
    this.#sent = this.#heldFrom - 1
    // What the last consumer lost and nobody keeps is over.
    this.#confirmed = this.#sent
    this.#requested = this.#heldFrom
    return this.#demand(this.#pump([]))
  }

  /** The consumer is gone for good; the messages wait for the next one. */
  consumerLost(): void {
    this.#session++
    this.#isConnected = false
  }

  /** The producer was asked for a message and has not handed it over yet. */
  get isAsked(): boolean {
    return this.#isAsked
  }

  /**
   * Takes the one message that was asked for, in one or many parts. `ack`: the producer waits for its
   * confirmation.
   */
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

  /** These are durable now. */
  stored(entries: readonly Entry<A>[]): ProducerEffect<A>[] {
    for (const { seqNr } of entries) this.#unstored.delete(seqNr)
    return this.#pump([])
  }

  /** What a consumer has, wants and lacks. What makes no sense is ignored: it came from elsewhere, or late. */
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

  /** The time of `ResendFirstIn` is over. */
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
      // What the consumer lacks is lost, and must not take room in the window for ever.
      this.#requested = Math.max(this.#requested, this.#sent + Math.max(0, requestUpTo - from + 1))
    } else if (from <= this.#sent) this.#sent = Math.max(this.#confirmed, from - 1)
  }

  /** Sends what may be sent and was not yet. */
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
