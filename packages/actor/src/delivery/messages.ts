import type { ActorRef } from '../refs/actor-ref.ts'
import type { Send } from './producer-window.ts'

// ---- between a producer and its controller ----

/**
 * The controller wants one message. Send exactly one, now or later, to `sendNextTo` or `askNextTo`;
 * one that was not asked for becomes a dead letter (NotRequested).
 */
export interface RequestNext<in out A> {
  readonly type: 'RequestNext'
  readonly producerId: string
  /** The last sequence number assigned. */
  readonly currentSeqNr: number
  /** All messages up to this number are confirmed; 0: none yet. */
  readonly confirmedSeqNr: number
  readonly sendNextTo: ActorRef<A>
  /** Like `sendNextTo`, but replies with a confirmation. */
  readonly askNextTo: ActorRef<MessageWithConfirmation<A>>
}

/**
 * A message whose sequence number is sent to `replyTo` once the consumer confirms it or, with a durable queue, once it
 * is stored. A lost message gets no reply.
 */
export interface MessageWithConfirmation<out A> {
  readonly type: 'MessageWithConfirmation'
  readonly message: A
  readonly replyTo: ActorRef<number>
}

// ---- between a consumer and its controller ----

/** A message for the consumer. The next follows once it sends `Confirmed` to `confirmTo`. */
export interface Delivery<out A> {
  readonly type: 'Delivery'
  readonly message: A
  readonly producerId: string
  /** The producer's sequence number, from 1. It increases with each delivery, possibly with gaps. */
  readonly seqNr: number
  readonly confirmTo: ActorRef<Confirmed>
}

/** Confirms that the consumer has processed the current delivery. Any other `seqNr` is ignored. */
export interface Confirmed {
  readonly type: 'Confirmed'
  readonly seqNr: number
}

// ---- between controllers, possibly on different nodes ----

/**
 * The messages of a consumer controller. Applications send `Start` and `RegisterToProducer`; producer controllers send
 * the rest.
 */
export type ConsumerControllerCommand<A> =
  /**
   * Starts delivery to `deliverTo`. A restarted consumer sends this again, and receives its unconfirmed message again.
   * The controller stops when its consumer does.
   */
  | { readonly type: 'Start'; readonly deliverTo: ActorRef<Delivery<A>> }
  /** Registers with a producer controller, retrying until its messages arrive. */
  | { readonly type: 'RegisterToProducer'; readonly producer: ActorRef<RegisterConsumer<A>> }
  | Sequenced<A>

/** Makes a producer controller send to `consumer` from now on. */
export interface RegisterConsumer<in out A> {
  readonly type: 'RegisterConsumer'
  readonly consumer: ActorRef<ConsumerControllerCommand<A>>
}

/** A whole message in transit between controllers. @internal */
export interface SequencedMessage<in out A> extends Numbered<A> {
  readonly type: 'SequencedMessage'
  readonly message: A
}

/** One chunk of a message that is too large to send whole. @internal */
export interface SequencedChunk<in out A> extends Numbered<A> {
  readonly type: 'SequencedChunk'
  /** 0 for the first part of the message. */
  readonly index: number
  readonly isLast: boolean
  readonly bytes: Uint8Array
}

interface Numbered<in out A> {
  readonly producerId: string
  /** Identifies one run of the producer controller. Sequence numbers are comparable only within it. */
  readonly incarnation: string
  /** Increases whenever a consumer registers or is lost. */
  readonly session: number
  /** Starts at 1. */
  readonly seqNr: number
  /** Whether this is the session's first message, at which a new consumer starts. */
  readonly isFirst: boolean
  /** Whether the producer wants this message's confirmation immediately. */
  readonly ack: boolean
  readonly producer: ActorRef<Request | RegisterConsumer<A>>
}

/** A message or chunk in transit between controllers. @internal */
export type Sequenced<A> = SequencedMessage<A> | SequencedChunk<A>

/**
 * A consumer controller's confirmations, demand and resend request. Each `Request` carries the full state, so it
 * replaces any lost ones.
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
  /** Whether the producer may discard sent messages, because none is resent. */
  readonly onlyFlowControl: boolean
}

/** Identifies the sending controller. */
export interface Origin<in out A> {
  readonly producerId: string
  readonly incarnation: string
  readonly producer: ActorRef<Request | RegisterConsumer<A>>
}

/** Builds the wire message for an entry. */
export function toSequenced<A>(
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
