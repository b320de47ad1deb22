import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import { reasonOf } from '../errors.ts'
import { failAsk } from '../refs/undelivered.ts'
import { captureCarried, withCarried } from '../system/tap.ts'
import type { DurableProducerQueue } from './durable-producer-queue.ts'
import { type Chunking, payloadsOf } from './message-codec.ts'
import type { MessageWithConfirmation, RequestNext } from './messages.ts'
import type { Payload } from './producer-window.ts'
import { ValueAudit } from '../telemetry/value-audit.ts'

/** A message of the producer, as a message of its controller. */
export interface Accept<A> {
  readonly type: 'Accept'
  readonly message: A
  readonly replyTo: ActorRef<number> | undefined
}

export interface ProducerPortOptions<A> {
  readonly producerId: string
  readonly chunking: Chunking<A> | undefined
  readonly durableQueue: DurableProducerQueue<A> | undefined
  /** Most parts of one message. */
  readonly partsMax: number
}

/** What a controller knows of the numbers that it gives to messages. */
export interface Numbers {
  /** True when the producer was asked for a message and has not sent it yet. */
  readonly isAsked: boolean
  readonly currentSeqNr: number
  readonly confirmedSeqNr: number
}

/** A controller's side towards its producer: asks for messages, takes them, gives receipts. */
export class ProducerPort<A> {
  readonly #context: ActorContext<Accept<A>>
  readonly #options: ProducerPortOptions<A>
  readonly #sendNextTo: ActorRef<A>
  readonly #askNextTo: ActorRef<MessageWithConfirmation<A>>
  /** Who waits for which number, lowest first. */
  readonly #receipts = new Map<number, ActorRef<number>>()
  /** The trace in which each buffered message was accepted. */
  readonly #traces = new WeakMap<Payload<A>, unknown>()
  #producer: ActorRef<RequestNext<A>> | undefined

  constructor(context: ActorContext<Accept<A>>, options: ProducerPortOptions<A>) {
    this.#context = context
    this.#options = options
    this.#sendNextTo = context.messageAdapter<A>((message) => ({
      type: 'Accept',
      message,
      replyTo: undefined,
    }))
    this.#askNextTo = context.messageAdapter<MessageWithConfirmation<A>>(
      ({ message, replyTo }) => ({ type: 'Accept', message, replyTo }),
    )
  }

  get hasProducer(): boolean {
    return this.#producer !== undefined
  }

  isProducer(ref: ActorRef<never>): boolean {
    return this.#producer?.equals(ref) === true
  }

  /** From now on this producer is asked; its end is watched. */
  start(producer: ActorRef<RequestNext<A>>): void {
    if (!this.isProducer(producer)) {
      if (this.#producer !== undefined) this.#context.unwatch(this.#producer)
      this.#context.watch(producer)
    }
    this.#producer = producer
  }

  requestNext({ currentSeqNr, confirmedSeqNr }: Numbers): void {
    this.#producer?.tell({
      type: 'RequestNext',
      producerId: this.#options.producerId,
      currentSeqNr,
      confirmedSeqNr,
      sendNextTo: this.#sendNextTo,
      askNextTo: this.#askNextTo,
    })
  }

  /** The producer's message as it travels; undefined when it was dropped: not asked for, or unfit to travel. */
  accept(
    message: A,
    replyTo: Accept<A>['replyTo'],
    numbers: Numbers | undefined,
  ): readonly Payload<A>[] | undefined {
    if (numbers?.isAsked !== true) {
      this.drop(message, 'NotRequested')
      return undefined
    }
    const payloads = this.#payloadsOf(message, replyTo)
    // The producer has used up its turn for nothing: it gets another one.
    if (payloads === undefined) this.requestNext(numbers)
    const carried = captureCarried(this.#context.system, this.#context.self, message)
    if (carried !== undefined)
      for (const payload of payloads ?? []) this.#traces.set(payload, carried)
    return payloads
  }

  /** Sends `message` in the trace of `payload`, not in that of the message that opened the window. */
  send<M>(payload: Payload<A>, to: ActorRef<M> | undefined, message: NoInfer<M>): void {
    withCarried(this.#context.system, this.#traces.get(payload), () => to?.tell(message))
  }

  #payloadsOf(message: A, replyTo: Accept<A>['replyTo']): readonly Payload<A>[] | undefined {
    const { chunking, partsMax, durableQueue } = this.#options
    let payloads: readonly Payload<A>[]
    try {
      payloads = ValueAudit.get(this.#context.system).json('queue', () => {
        const parts = payloadsOf(message, chunking)
        if (parts.length === 1) durableQueue?.check?.(message)
        return parts
      })
    } catch (error) {
      failAsk(replyTo, {
        code: 'NOT_ENCODABLE',
        message: `the message was not sent: ${reasonOf(error)}`,
      })
      this.#context.log.error(
        { err: error },
        'message could not be encoded and was dropped. Fix the message or the codec',
      )
      this.drop(message, 'NotEncodable')
      return undefined
    }
    if (payloads.length <= partsMax) return payloads
    failAsk(replyTo, {
      code: 'NOT_ENCODABLE',
      message: `the message needs ${payloads.length} chunks, more than bufferMax (${partsMax}), and was not sent; raise bufferMax or chunking.bytesMax`,
    })
    this.drop(message, 'MessageTooLarge')
    return undefined
  }

  /** Somebody waits to hear of this number. */
  promise(seqNr: number, replyTo: ActorRef<number>): void {
    this.#receipts.set(seqNr, replyTo)
  }

  receipt(seqNr: number): void {
    this.#receipts.get(seqNr)?.tell(seqNr)
    this.#receipts.delete(seqNr)
  }

  /** Receipts for all up to this number; with `isEach` false for this one only, and none for the others. */
  receiptsUpTo(toSeqNr: number, isEach: boolean): void {
    for (const seqNr of this.#receipts.keys()) {
      if (seqNr > toSeqNr) break
      if (isEach || seqNr === toSeqNr) this.receipt(seqNr)
      else this.forget(seqNr)
    }
  }

  /** It is not known what became of this number: whoever waits hears nothing. */
  forget(seqNr: number): void {
    this.#receipts.delete(seqNr)
  }

  /** Reports what is lost with a controller that stops. */
  dropUnconfirmed(payloads: readonly Payload<A>[]): void {
    for (const payload of payloads) {
      if (payload.type === 'Whole') this.drop(payload.message, 'Unconfirmed')
      else if (payload.isLast) this.drop(payload.bytes, 'Unconfirmed')
    }
  }

  drop(message: unknown, reason: string): void {
    const { self, system } = this.#context
    system.deadLetters.drop(message, self, reason)
  }
}
