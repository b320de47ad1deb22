import { Backoff } from './backoff.ts'
import type { Request, Sequenced } from './messages.ts'
import type { ConsumerControllerSettings } from './settings.ts'

export type ConsumerEffect<A> =
  /** Deliver the message made of `parts`, and call `confirmed` when the consumer confirms it. */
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
 * Invariants: `#confirmed` <= `#received`, and every message between them is delivered, waiting or being reassembled.
 * Each message yields exactly one `Deliver` or `Drop`, except for redelivery to a restarted consumer.
 */
export class ConsumerWindow<A> {
  readonly #settings: ConsumerControllerSettings
  readonly #backoff: Backoff
  /** The last session of each former producer incarnation, oldest first. */
  readonly #left = new Map<string, number>()
  #followed: Sequenced<A> | undefined
  #session = 0
  #received = 0
  #confirmed = 0
  #requested = 0
  /** The last `confirmedSeqNr` sent to the producer. */
  #saidConfirmed = 0
  /** The chunks of the message being reassembled. */
  #parts: Sequenced<A>[] = []
  /** Whether the current message's remaining chunks are discarded. */
  #isSkipping = false
  /** Complete messages that wait for the consumer. */
  #waiting: Complete<A>[] = []
  #delivered: Complete<A> | undefined
  #isStarted = false
  /** The highest sequence number seen. It exceeds `#received` after a gap. */
  #seen = 0
  /** The sequence number up to which a resend was requested, so that each gap causes only one request. */
  #askedUpTo = 0
  #progressAt = 0
  #registeredAt = -Infinity

  constructor(settings: ConsumerControllerSettings) {
    this.#settings = settings
    this.#backoff = new Backoff(settings.resendIntervalMinMs, settings.resendIntervalMaxMs)
  }

  /** The number of complete, unconfirmed messages. */
  get size(): number {
    return this.#waiting.length + (this.#delivered === undefined ? 0 : 1)
  }

  /** Starts delivering. A restarted consumer receives its unconfirmed message again. */
  started(): ConsumerEffect<A>[] {
    this.#isStarted = true
    const again = this.#delivered
    return again === undefined ? this.#deliverNext([]) : [{ type: 'Deliver', parts: again.parts }]
  }

  /** Handles an incoming message. `isInvited` means that the consumer is registering with its producer. */
  received(message: Sequenced<A>, now: number, isInvited: boolean): ConsumerEffect<A>[] {
    const effects: ConsumerEffect<A>[] = []
    if (this.#followed?.incarnation !== message.incarnation) {
      if (!this.#mayFollow(message, isInvited)) return effects
      if (!message.isFirst) return this.#register(message, now)
      this.#follow(message, now, effects)
    } else if (message.session > this.#session) {
      this.#session = message.session
      // A previous consumer has confirmed everything before a session's first message.
      if (message.isFirst && message.seqNr > this.#received + 1) this.#jumpTo(message.seqNr - 1)
    }
    this.#take(message, now, effects)
    return this.#deliverNext(effects)
  }

  /** Handles the consumer's confirmation of `seqNr`. */
  confirmed(seqNr: number, now: number): ConsumerEffect<A>[] {
    const delivered = this.#delivered
    if (delivered === undefined || delivered.last.seqNr !== seqNr) return []
    this.#delivered = undefined
    const effects: ConsumerEffect<A>[] = []
    this.#progress(now, effects)
    this.#done(delivered, effects)
    return this.#deliverNext(effects)
  }

  /** Handles the `TickIn` timer. */
  tick(now: number): ConsumerEffect<A>[] {
    if (this.#followed === undefined) return []
    const waitMs = this.#progressAt + this.#backoff.currentMs - now
    if (waitMs > 0) return [{ type: 'TickIn', delayMs: waitMs }]
    // A busy consumer with no gaps expects no new messages, so needs no resend.
    const isBusy = this.size > 0 && this.#seen <= this.#received
    const effects: ConsumerEffect<A>[] = []
    if (isBusy) {
      this.#backoff.reset()
      if (this.#confirmed > this.#saidConfirmed) this.#request(0, effects)
    } else {
      this.#request(this.#received + 1, effects)
      this.#backoff.grow()
    }
    this.#progressAt = now
    effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
    return effects
  }

  /** Handles the termination of the producer's controller. Complete buffered messages are still delivered. */
  producerLost(): ConsumerEffect<A>[] {
    const effects = this.#dropParts('PartLost', [])
    this.#leave()
    return effects
  }

  // ---- choosing the producer ----

  #mayFollow(message: Sequenced<A>, isInvited: boolean): boolean {
    const left = this.#left.get(message.incarnation)
    if (left !== undefined) return isInvited && message.session > left
    return (
      isInvited || this.#followed === undefined || this.#followed.producerId === message.producerId
    )
  }

  /** Requests a new session from a producer that is still sending its previous consumer's stream. */
  #register(message: Sequenced<A>, now: number): ConsumerEffect<A>[] {
    if (now - this.#registeredAt < this.#settings.resendIntervalMinMs) return []
    this.#registeredAt = now
    return [{ type: 'Register', message }]
  }

  #follow(message: Sequenced<A>, now: number, effects: ConsumerEffect<A>[]): void {
    // A restarted producer resends its predecessor's messages from a durable queue, or gives them to another worker.
    // Delivering the buffered copies would duplicate them.
    this.#waiting = this.#waiting.filter(({ parts, last }) => {
      if (last.producerId !== message.producerId) return true
      if (parts.length > 0) effects.push({ type: 'Drop', parts, reason: 'ProducerChanged' })
      return false
    })
    this.#dropParts('ProducerChanged', effects)
    this.#leave()
    this.#followed = message
    this.#session = message.session
    this.#jumpTo(message.seqNr - 1)
    this.#progressAt = now
    this.#backoff.reset()
    effects.push({ type: 'Follow', message })
    effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
  }

