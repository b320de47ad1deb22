import { Backoff } from './backoff.ts'
import type { Request, Sequenced } from './messages.ts'
import type { ConsumerControllerSettings } from './settings.ts'

export type ConsumerEffect<A> =
  /** Hand this message, in one or many parts, to the consumer; `confirmed` says when it is done. */
  | { readonly type: 'Deliver'; readonly parts: readonly Sequenced<A>[] }
  /** From now on `producer` of this message is whom requests go to. */
  | { readonly type: 'Follow'; readonly message: Sequenced<A> }
  /** To the producer that is followed. */
  | Request
  /** Ask the producer of this message to begin a session. */
  | { readonly type: 'Register'; readonly message: Sequenced<A> }
  /** A message that reaches nobody: what is here of it. */
  | {
      readonly type: 'Drop'
      readonly parts: readonly Sequenced<A>[]
      readonly reason: ConsumerDrop
    }
  /** Call `tick` after this time, instead of whenever was said before. */
  | { readonly type: 'TickIn'; readonly delayMs: number }

export type ConsumerDrop = 'MessageTooLarge' | 'PartLost' | 'ProducerChanged'

/**
 * The consumer's side of one stream of messages: takes them in order, once, hands over one at a time,
 * and tells the producer what it has, wants and lacks.
 *
 * It follows one incarnation of one producer. Another one takes its place with a first message: if it
 * is a successor (the same producer's id), if it was invited, or if nobody is followed. Those that were
 * left do not come back, however late what they sent arrives; unless they are invited again, and then
 * with a new session.
 *
 * Invariants: `#confirmed` <= `#received`; everything in between is delivered, waits, or is being put
 * together; of each message exactly one becomes `Deliver` or `Drop`, except for a delivery that is repeated
 * to a consumer that has started again.
 */
export class ConsumerWindow<A> {
  readonly #settings: ConsumerControllerSettings
  readonly #backoff: Backoff
  /** Incarnations that were followed before, and up to which session; oldest first. */
  readonly #left = new Map<string, number>()
  #followed: Sequenced<A> | undefined
  #session = 0
  #received = 0
  #confirmed = 0
  #requested = 0
  /** What the producer was last told that is confirmed. */
  #saidConfirmed = 0
  /** Of one message that is not complete. */
  #parts: Sequenced<A>[] = []
  /** The rest of the message that is being received reaches nobody. */
  #isSkipping = false
  /** Complete messages that wait for the consumer. */
  #waiting: Complete<A>[] = []
  #delivered: Complete<A> | undefined
  #isStarted = false
  /** The highest number that has arrived; above `#received` when something is missing. */
  #seen = 0
  /** What is missing up to here was asked for: once is enough, however many messages lie behind a gap. */
  #askedUpTo = 0
  #progressAt = 0
  #registeredAt = -Infinity

  constructor(settings: ConsumerControllerSettings) {
    this.#settings = settings
    this.#backoff = new Backoff(settings.resendIntervalMinMs, settings.resendIntervalMaxMs)
  }

  /** Messages that are here and not confirmed. */
  get size(): number {
    return this.#waiting.length + (this.#delivered === undefined ? 0 : 1)
  }

  /** The consumer is there; if it has started again, it gets again what it had not confirmed. */
  started(): ConsumerEffect<A>[] {
    this.#isStarted = true
    const again = this.#delivered
    return again === undefined ? this.#deliverNext([]) : [{ type: 'Deliver', parts: again.parts }]
  }

