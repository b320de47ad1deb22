import type { ActorRef, StatusReply } from '@troupe/actor'

// ---- between a producer and its controller ----

/** A message with its target entity, as stored in a durable queue. */
export interface Addressed<out A> {
  /** The target entity's id. */
  readonly entityId: string
  /** The message to deliver. */
  readonly message: A
}

/** Deliver this message to this entity, which need not be running. */
export interface Deliver<in out A> extends Addressed<A> {
  readonly type: 'Deliver'
  /**
   * Receives the message's sequence number once the entity has confirmed it, or once the durable queue, if any, has
   * stored it. Receives an error if the message is refused. Without `replyTo`, a refused message becomes a dead letter.
   */
  readonly replyTo?: ActorRef<StatusReply<number>>
}

/** Permits the producer to send one message to `sendNextTo`, now or later. Buffer space is reserved for it. */
export interface EntityRequestNext<in out A> {
  readonly type: 'RequestNext'
  readonly sendNextTo: ActorRef<Deliver<A>>
  /**
   * The entities to which another message would be sent immediately. That also holds for entities in neither
   * collection, which have had no recent messages. Both collections are live views.
   */
  readonly entitiesWithDemand: ReadonlySet<string>
  /** The number of buffered messages for each entity whose send window is full. */
  readonly bufferedForEntitiesWithoutDemand: ReadonlyMap<string, number>
}

// ---- between controllers ----

/**
 * A message from a producer controller to an entity. To receive orders reliably, an entity type accepts
 * `Deliverable<Order>`, which `ShardingConsumerController` turns into `Delivery<Order>`.
 */
export type Deliverable<A> = Dispatch<A> | Reminder

/** A message on its way to an entity. */
export interface Dispatch<in out A> {
  readonly type: 'Dispatch'
  readonly entityId: string
  readonly message: A
  readonly producerId: string
  /** Identifies one run of the producer controller. */
  readonly incarnation: string
  /** The sequence number, counted across all entities. */
  readonly seqNr: number
  /** The `seqNr` of the previous message to this entity, or 0 if all earlier ones are confirmed. */
  readonly previousSeqNr: number
  readonly producer: ActorRef<Receipt>
}

/**
 * Asks a silent entity whether it has all messages up to `seqNr`, and starts it if necessary. It carries no payload,
 * because a duplicate could reach a new incarnation after the old one has confirmed the original.
 */
export interface Reminder {
  readonly type: 'DeliveryReminder'
  readonly entityId: string
  readonly incarnation: string
  readonly seqNr: number
  readonly producer: ActorRef<Receipt>
}

/** An entity's acknowledgement to one run of a producer controller. */
export interface Receipt {
  readonly type: 'Receipt'
  readonly entityId: string
  readonly incarnation: string
  /** The entity has confirmed all its messages up to this number; 0 means none. */
  readonly confirmedSeqNr: number
  /** Requests a resend of the messages after this number, or of all if 0. Undefined if none are missing. */
  readonly resendAfterSeqNr: number | undefined
  /** Whether this replies to a `Reminder`, and so reflects everything sent before that. */
  readonly isAnswer: boolean
}
