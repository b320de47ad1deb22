/** A message's position in its producer's sequence. */
export interface Numbered {
  readonly seqNr: number
  /** The `seqNr` of the message that must precede this one, or 0. */
  readonly previousSeqNr: number
}

export type InboxEffect<T> =
  /** Pass the message to the consumer, and call `onConfirmed` when it confirms. */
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
 * Invariants: `#confirmedSeqNr` <= `#receivedSeqNr`, and each message up to the latter is confirmed, delivered or in
 * `#buffered`.
 */
export class Inbox<T extends Numbered> {
  #buffered: T[] = []
  #inDelivery: T | undefined
  #receivedSeqNr = 0
  #confirmedSeqNr = 0
  /** The `seqNr` after which a resend was last requested, so that each gap causes only one request. */
  #resendRequestedAfter: number | undefined

  /** Whether all received messages are confirmed. */
  get isEmpty(): boolean {
    return this.#inDelivery === undefined && this.#buffered.length === 0
  }

  /** Whether a message is waiting, and the consumer is ready for it. */
  get hasNext(): boolean {
    return this.#inDelivery === undefined && this.#buffered.length > 0
  }

  onMessage(message: T): InboxEffect<T>[] {
    const { seqNr, previousSeqNr } = message
    if (seqNr <= this.#receivedSeqNr) return []
    if (previousSeqNr <= this.#receivedSeqNr && this.#buffered.length < WAITING_MAX) {
      this.#receivedSeqNr = seqNr
      this.#buffered.push(message)
      return this.deliverNext()
    }
    if (this.#resendRequestedAfter === this.#receivedSeqNr) return []
    this.#resendRequestedAfter = this.#receivedSeqNr
    return [this.#ackEffect(this.#receivedSeqNr)]
  }

  /** Replies to the producer's check whether all messages up to `seqNr` have arrived. */
  onReminder(seqNr: number): InboxEffect<T>[] {
    return [this.#ackEffect(seqNr > this.#receivedSeqNr ? this.#receivedSeqNr : undefined, true)]
  }

  /** Records the consumer's confirmation. Call `deliverNext` in a later turn for the following message. */
  onConfirmed(seqNr: number): InboxEffect<T>[] {
    if (this.#inDelivery?.seqNr !== seqNr) return []
    this.#inDelivery = undefined
    this.#confirmedSeqNr = seqNr
    return [this.#ackEffect(undefined)]
  }

  deliverNext(): InboxEffect<T>[] {
    if (this.#inDelivery !== undefined) return []
    this.#inDelivery = this.#buffered.shift()
    return this.#inDelivery === undefined ? [] : [{ type: 'Deliver', message: this.#inDelivery }]
  }

  /**
   * Discards unconfirmed messages after the consumer fails or restarts. The producer's next reminder triggers their
   * resend.
   */
  discardUnconfirmed(): void {
    this.#buffered = []
    this.#inDelivery = undefined
    this.#receivedSeqNr = this.#confirmedSeqNr
    this.#resendRequestedAfter = this.#receivedSeqNr
  }

  /** Requests a resend of a stopping entity's unconfirmed messages, for its next incarnation. */
  onEntityStopped(): InboxEffect<T>[] {
    const effects = this.isEmpty ? [] : [this.#ackEffect(this.#confirmedSeqNr)]
    this.#buffered = []
    return effects
  }

  #ackEffect(resendAfterSeqNr: number | undefined, isAnswer = false): InboxEffect<T> {
    return { type: 'Receipt', confirmedSeqNr: this.#confirmedSeqNr, resendAfterSeqNr, isAnswer }
  }
}

/** The buffer limit per producer, far above the default `windowMax`. */
const WAITING_MAX = 10_000