  /** `isInvited`: the consumer wants messages of the producer that sent this one. */
  received(message: Sequenced<A>, now: number, isInvited: boolean): ConsumerEffect<A>[] {
    const effects: ConsumerEffect<A>[] = []
    if (this.#followed?.incarnation !== message.incarnation) {
      if (!this.#mayFollow(message, isInvited)) return effects
      if (!message.isFirst) return this.#register(message, now)
      this.#follow(message, now, effects)
    } else if (message.session > this.#session) {
      this.#session = message.session
      // Others, or we in an earlier life, have confirmed what lies before the first of a session.
      if (message.isFirst && message.seqNr > this.#received + 1) this.#jumpTo(message.seqNr - 1)
    }
    this.#take(message, now, effects)
    return this.#deliverNext(effects)
  }

  /** The consumer is done with the delivery of this number. */
  confirmed(seqNr: number, now: number): ConsumerEffect<A>[] {
    const delivered = this.#delivered
    if (delivered === undefined || delivered.last.seqNr !== seqNr) return []
    this.#delivered = undefined
    const effects: ConsumerEffect<A>[] = []
    this.#progress(now, effects)
    this.#done(delivered, effects)
    return this.#deliverNext(effects)
  }

  /** The time of `TickIn` is over. */
  tick(now: number): ConsumerEffect<A>[] {
    if (this.#followed === undefined) return []
    const waitMs = this.#progressAt + this.#backoff.currentMs - now
    if (waitMs > 0) return [{ type: 'TickIn', delayMs: waitMs }]
    // While the consumer works and nothing is missing, silence means nothing.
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

  /** The producer's controller has stopped: there is nobody to ask. What is here is still delivered. */
  producerLost(): ConsumerEffect<A>[] {
    const effects = this.#dropParts('PartLost', [])
    this.#leave()
    return effects
  }

  // ---- whom to follow ----

  #mayFollow(message: Sequenced<A>, isInvited: boolean): boolean {
    const left = this.#left.get(message.incarnation)
    if (left !== undefined) return isInvited && message.session > left
    return (
      isInvited || this.#followed === undefined || this.#followed.producerId === message.producerId
    )
  }

  /** A message out of the middle, from somebody who takes us for our own predecessor. */
  #register(message: Sequenced<A>, now: number): ConsumerEffect<A>[] {
    if (now - this.#registeredAt < this.#settings.resendIntervalMinMs) return []
    this.#registeredAt = now
    return [{ type: 'Register', message }]
  }

  #follow(message: Sequenced<A>, now: number, effects: ConsumerEffect<A>[]): void {
    // A successor knows what became of the messages of its predecessor: sent again from a durable
    // queue, or given to another worker. To deliver them from here would double them.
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

  // ---- what arrives ----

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
    // Whoever sends a first message wants to hear that it has come, also if it came before.
    if (isFirst) this.#request(0, effects)
  }

  /** Something went on: from now on it is a short while until the producer is asked again. */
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
      // Only without resending: the end of the message before was lost.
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

  /** What came of the current message reaches nobody, nor does what is still to come of it. */
  #skip(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): void {
    this.#dropParts(reason, effects)
    this.#isSkipping = true
  }

  #dropParts(reason: ConsumerDrop, effects: ConsumerEffect<A>[]): ConsumerEffect<A>[] {
    if (this.#parts.length > 0) effects.push({ type: 'Drop', parts: this.#parts, reason })
    this.#parts = []
    return effects
  }

  // ---- the consumer, and what the producer hears ----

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
    // Of a message whose producer was left nobody wants to know any more.
    const isOurs = last.incarnation === this.#followed?.incarnation
    if (isOurs) this.#confirmed = Math.max(this.#confirmed, last.seqNr)
    if (!this.#askForMore(effects) && isOurs && last.ack) this.#request(0, effects)
  }

  /** Asks for more when half of the window is used up. */
  #askForMore(effects: ConsumerEffect<A>[]): boolean {
    const { flowControlWindow } = this.#settings
    if (this.#requested - this.#base > flowControlWindow / 2) return false
    this.#request(0, effects)
    return true
  }

  /**
   * The window opens in front of this. While all that is here is the beginning of one large message,
   * its parts do not count, or a message larger than the window would never be complete.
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
  /** None when they were dropped; then the message is confirmed without being delivered. */
  readonly parts: readonly Sequenced<A>[]
  readonly last: Sequenced<A>
}

/** More lives of one producer than its messages can be late. */
const LEFT_MAX = 16
