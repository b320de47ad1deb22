import { Backoff } from './backoff.ts'
import type { Request, Sequenced } from './messages.ts'
import type { ConsumerControllerSettings } from './settings.ts'

export type ConsumerEffect<A> =
  /** Deliver the message made of `parts`, and call `onConfirmed` when the consumer confirms it. */
  | { readonly type: 'Deliver'; readonly parts: readonly Sequenced<A>[] }
  /** Send future requests to this message's `producer`. */
  | { readonly type: 'Follow'; readonly message: Sequenced<A> }
  /** Send this request to the current producer. */
  | Request
  /** Ask the producer of this message to begin a session. */
  | { readonly type: 'Register'; readonly message: Sequenced<A> }
  /** Report the received parts of an undeliverable message. */
  | {
      readonly type: 'Drop'
      readonly parts: readonly Sequenced<A>[]
      readonly reason: ConsumerDrop
    }
  /** Call `tick` after `delayMs`, replacing any pending tick. */
  | { readonly type: 'TickIn'; readonly delayMs: number }

export type ConsumerDrop = 'MessageTooLarge' | 'PartLost' | 'ProducerChanged'

/**
 * The consumer's side of one message stream. It accepts messages in order and once, delivers one at a time, and sends
 * the producer confirmations, demand and resend requests.
 *
 * It follows one producer incarnation. Another can take over with an `isFirst` message if it has the same producer id,
 * if the consumer invited it, or if there is no current producer. Late messages from former incarnations are ignored,
 * unless those are invited again and begin a new session.
 *
 * Invariants: `#confirmedSeqNr` <= `#receivedSeqNr`, and every message between them is delivered, waiting or being
 * reassembled. Each message yields exactly one `Deliver` or `Drop`, except for redelivery to a restarted consumer.
 */
export class ConsumerWindow<A> {
  readonly #settings: ConsumerControllerSettings
  readonly #backoff: Backoff
  /** The last session of each former producer incarnation, oldest first. */
  readonly #formerProducers = new Map<string, number>()
  #currentProducer: Sequenced<A> | undefined
  #session = 0
  #receivedSeqNr = 0
  #confirmedSeqNr = 0
  #requestedSeqNr = 0
  /** The last `confirmedSeqNr` sent to the producer. */
  #ackedSeqNr = 0
  /** The chunks of the message being reassembled. */
  #chunks: Sequenced<A>[] = []
  /** Whether the current message's remaining chunks are discarded. */
  #isSkippingChunks = false
  /** Complete messages that wait for the consumer. */
  #undelivered: Complete<A>[] = []
  #awaitingConfirmation: Complete<A> | undefined
  #isStarted = false
  /** The highest sequence number seen. It exceeds `#receivedSeqNr` after a gap. */
  #highestSeenSeqNr = 0
  /** The sequence number up to which a resend was requested, so that each gap causes only one request. */
  #resendRequestedUpTo = 0
  #lastProgressAt = 0
  #registeredAt = -Infinity

  constructor(settings: ConsumerControllerSettings) {
    this.#settings = settings
    this.#backoff = new Backoff(settings.resendIntervalMinMs, settings.resendIntervalMaxMs)
  }

  /** The number of complete, unconfirmed messages. */
  get size(): number {
    return this.#undelivered.length + (this.#awaitingConfirmation === undefined ? 0 : 1)
  }

  /** Starts delivering. A restarted consumer receives its unconfirmed message again. */
  onConsumerStarted(): ConsumerEffect<A>[] {
    this.#isStarted = true
    const again = this.#awaitingConfirmation
    return again === undefined ? this.#deliverNext([]) : [{ type: 'Deliver', parts: again.parts }]
  }

