import type { ActorRef } from '../actor-ref.ts'
import type { Send } from './producer-window.ts'

// ---- between a producer and its controller ----

/**
 * The controller wants one message. Send exactly one, now or later, to `sendNextTo` or `askNextTo`;
 * one that was not asked for becomes a dead letter (NotRequested).
 */
export interface RequestNext<in out A> {
  readonly type: 'RequestNext'
  readonly producerId: string
  /** The last number given to a message. */
  readonly currentSeqNr: number
  /** All messages up to this number are confirmed; 0: none yet. */
  readonly confirmedSeqNr: number
  readonly sendNextTo: ActorRef<A>
  /** The same with a receipt. */
  readonly askNextTo: ActorRef<MessageWithConfirmation<A>>
}

/**
 * A message whose producer wants a receipt: the number of the message, once the consumer has
 * confirmed it; with a durable queue once it is stored. None comes for a message that was lost.
 */
export interface MessageWithConfirmation<out A> {
  readonly type: 'MessageWithConfirmation'
  readonly message: A
  readonly replyTo: ActorRef<number>
}

// ---- between a consumer and its controller ----

/** One message. The next one comes after `Confirmed` was sent to `confirmTo`. */
export interface Delivery<out A> {
  readonly type: 'Delivery'
  readonly message: A
  readonly producerId: string
  /** Counted by the producer from 1; rises from one delivery to the next, not always by one. */
  readonly seqNr: number
  readonly confirmTo: ActorRef<Confirmed>
}

/** The consumer is done with the delivery of this number. For any other number it does nothing. */
export interface Confirmed {
  readonly type: 'Confirmed'
  readonly seqNr: number
}

// ---- between controllers, also of different nodes ----

/**
 * What a consumer's controller understands. `Start` and `RegisterToProducer` are for applications,
 * the rest is said by producers' controllers.
 */
export type ConsumerControllerCommand<A> =
  /**
   * Deliver to this actor. Also from a consumer that has started again: it gets again what it had not
   * confirmed. The controller stops when its consumer does.
   */
  | { readonly type: 'Start'; readonly deliverTo: ActorRef<Delivery<A>> }
  /** Ask this producer's controller for messages, until some come. */
  | { readonly type: 'RegisterToProducer'; readonly producer: ActorRef<RegisterConsumer<A>> }
  | Sequenced<A>

/** To a producer's controller: send to this consumer from now on. */
export interface RegisterConsumer<in out A> {
  readonly type: 'RegisterConsumer'
  readonly consumer: ActorRef<ConsumerControllerCommand<A>>
}

/** A message on its way. */
export interface SequencedMessage<in out A> extends Numbered<A> {
  readonly type: 'SequencedMessage'
  readonly message: A
}

/** A part of the bytes of a message that is too large to travel in one piece. */
export interface SequencedChunk<in out A> extends Numbered<A> {
  readonly type: 'SequencedChunk'
  /** 0 for the first part of the message. */
  readonly index: number
  readonly isLast: boolean
  readonly bytes: Uint8Array
}

interface Numbered<in out A> {
  readonly producerId: string
  /** Names one life of the producer's controller: numbers start again with each. */
  readonly incarnation: string
  /** Counts the consumers that this incarnation has served. */
  readonly session: number
  /** From 1. */
  readonly seqNr: number
  /** The first of its session: here a consumer that knows nothing begins. */
  readonly isFirst: boolean
  /** The producer wants to know soon that it is confirmed. */
  readonly ack: boolean
  readonly producer: ActorRef<Request | RegisterConsumer<A>>
}

/** A message on its way, whole or in parts. */
export type Sequenced<A> = SequencedMessage<A> | SequencedChunk<A>

/**
 * What a consumer's controller has, wants and lacks. It always says all of it, so that one of these
 * makes up for any number of lost ones.
 */
export interface Request {
  readonly type: 'Request'
  readonly incarnation: string
  readonly session: number
  /** All messages up to this number are confirmed by the consumer. */
  readonly confirmedSeqNr: number
  /** Messages may be sent up to this number. */
  readonly requestUpToSeqNr: number
  /** Messages from this number on have to be sent again; 0: none. */
  readonly resendFromSeqNr: number
  /** Nothing has to be kept for sending it again. */
  readonly onlyFlowControl: boolean
}

/** Who sends. */
export interface Origin<in out A> {
  readonly producerId: string
  readonly incarnation: string
  readonly producer: ActorRef<Request | RegisterConsumer<A>>
}

/** The message in which an entry travels. */
export function sequenced<A>(
  { entry: { seqNr, ack, payload }, session, isFirst }: Send<A>,
  { producerId, incarnation, producer }: Origin<A>,
): Sequenced<A> {
  const numbers = { producerId, incarnation, session, seqNr, isFirst, ack, producer }
  if (payload.type === 'Whole') {
    return { type: 'SequencedMessage', ...numbers, message: payload.message }
  }
  const { index, isLast, bytes } = payload
  return { type: 'SequencedChunk', ...numbers, index, isLast, bytes }
}