  #leave(): void {
    if (this.#followed !== undefined) {
      this.#left.set(this.#followed.incarnation, this.#session)
      const [oldest] = this.#left.keys()
      if (oldest !== undefined && this.#left.size > LEFT_MAX) this.#left.delete(oldest)
    }
    this.#followed = undefined
    this.#isSkipping = false
  }

  #jumpTo(seqNr: number): void {
    this.#received = seqNr
    this.#confirmed = seqNr
    this.#requested = seqNr
    this.#saidConfirmed = seqNr
    this.#seen = seqNr
    this.#askedUpTo = seqNr
  }

  // ---- receiving ----

  #take(message: Sequenced<A>, now: number, effects: ConsumerEffect<A>[]): void {
    const { seqNr, isFirst } = message
    this.#seen = Math.max(this.#seen, seqNr)
    const isExpected =
      seqNr === this.#received + 1 || (this.#settings.onlyFlowControl && seqNr > this.#received)
    if (isExpected && this.#waiting.length + this.#parts.length <= this.#settings.bufferMax) {
      this.#received = seqNr
      this.#progress(now, effects)
      this.#assemble(message, effects)
      if (!isFirst) this.#askForMore(effects)
    } else if (seqNr > Math.max(this.#received, this.#askedUpTo)) {
      this.#request(this.#received + 1, effects)
      this.#askedUpTo = this.#requested
    }
    // The producer repeats a session's first message until acknowledged, so acknowledge duplicates too.
    if (isFirst) this.#request(0, effects)
  }

  /** Records progress, and resets the resend interval to its minimum. */
  #progress(now: number, effects: ConsumerEffect<A>[]): void {
    this.#progressAt = now
    if (!this.#backoff.isLong) return
    this.#backoff.reset()
    if (this.#followed !== undefined) {
      effects.push({ type: 'TickIn', delayMs: this.#backoff.currentMs })
    }
  }

  #assemble(message: Sequenced<A>, effects: ConsumerEffect<A>[]): void {
    const isWhole = message.type === 'SequencedMessage'
    const index = isWhole ? 0 : message.index
    if (index === 0) {
      // Leftover chunks mean that the previous message's end was lost, which requires `onlyFlowControl`.
      this.#dropParts('PartLost', effects)
      this.#isSkipping = false
    } else if (index !== this.#parts.length && !this.#isSkipping) {
      this.#parts.push(message)
      this.#skip('PartLost', effects)
    }
    if (!this.#isSkipping) {
      this.#parts.push(message)
      if (this.#parts.length > this.#settings.bufferMax) this.#skip('MessageTooLarge', effects)
    }
    if (!isWhole && !message.isLast) return
    this.#waiting.push({ parts: this.#parts, last: message })
    this.#parts = []
    this.#isSkipping = false
  }

  /** Drops the current message, including its future chunks. */
  #skip(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): void {
    this.#dropParts(reason, effects)
    this.#isSkipping = true
  }

  #dropParts(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): ConsumerEffect<A>[] {
    if (this.#parts.length > 0) effects.push({ type: 'Drop', parts: this.#parts, reason })
    this.#parts = []
    return effects
  }

  // ---- delivering and requesting ----

  #deliverNext(effects: ConsumerEffect<A>[]): ConsumerEffect<A>[] {
    while (this.#isStarted && this.#delivered === undefined) {
      const next = this.#waiting.shift()
      if (next === undefined) break
      if (next.parts.length > 0) {
        this.#delivered = next
        effects.push({ type: 'Deliver', parts: next.parts })
      } else this.#done(next, effects)
    }
    return effects
  }

  #done({ last }: Complete<A>, effects: ConsumerEffect<A>[]): void {
    // A former producer's messages need no confirmation.
    const isOurs = last.incarnation === this.#followed?.incarnation
    if (isOurs) this.#confirmed = Math.max(this.#confirmed, last.seqNr)
    if (!this.#askForMore(effects) && isOurs && last.ack) this.#request(0, effects)
  }

  /** Requests more messages once half of the window is used. */
  #askForMore(effects: ConsumerEffect<A>[]): boolean {
    const { flowControlWindow } = this.#settings
    if (this.#requested - this.#base > flowControlWindow / 2) return false
    this.#request(0, effects)
    return true
  }

  /**
   * The sequence number at which the window starts. If only an incomplete message is buffered, its chunks are excluded,
   * so that a message larger than the window can complete.
   */
  get #base(): number {
    return this.size === 0 ? this.#received : this.#confirmed
  }

  #request(resendFromSeqNr: number, effects: ConsumerEffect<A>[]): void {
    if (this.#followed === undefined) return
    const { flowControlWindow, onlyFlowControl } = this.#settings
    this.#requested = Math.max(this.#requested, this.#base + flowControlWindow)
    this.#saidConfirmed = this.#confirmed
    effects.push({
      type: 'Request',
      incarnation: this.#followed.incarnation,
      session: this.#session,
      confirmedSeqNr: this.#confirmed,
      requestUpToSeqNr: this.#requested,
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
const LEFT_MAX = 16