  /** Handles an incoming message. `isInvited` means that the consumer is registering with its producer. */
  onMessage(message: Sequenced<A>, now: number, isInvited: boolean): ConsumerEffect<A>[] {
    const effects: ConsumerEffect<A>[] = []
    if (this.#currentProducer?.incarnation !== message.incarnation) {
      if (!this.#maySwitchProducer(message, isInvited)) return effects
      if (!message.isFirst) return this.#register(message, now)
      this.#switchProducer(message, now, effects)
    } else if (message.session > this.#session) {
      this.#session = message.session
      // A previous consumer has confirmed everything before a session's first message.
      if (message.isFirst && message.seqNr > this.#receivedSeqNr + 1)
        this.#resetSeqNrs(message.seqNr - 1)
    }
    this.#acceptIfExpected(message, now, effects)
    return this.#deliverNext(effects)
  }

  /** Handles the consumer's confirmation of `seqNr`. */
  onConfirmed(seqNr: number, now: number): ConsumerEffect<A>[] {
    const delivered = this.#awaitingConfirmation
    if (delivered === undefined || delivered.last.seqNr !== seqNr) return []
    this.#awaitingConfirmation = undefined
    const effects: ConsumerEffect<A>[] = []
    this.#recordProgress(now, effects)
    this.#markConfirmed(delivered, effects)
    return this.#deliverNext(effects)
  }

  /** Handles the `TickIn` timer. */
  tick(now: number): ConsumerEffect<A>[] {
    if (this.#currentProducer === undefined) return []
    const waitMs = this.#lastProgressAt + this.#backoff.currentMs - now
    if (waitMs > 0) return [{ type: 'TickIn', delayMs: waitMs }]
    // A busy consumer with no gaps expects no new messages, so needs no resend.
    const isBusy = this.size > 0 && this.#highestSeenSeqNr <= this.#receivedSeqNr
    const effects: ConsumerEffect<A>[] = []
    if (isBusy) {
      this.#backoff.reset()
      if (this.#confirmedSeqNr > this.#ackedSeqNr) this.#sendRequest(0, effects)
    } else {
      this.#sendRequest(this.#receivedSeqNr + 1, effects)
      this.#backoff.grow()
    }
    this.#lastProgressAt = now
    effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
    return effects
  }

  /** Handles the termination of the producer's controller. Complete buffered messages are still delivered. */
  onProducerLost(): ConsumerEffect<A>[] {
    const effects = this.#dropChunks('PartLost', [])
    this.#retireProducer()
    return effects
  }

  // ---- choosing the producer ----

  #maySwitchProducer(message: Sequenced<A>, isInvited: boolean): boolean {
    const left = this.#formerProducers.get(message.incarnation)
    if (left !== undefined) return isInvited && message.session > left
    return (
      isInvited ||
      this.#currentProducer === undefined ||
      this.#currentProducer.producerId === message.producerId
    )
  }

  /** Requests a new session from a producer that is still sending its previous consumer's stream. */
  #register(message: Sequenced<A>, now: number): ConsumerEffect<A>[] {
    if (now - this.#registeredAt < this.#settings.resendIntervalMinMs) return []
    this.#registeredAt = now
    return [{ type: 'Register', message }]
  }

  #switchProducer(message: Sequenced<A>, now: number, effects: ConsumerEffect<A>[]): void {
    // A restarted producer resends its predecessor's messages from a durable queue, or gives them to another worker.
    // Delivering the buffered copies would duplicate them.
    this.#undelivered = this.#undelivered.filter(({ parts, last }) => {
      if (last.producerId !== message.producerId) return true
      if (parts.length > 0) effects.push({ type: 'Drop', parts, reason: 'ProducerChanged' })
      return false
    })
    this.#dropChunks('ProducerChanged', effects)
    this.#retireProducer()
    this.#currentProducer = message
    this.#session = message.session
    this.#resetSeqNrs(message.seqNr - 1)
    this.#lastProgressAt = now
    this.#backoff.reset()
    effects.push({ type: 'Follow', message })
    effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
  }

  #retireProducer(): void {
    if (this.#currentProducer !== undefined) {
      this.#formerProducers.set(this.#currentProducer.incarnation, this.#session)
      const [oldest] = this.#formerProducers.keys()
      if (oldest !== undefined && this.#formerProducers.size > FORMER_PRODUCERS_MAX)
        this.#formerProducers.delete(oldest)
    }
    this.#currentProducer = undefined
    this.#isSkippingChunks = false
  }

