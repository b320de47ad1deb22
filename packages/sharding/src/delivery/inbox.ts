/** A message's position in its producer's sequence. */
export interface Numbered {
  readonly seqNr: number
  /** The `seqNr` of the message that must precede this one, or 0. */
  readonly previousSeqNr: number
}

export type InboxEffect<T> =
  /** Pass the message to the consumer, and call `confirmed` when it confirms. */
  | { readonly type: 'Deliver'; readonly message: T }
  /** Send this acknowledgement to the producer. */
  | {
      readonly type: 'Receipt'
      readonly confirmedSeqNr: number
      readonly resendAfterSeqNr: number | undefined
      readonly isAnswer: boolean
    }

/**
 * Orders and deduplicates one producer's messages to an entity, and delivers them one at a time. It needs no timers or
 * persistence, because the producer keeps unconfirmed messages and drives retries.
 *
 * Invariants: `#confirmed` <= `#received`, and each message up to `#received` is confirmed, delivered or in `#waiting`.
 */
export class Inbox<T extends Numbered> {
  #waiting: T[] = []
  #delivered: T | undefined
  #received = 0
  #confirmed = 0
  /** The `seqNr` after which a resend was last requested, so that each gap causes only one request. */
  #askedAfter: number | undefined

  /** Whether all received messages are confirmed. */
  get isEmpty(): boolean {
    return this.#delivered === undefined && this.#waiting.length === 0
  }

  /** Whether a message is waiting, and the consumer is ready for it. */
  get hasNext(): boolean {
    return this.#delivered === undefined && this.#waiting.length > 0
  }

  received(message: T): InboxEffect<T>[] {
    const { seqNr, previousSeqNr } = message
    if (seqNr <= this.#received) return []
    if (previousSeqNr <= this.#received && this.#waiting.length < WAITING_MAX) {
      this.#received = seqNr
      this.#waiting.push(message)
      return this.next()
    }
    if (this.#askedAfter === this.#received) return []
    this.#askedAfter = this.#received
    return [this.#receipt(this.#received)]
  }

  /** Replies to the producer's check whether all messages up to `seqNr` have arrived. */
  reminded(seqNr: number): InboxEffect<T>[] {
    return [this.#receipt(seqNr > this.#received ? this.#received : undefined, true)]
  }

  /** Records the consumer's confirmation. Call `next` in a later turn for the following message. */
  confirmed(seqNr: number): InboxEffect<T>[] {
    if (this.#delivered?.seqNr !== seqNr) return []
    this.#delivered = undefined
    this.#confirmed = seqNr
    return [this.#receipt(undefined)]
  }

  next(): InboxEffect<T>[] {
    if (this.#delivered !== undefined) return []
    this.#delivered = this.#waiting.shift()
    return this.#delivered === undefined ? [] : [{ type: 'Deliver', message: this.#delivered }]
  }

  /**
   * Discards unconfirmed messages after the consumer fails or restarts. The producer's next reminder triggers their
   * resend.
   */
  interrupted(): void {
    this.#waiting = []
    this.#delivered = undefined
    this.#received = this.#confirmed
    this.#askedAfter = this.#received
  }

  /** Requests a resend of a stopping entity's unconfirmed messages, for its next incarnation. */
  ended(): InboxEffect<T>[] {
    const effects = this.isEmpty ? [] : [this.#receipt(this.#confirmed)]
    this.#waiting = []
    return effects
  }

  #receipt(resendAfterSeqNr: number | undefined, isAnswer = false): InboxEffect<T> {
    return { type: 'Receipt', confirmedSeqNr: this.#confirmed, resendAfterSeqNr, isAnswer }
  }
}

/** The buffer limit per producer, far above the default `windowMax`. */
const WAITING_MAX = 10_000
