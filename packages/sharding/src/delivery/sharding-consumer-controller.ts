import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  type Interceptor,
  type Next,
  type Signal,
  SUPPRESS_DEAD_LETTER,
} from '@troupe/actor'
import type { Confirmed, Delivery } from '@troupe/actor/delivery'
import { type ActorCell, captureTrace, FunctionRef, observerContextOf } from '@troupe/actor/spi'
import { EntityCell } from '../region/entity-cell.ts'
import { Inbox, type InboxEffect } from './inbox.ts'
import type { Deliverable, Dispatch, Reminder } from './messages.ts'

/** The message type of a wrapped entity: `M`, with each `Delivery` replaced by `Deliverable`. */
export type Delivered<M> = M extends Delivery<infer A> ? Deliverable<A> : M

/** Wraps entities so that they receive messages reliably. */
export const ShardingConsumerController: {
  /**
   * Wraps an entity's behavior as the receiving end of reliable delivery; see docs/runtime/delivery.md. As with
   * `ConsumerController`, `consumer` gets a `Delivery` for each message, and must confirm it to get that producer's
   * next one. Other messages pass through unchanged.
   *
   * Unconfirmed messages are redelivered after the entity fails, is passivated or moves.
   */
  create<M>(consumer: Behavior<M>): Behavior<Delivered<M>>
} = {
  create: (consumer) =>
    Behaviors.setup<unknown>((context) =>
      Behaviors.intercept(consumer as Behavior<unknown>, new DeliveryInterceptor(context)),
    ),
}

/** An entity's message to itself that triggers the next buffered delivery. If it stops first, the producer resends. */
interface NextDelivery {
  readonly type: 'NextDelivery'
  readonly incarnation: string
  readonly [SUPPRESS_DEAD_LETTER]: true
}

/** The trace in which each buffered message arrived. */
const traces = new WeakMap<Dispatch<unknown>, unknown>()

/** Converts an entity's incoming `Dispatch` messages into deliveries. */
class DeliveryInterceptor implements Interceptor<unknown> {
  readonly #cell: ActorCell
  readonly #self: ActorRef<NextDelivery>
  /** The producers, oldest first. Keyed by incarnation, because sequence numbers can restart with each. */
  readonly #senders = new Map<string, Sender>()

  constructor(context: ActorContext<unknown>) {
    this.#cell = context as ActorCell
    this.#self = context.self
  }