  #resetSeqNrs(seqNr: number): void {
    this.#receivedSeqNr = seqNr
    this.#confirmedSeqNr = seqNr
    this.#requestedSeqNr = seqNr
    this.#ackedSeqNr = seqNr
    this.#highestSeenSeqNr = seqNr
    this.#resendRequestedUpTo = seqNr
  }

  // ---- receiving ----

  #acceptIfExpected(message: Sequenced<A>, now: number, effects: ConsumerEffect<A>[]): void {
    const { seqNr, isFirst } = message
    this.#highestSeenSeqNr = Math.max(this.#highestSeenSeqNr, seqNr)
    const isExpected =
      seqNr === this.#receivedSeqNr + 1 ||
      (this.#settings.onlyFlowControl && seqNr > this.#receivedSeqNr)
    if (isExpected && this.#undelivered.length + this.#chunks.length <= this.#settings.bufferMax) {
      this.#receivedSeqNr = seqNr
      this.#recordProgress(now, effects)
      this.#assembleChunks(message, effects)
      if (!isFirst) this.#requestMoreIfDue(effects)
    } else if (seqNr > Math.max(this.#receivedSeqNr, this.#resendRequestedUpTo)) {
      this.#sendRequest(this.#receivedSeqNr + 1, effects)
      this.#resendRequestedUpTo = this.#requestedSeqNr
    }
    // The producer repeats a session's first message until acknowledged, so acknowledge duplicates too.
    if (isFirst) this.#sendRequest(0, effects)
  }

  /** Records progress, and resets the resend interval to its minimum. */
  #recordProgress(now: number, effects: ConsumerEffect<A>[]): void {
    this.#lastProgressAt = now
    if (!this.#backoff.hasGrown) return
    this.#backoff.reset()
    if (this.#currentProducer !== undefined) {
      effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
    }
  }

  #assembleChunks(message: Sequenced<A>, effects: ConsumerEffect<A>[]): void {
    const isWhole = message.type === 'SequencedMessage'
    const index = isWhole ? 0 : message.index
    if (index === 0) {
      // Leftover chunks mean that the previous message's end was lost, which requires `onlyFlowControl`.
      this.#dropChunks('PartLost', effects)
      this.#isSkippingChunks = false
    } else if (index !== this.#chunks.length && !this.#isSkippingChunks) {
      this.#chunks.push(message)
      this.#skipMessage('PartLost', effects)
    }
    if (!this.#isSkippingChunks) {
      this.#chunks.push(message)
      if (this.#chunks.length > this.#settings.bufferMax)
        this.#skipMessage('MessageTooLarge', effects)
    }
    if (!isWhole && !message.isLast) return
    this.#undelivered.push({ parts: this.#chunks, last: message })
    this.#chunks = []
    this.#isSkippingChunks = false
  }

  /** Drops the current message, including its future chunks. */
  #skipMessage(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): void {
    this.#dropChunks(reason, effects)
    this.#isSkippingChunks = true
  }

  #dropChunks(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): ConsumerEffect<A>[] {
    if (this.#chunks.length > 0) effects.push({ type: 'Drop', parts: this.#chunks, reason })
    this.#chunks = []
    return effects
  }

  // ---- delivering and requesting ----

  #deliverNext(effects: ConsumerEffect<A>[]): ConsumerEffect<A>[] {
    while (this.#isStarted && this.#awaitingConfirmation === undefined) {
      const next = this.#undelivered.shift()
      if (next === undefined) break
      if (next.parts.length > 0) {
        this.#awaitingConfirmation = next
        effects.push({ type: 'Deliver', parts: next.parts })
      } else this.#markConfirmed(next, effects)
    }
    return effects
  }

  #markConfirmed({ last }: Complete<A>, effects: ConsumerEffect<A>[]): void {
    // A former producer's messages need no confirmation.
    const isOurs = last.incarnation === this.#currentProducer?.incarnation
    if (isOurs) this.#confirmedSeqNr = Math.max(this.#confirmedSeqNr, last.seqNr)
    if (!this.#requestMoreIfDue(effects) && isOurs && last.ack) this.#sendRequest(0, effects)
  }

  /** Requests more messages once half of the window is used. */
  #requestMoreIfDue(effects: ConsumerEffect<A>[]): boolean {
    const { flowControlWindow } = this.#settings
    if (this.#requestedSeqNr - this.#windowStart > flowControlWindow / 2) return false
    this.#sendRequest(0, effects)
    return true
  }

  /**
   * The sequence number at which the window starts. If only an incomplete message is buffered, its chunks are excluded,
   * so that a message larger than the window can complete.
   */
  get #windowStart(): number {
    return this.size === 0 ? this.#receivedSeqNr : this.#confirmedSeqNr
  }

  #sendRequest(resendFromSeqNr: number, effects: ConsumerEffect<A>[]): void {
    if (this.#currentProducer === undefined) return
    const { flowControlWindow, onlyFlowControl } = this.#settings
    this.#requestedSeqNr = Math.max(this.#requestedSeqNr, this.#windowStart + flowControlWindow)
    this.#ackedSeqNr = this.#confirmedSeqNr
    effects.push({
      type: 'Request',
      incarnation: this.#currentProducer.incarnation,
      session: this.#session,
      confirmedSeqNr: this.#confirmedSeqNr,
      requestUpToSeqNr: this.#requestedSeqNr,
      resendFromSeqNr,
      onlyFlowControl,
    })
  }
}

interface Complete<A> {
  /** Empty if the message was dropped. It is then confirmed without being delivered. */
  readonly parts: readonly Sequenced<A>[]
  readonly last: Sequenced<A>
}

/** How many former producer incarnations are remembered: more than a delayed message can outlast. */
const FORMER_PRODUCERS_MAX = 16
