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
import { type ActorCell, captureCarried, FunctionRef, untraced } from '@troupe/actor/spi'
import { EntityCell } from '../region/entity-cell.ts'
import { Inbox, type InboxEffect } from './inbox.ts'
import type { Deliverable, Dispatch, Reminder } from './messages.ts'

/** What has to be sent to an entity that understands `M`: a `Deliverable` for each `Delivery`, the rest as it is. */
export type Delivered<M> = M extends Delivery<infer A> ? Deliverable<A> : M

/** Makes entities that get messages reliably. */
export const ShardingConsumerController: {
  /**
   * The receiving end of reliable delivery to entities: see docs/delivery.md. `consumer` is the entity. It gets
   * a `Delivery` for each message, as the consumer of a `ConsumerController` does, and the next one of the same
   * producer when it has confirmed the last one. What else it understands it gets as ever.
   *
   * What the entity had not confirmed when it failed, was passivated or moved, comes again.
   */
  create<M>(consumer: Behavior<M>): Behavior<Delivered<M>>
} = {
  create: (consumer) =>
    Behaviors.setup<unknown>((context) =>
      Behaviors.intercept(consumer as Behavior<unknown>, new DeliveryInterceptor(context)),
    ),
}

/** To an entity from itself: it is free for what waits. When it ends before that, its successor gets it. */
interface NextDelivery {
  readonly type: 'NextDelivery'
  readonly incarnation: string
  readonly [SUPPRESS_DEAD_LETTER]: true
}

/** The trace in which each buffered message arrived. */
const traces = new WeakMap<Dispatch<unknown>, unknown>()

/** Stands around an entity and turns what arrives into deliveries. */
class DeliveryInterceptor implements Interceptor<unknown> {
  readonly #cell: ActorCell
  readonly #self: ActorRef<NextDelivery>
  /** By incarnation, as each numbers its messages anew; longest known first. */
  readonly #senders = new Map<string, Sender>()

  constructor(context: ActorContext<unknown>) {
    this.#cell = context as ActorCell
    this.#self = context.self
  }

  aroundStart(_context: unknown, start: () => Behavior<unknown>): Behavior<unknown> {
    // After a restart nobody knows any more what was delivered.
    for (const { inbox } of this.#senders.values()) inbox.interrupted()
    return start()
  }

  aroundReceive(
    message: unknown,
    _context: unknown,
    receive: (message: unknown) => Next<unknown>,
  ): Next<unknown> {
    if (isOf<Dispatch<unknown>>(message, 'Dispatch')) {
      const sender = this.#senderOf(message)
      const carried = captureCarried(this.#cell.system, this.#cell, message)
      if (carried !== undefined) traces.set(message, carried)
      return this.#perform(sender, sender.inbox.received(message), receive, message)
    }
    if (isOf<Reminder>(message, 'DeliveryReminder')) {
      const sender = this.#senderOf(message)
      tellProducer(sender, sender.inbox.reminded(message.seqNr))
      return Behaviors.same
    }
    if (!isOf<NextDelivery>(message, 'NextDelivery')) return receive(message)
    const sender = this.#senders.get(message.incarnation)
    return sender === undefined
      ? Behaviors.same
      : this.#perform(sender, sender.inbox.next(), receive)
  }

  aroundSignal(
    signal: Signal,
    _context: unknown,
    handle: (signal: Signal) => Behavior<unknown>,
  ): Behavior<unknown> {
    const next = handle(signal)
    if (signal.type === 'PostStop') {
      for (const sender of this.#senders.values()) tellProducer(sender, sender.inbox.ended())
    }
    return next
  }

  #perform(
    sender: Sender,
    effects: readonly InboxEffect<Dispatch<unknown>>[],
    receive: (message: unknown) => Next<unknown>,
    arrived?: Dispatch<unknown>,
  ): Next<unknown> {
    tellProducer(sender, effects)
    for (const effect of effects) {
      if (effect.type !== 'Deliver') continue
      const { message } = effect
      const { observer } = this.#cell.system
      const deliver = (): Next<unknown> => this.#deliver(sender, message, receive)
      if (message === arrived || observer?.handling === undefined) return deliver()
      // A buffered message is delivered in the turn of another one, whose trace is not its own.
      return observer.handling(
        message,
        this.#cell,
        untraced(traces.get(message)),
        deliver,
      ) as Next<unknown>
    }
    return Behaviors.same
  }

  #deliver(
    { inbox, confirmTo }: Sender,
    { message, producerId, seqNr }: Dispatch<unknown>,
    receive: (message: unknown) => Next<unknown>,
  ): Next<unknown> {
    const delivery: Delivery<unknown> = {
      type: 'Delivery',
      message,
      producerId,
      seqNr,
      confirmTo,
    }
    // A stashed delivery must not move: the producer resends it.
    if (this.#cell instanceof EntityCell) this.#cell.direct = delivery
    // Also an entity that goes on after a failure gets the message again.
    const failed = (error: unknown): never => {
      inbox.interrupted()
      throw error
    }
    try {
      const next = receive(delivery)
      return next instanceof Promise ? next.catch(failed) : next
    } catch (error) {
      return failed(error)
    }
  }

  #senderOf(first: Deliverable<unknown>): Sender {
    const { incarnation } = first
    const known = this.#senders.get(incarnation)
    if (known !== undefined) return known
    this.#forgetOne()
    const inbox = new Inbox<Dispatch<unknown>>()
    const confirmTo = new ConfirmationRef(this.#cell, (seqNr) => {
      tellProducer(sender, inbox.confirmed(seqNr))
      if (!inbox.hasNext) return
      this.#self.tell({ type: 'NextDelivery', incarnation, [SUPPRESS_DEAD_LETTER]: true })
    }) as unknown as ActorRef<Confirmed>
    const sender: Sender = { first, inbox, confirmTo }
    this.#senders.set(incarnation, sender)
    return sender
  }

  /** One that is forgotten and sends again is as good as new; it may only have to repeat itself. */
  #forgetOne(): void {
    if (this.#senders.size < SENDERS_MAX) return
    for (const [incarnation, { inbox }] of this.#senders) {
      if (!inbox.isEmpty) continue
      this.#senders.delete(incarnation)
      return
    }
  }
}

/** One life of a producer's controller, as an entity knows it. */
interface Sender {
  /** Says who it is. */
  readonly first: Deliverable<unknown>
  readonly inbox: Inbox<Dispatch<unknown>>
  readonly confirmTo: ActorRef<Confirmed>
}

/**
 * Takes confirmations at once instead of in the entity's turn: an entity that is told to end after its last
 * message has no other turn, and what it has done would be done again.
 */
class ConfirmationRef extends FunctionRef {
  readonly #confirmed: (seqNr: number) => void

  constructor(cell: ActorCell, confirmed: (seqNr: number) => void) {
    super(cell, `$${cell.extra().nameless++}`, () => undefined)
    this.#confirmed = confirmed
  }

  override tellUnchecked(message: unknown): void {
    this.#confirmed((message as Confirmed).seqNr)
  }
}

function tellProducer(
  { first: { producer, entityId, incarnation } }: Sender,
  effects: readonly InboxEffect<unknown>[],
): void {
  for (const effect of effects) {
    if (effect.type === 'Receipt') producer.tell({ ...effect, entityId, incarnation })
  }
}

function isOf<T extends { readonly type: string }>(
  message: unknown,
  type: T['type'],
): message is T {
  return typeof message === 'object' && message !== null && 'type' in message
    ? message.type === type
    : false
}

/** Lives of producers; more than there are nodes, and than start again while an entity lives. */
const SENDERS_MAX = 1_000