  aroundStart(_context: unknown, start: () => Behavior<unknown>): Behavior<unknown> {
    // A restarted behavior has lost its unconfirmed delivery, so it must be resent.
    for (const { inbox } of this.#senders.values()) inbox.discardUnconfirmed()
    return start()
  }

  aroundReceive(
    message: unknown,
    _context: unknown,
    receive: (message: unknown) => Next<unknown>,
  ): Next<unknown> {
    if (hasType<Dispatch<unknown>>(message, 'Dispatch')) {
      const sender = this.#senderStateOf(message)
      const carried = captureTrace(this.#cell.system, this.#cell, message)
      if (carried !== undefined) traces.set(message, carried)
      return this.#perform(sender, sender.inbox.onMessage(message), receive, message)
    }
    if (hasType<Reminder>(message, 'DeliveryReminder')) {
      const sender = this.#senderStateOf(message)
      sendAcks(sender, sender.inbox.onReminder(message.seqNr))
      return Behaviors.same
    }
    if (!hasType<NextDelivery>(message, 'NextDelivery')) return receive(message)
    const sender = this.#senders.get(message.incarnation)
    return sender === undefined
      ? Behaviors.same
      : this.#perform(sender, sender.inbox.deliverNext(), receive)
  }

  aroundSignal(
    signal: Signal,
    _context: unknown,
    handle: (signal: Signal) => Behavior<unknown>,
  ): Behavior<unknown> {
    const next = handle(signal)
    if (signal.type === 'PostStop') {
      for (const sender of this.#senders.values()) sendAcks(sender, sender.inbox.onEntityStopped())
    }
    return next
  }

  #perform(
    sender: Sender,
    effects: readonly InboxEffect<Dispatch<unknown>>[],
    receive: (message: unknown) => Next<unknown>,
    arrived?: Dispatch<unknown>,
  ): Next<unknown> {
    sendAcks(sender, effects)
    for (const effect of effects) {
      if (effect.type !== 'Deliver') continue
      const { message } = effect
      const { observer } = this.#cell.system
      const deliver = (): Next<unknown> => this.#deliver(sender, message, receive)
      if (message === arrived || observer?.handling === undefined) return deliver()
      // A buffered message is delivered in another message's turn, so restore its own trace.
      const trace = observerContextOf(traces.get(message))
      return observer.handling(message, this.#cell, trace, deliver) as Next<unknown>
    }
    return Behaviors.same
  }

  #deliver(
    { inbox, confirmTo }: Sender,
    { message, producerId, seqNr }: Dispatch<unknown>,
    receive: (message: unknown) => Next<unknown>,
  ): Next<unknown> {
    const delivery: Delivery<unknown> = { type: 'Delivery', message, producerId, seqNr, confirmTo }
    // Keep a stashed delivery from being passed to the next incarnation, since the producer resends it.
    if (this.#cell instanceof EntityCell) this.#cell.lastDirectMessage = delivery
    // Redeliver after a failure even if supervision resumes the entity without a restart.
    const failed = (error: unknown): never => {
      inbox.discardUnconfirmed()
      throw error
    }
    try {
      const next = receive(delivery)
      return next instanceof Promise ? next.catch(failed) : next
    } catch (error) {
      return failed(error)
    }
  }

  #senderStateOf(first: Deliverable<unknown>): Sender {
    const { incarnation } = first
    const known = this.#senders.get(incarnation)
    if (known !== undefined) return known
    this.#evictIdleSender()
    const inbox = new Inbox<Dispatch<unknown>>()
    const confirmTo = new ConfirmationRef(this.#cell, (seqNr) => {
      sendAcks(sender, inbox.onConfirmed(seqNr))
      if (!inbox.hasNext) return
      this.#self.tell({ type: 'NextDelivery', incarnation, [SUPPRESS_DEAD_LETTER]: true })
    }) as unknown as ActorRef<Confirmed>
    const sender: Sender = { first, inbox, confirmTo }
    this.#senders.set(incarnation, sender)
    return sender
  }

  /** Evicts the oldest idle producer at `SENDERS_MAX`. If it sends again, at worst it has to resend. */
  #evictIdleSender(): void {
    if (this.#senders.size < SENDERS_MAX) return
    for (const [incarnation, { inbox }] of this.#senders) {
      if (!inbox.isEmpty) continue
      this.#senders.delete(incarnation)
      return
    }
  }
}

/** An entity's state for one run of a producer controller. */
interface Sender {
  /** The first message received, which identifies the producer. */
  readonly first: Deliverable<unknown>
  readonly inbox: Inbox<Dispatch<unknown>>
  readonly confirmTo: ActorRef<Confirmed>
}

/**
 * Handles confirmations synchronously, bypassing the mailbox. An entity that stops after its last message gets no
 * further turn, so that message would be processed twice.
 */
class ConfirmationRef extends FunctionRef {
  readonly #onConfirmed: (seqNr: number) => void

  constructor(cell: ActorCell, confirmed: (seqNr: number) => void) {
    super(cell, `$${cell.ensureExtras().nameCounter++}`, () => undefined)
    this.#onConfirmed = confirmed
  }

  override tellUnchecked(message: unknown): void {
    this.#onConfirmed((message as Confirmed).seqNr)
  }
}

function sendAcks(
  { first: { producer, entityId, incarnation } }: Sender,
  effects: readonly InboxEffect<unknown>[],
): void {
  for (const effect of effects) {
    if (effect.type === 'Receipt') producer.tell({ ...effect, entityId, incarnation })
  }
}

function hasType<T extends { readonly type: string }>(
  message: unknown,
  type: T['type'],
): message is T {
  return typeof message === 'object' && message !== null && 'type' in message
    ? message.type === type
    : false
}

/** The number of producer incarnations tracked per entity, chosen to exceed the nodes and their restarts. */
const SENDERS_MAX = 1_000
