import {
  type ActorContext,
  ActorError,
  type ActorRef,
  type Behavior,
  Behaviors,
  type Signal,
  StatusReply,
} from '@troupe/actor'
import type { DurableProducerQueue, Entry, Restored } from '@troupe/actor/delivery'
import {
  captureTrace,
  checkKnownOptions,
  checkNotUndefined,
  QueueClient,
  type QueueEvent,
  withTrace,
} from '@troupe/actor/spi'
import { Cluster } from '@troupe/cluster'
import { DeadRef } from '@troupe/cluster/spi'
import { entityPath } from '../entity-ref.ts'
import { ShardingError } from '../errors.ts'
import { isEntityId } from '../shard-id.ts'
import type { Shards } from '../shards.ts'
import { DeliveryMetrics } from './delivery-metrics.ts'
import type { Addressed, Deliver, Deliverable, EntityRequestNext, Receipt } from './messages.ts'
import { type Letter, Outbox, type OutboxEffect } from './outbox.ts'
import { type ShardingProducerSettings, shardingProducerSettings } from './settings.ts'

/** A message for a producer controller. Entities send `Receipt`, and the application sends the others. */
export type ShardingProducerCommand<A> =
  | Deliver<A>
  /** Registers the producer, which gets one `RequestNext` at a time. The controller stops when the producer stops. */
  | { readonly type: 'Start'; readonly producer: ActorRef<EntityRequestNext<A>> }
  | Receipt

/** Options for `ShardingProducerController.create`. */
export interface ShardingProducerOptions<in out A> {
  /** Overrides for the default settings. */
  readonly settings?: Partial<ShardingProducerSettings>
  /** Persists unconfirmed messages. By default, they are lost when the controller stops. */
  readonly durableQueue?: DurableProducerQueue<Addressed<A>>
}

/** Creates controllers that send messages reliably to entities. */
export const ShardingProducerController: {
  /**
   * Creates the sending end of reliable delivery to one entity type; see docs/runtime/delivery.md. One per sending node is
   * enough. `producerId` identifies the sender to entities, so give each node its own. With a durable queue, keep the
   * id across restarts. Without one, use a new id for each controller: it numbers its messages from 1 again, and an
   * entity that deduplicates by `producerId` and `seqNr` would discard them.
   *
   * Do not restart the controller through supervision: watch it, and start another when it stops. If it stops without a
   * durable queue, its unconfirmed messages become dead letters (Unconfirmed).
   */
  create<A>(
    producerId: string,
    entities: Shards<Deliverable<A>>,
    options?: ShardingProducerOptions<A>,
  ): Behavior<ShardingProducerCommand<A>>
} = {
  create: <A>(
    producerId: string,
    entities: Shards<Deliverable<A>>,
    options: ShardingProducerOptions<A> = {},
  ) => {
    checkKnownOptions(options, { settings: true, durableQueue: true }, ShardingError)
    checkNotUndefined(options, 'durableQueue', ShardingError)
    const settings = shardingProducerSettings(options.settings)
    return Behaviors.setup<Message<A>>((context) => {
      const { durableQueue } = options
      const driver = new ProducerDriver(context, producerId, entities, settings, durableQueue)
      return Behaviors.receive<Message<A>>(
        (message) => driver.handle(message),
        (signal) => driver.onSignal(signal),
      )
    })
  },
}

type Message<A> =
  | ShardingProducerCommand<A>
  /** The producer's response to `RequestNext`. */
  | { readonly type: 'Asked'; readonly command: Deliver<A> }
  | { readonly type: 'Tick' }
  /** Sent at shutdown. Replies once all messages are confirmed. */
  | { readonly type: 'Drain'; readonly replyTo: ActorRef<'Done'> }
  | QueueEvent<Addressed<A>>

class ProducerDriver<A> {
  readonly #context: ActorContext<Message<A>>
  readonly #producerId: string
  readonly #entities: Shards<Deliverable<A>>
  readonly #bufferMax: number
  readonly #durableQueue: DurableProducerQueue<Addressed<A>> | undefined
  readonly #incarnation: string
  readonly #outbox: Outbox<A>
  readonly #metrics: DeliveryMetrics
  readonly #queueClient: QueueClient<Addressed<A>> | undefined
  readonly #sendNextTo: ActorRef<Deliver<A>>
  /** The pending `replyTo` addresses, by sequence number. */
  readonly #replyToBySeqNr = new Map<number, ActorRef<StatusReply<number>>>()
  /** The trace in which each unconfirmed message was accepted. */
  readonly #tracesBySeqNr = new Map<number, unknown>()
  #producer: ActorRef<EntityRequestNext<A>> | undefined
  /** Whether a `RequestNext` is outstanding, which reserves room for one message. */
  #hasRequestedNext = false
  /** Messages received while the durable queue loads. Undefined at other times. */
  #stashedWhileLoading: (Deliver<A> & { readonly carried: unknown })[] | undefined
  /** Whether the node is leaving, so that no more `RequestNext` is sent. */
  #isLeaving = false
  /** The pending `Drain` request's reply address. */
  #drainReplyTo: ActorRef<'Done'> | undefined
  readonly #removeShutdownTask: () => boolean

  constructor(
    context: ActorContext<Message<A>>,
    producerId: string,
    entities: Shards<Deliverable<A>>,
    settings: ShardingProducerSettings,
    durableQueue: DurableProducerQueue<Addressed<A>> | undefined,
  ) {
    const { system, timers } = context
    this.#context = context
    this.#producerId = producerId
    this.#entities = entities
    this.#bufferMax = settings.bufferMax
    this.#durableQueue = durableQueue
    this.#incarnation = system.platform.random.id()
    this.#outbox = new Outbox(settings, durableQueue !== undefined)
    this.#metrics = DeliveryMetrics.of(system, entities.typeName)
    this.#metrics.outboxes.add(this.#outbox)
    this.#sendNextTo = context.messageAdapter<Deliver<A>>((command) => ({ type: 'Asked', command }))
    timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, settings.resendMinMs / 4)
    const { self } = context
    this.#removeShutdownTask = system.coordinatedShutdown.addTask(
      'service-stop',
      `have entities confirm what ${producerId} has sent`,
      async ({ timeoutMs }) => {
        // Entities do not reply to a downed node, so skip the wait.
        const isOut = Cluster.get(system).isShutDown
        await self
          .ask<'Done'>((replyTo) => ({ type: 'Drain', replyTo }), {
            timeoutMs: isOut ? 1 : timeoutMs * DRAIN_SHARE,
          })
          .catch(() => {
            // The remaining messages are in the durable queue, or will become dead letters.
            const fields = { producerId, messages: this.#outbox.size }
            system.log.warn(fields, 'node leaves before entities have confirmed all messages')
          })
      },
    )
    if (durableQueue === undefined) return
    this.#stashedWhileLoading = []
    this.#queueClient = new QueueClient(context, durableQueue, settings)
    this.#queueClient.load()
  }

  handle(message: Message<A>): Behavior<Message<A>> {
    switch (message.type) {
      case 'Deliver':
        this.#acceptOrRefuse(message, this.#hasRequestedNext)
        break
      case 'Asked':
        this.#onRequestedMessage(message.command)
        break
      case 'Receipt':
        if (message.incarnation !== this.#incarnation) break
        this.#perform(this.#outbox.onAcknowledgement(message, this.#now()))
        break
      case 'Tick':
        this.#perform(this.#outbox.tick(this.#now()))
        break
      case 'Start':
        this.#registerProducer(message.producer)
        break
      case 'Drain':
        this.#isLeaving = true
        this.#drainReplyTo = message.replyTo
        break
      case 'Loaded':
        this.#onQueueLoaded(message.state)
        break
      case 'Stored':
        for (const { seqNr, payload } of message.entries) {
          this.#replySuccess(seqNr)
          if (payload.type !== 'Whole') continue
          this.#perform(this.#outbox.onStored({ ...payload.message, seqNr }, this.#now()))
        }
        break
      case 'ConfirmationsStored':
        this.#queueClient?.onConfirmationsStored()
        break
      case 'QueueFailed':
        throw message.cause
      default:
        return message satisfies never
    }
    this.#requestNext()
    if (this.#outbox.size === 0 && this.#stashedWhileLoading === undefined) {
      this.#drainReplyTo?.tell('Done')
      this.#drainReplyTo = undefined
    }
    return Behaviors.same
  }

  onSignal(signal: Signal): Behavior<Message<A>> {
    switch (signal.type) {
      case 'Terminated':
      case 'ChildFailed':
        return this.#producer?.equals(signal.ref) === true ? Behaviors.stopped : Behaviors.same
      case 'PreRestart':
      case 'PostStop':
        this.#onStop()
        return Behaviors.same
      case 'MessageAdaptionFailure':
        return Behaviors.unhandled
      default:
        return signal satisfies never
    }
  }

  // ---- the producer ----

  #registerProducer(producer: ActorRef<EntityRequestNext<A>>): void {
    if (this.#producer?.equals(producer) !== true) {
      if (this.#producer !== undefined) this.#context.unwatch(this.#producer)
      this.#context.watch(producer)
    }
    this.#producer = producer
    this.#hasRequestedNext = false
  }

  #requestNext(): void {
    const { size, entitiesWithDemand, bufferedByEntity } = this.#outbox
    if (this.#producer === undefined || this.#hasRequestedNext || this.#isLeaving) return
    if (this.#stashedWhileLoading !== undefined || size >= this.#bufferMax) return
    this.#hasRequestedNext = true
    this.#producer.tell({
      type: 'RequestNext',
      sendNextTo: this.#sendNextTo,
      entitiesWithDemand,
      bufferedForEntitiesWithoutDemand: bufferedByEntity,
    })
  }

  #onRequestedMessage(command: Deliver<A>): void {
    // This uses up the reserved room, so extra messages from the producer may be refused.
    this.#hasRequestedNext = false
    this.#acceptOrRefuse(command, false)
  }

  // ---- sending messages ----

  /** Accepts or refuses a message. `isRoomKept` reserves the buffer's last place for an outstanding `RequestNext`. */
  #acceptOrRefuse(command: Deliver<A>, isRoomKept: boolean): void {
    const { entityId, replyTo } = command
    const bufferMax = this.#bufferMax
    try {
      this.#durableQueue?.check?.({ entityId, message: command.message })
    } catch (error) {
      this.#refuse(command, 'NotEncodable', error instanceof Error ? error.message : String(error))
      return
    }
    const carried = captureTrace(this.#context.system, this.#context.self, command)
    const size = this.#stashedWhileLoading?.length ?? this.#outbox.size
    if (size + (isRoomKept ? 1 : 0) >= bufferMax) {
      this.#refuse(command, 'DeliveryBufferFull', `${bufferMax} messages are not confirmed yet`)
    } else if (!isEntityId(entityId)) {
      this.#refuse(command, 'InvalidEntityId', 'the entity id is invalid')
    } else if (this.#stashedWhileLoading === undefined) {
      const { seqNr, effects } = this.#outbox.accept(command, this.#now())
      if (carried !== undefined) this.#tracesBySeqNr.set(seqNr, carried)
      if (replyTo !== undefined) this.#replyToBySeqNr.set(seqNr, replyTo)
      this.#perform(effects)
    } else this.#stashedWhileLoading.push({ ...command, carried })
  }

  #refuse({ entityId, message, replyTo }: Deliver<A>, reason: string, why: string): void {
    this.#metrics.countRefusal(reason)
    if (replyTo === undefined) this.#sendToDeadLetters({ entityId, message }, reason)
    else replyTo.tell(StatusReply.error(`${reason}: ${why}`))
  }

  #perform(effects: readonly OutboxEffect<A>[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          withTrace(this.#context.system, this.#tracesBySeqNr.get(effect.letter.seqNr), () =>
            this.#send(effect),
          )
          break
        case 'Remind':
          this.#metrics.reminderCount++
          this.#sendReminder(effect)
          break
        case 'Store':
          this.#queueClient?.storeSent([toQueueEntry(effect.letter)])
          break
        case 'Confirmed':
          this.#onConfirmed(effect.letters)
          break
        default:
          effect satisfies never
      }
    }
  }

  #send({
    letter: { entityId, message, seqNr },
    previousSeqNr,
  }: OutboxEffect<A> & { type: 'Send' }): void {
    this.#entities.entityRef(entityId).tell({
      type: 'Dispatch',
      entityId,
      message,
      producerId: this.#producerId,
      incarnation: this.#incarnation,
      seqNr,
      previousSeqNr,
      producer: this.#context.self,
    })
  }

  #sendReminder({ entityId, seqNr }: OutboxEffect<A> & { type: 'Remind' }): void {
    this.#entities.entityRef(entityId).tell({
      type: 'DeliveryReminder',
      entityId,
      incarnation: this.#incarnation,
      seqNr,
      producer: this.#context.self,
    })
  }

  #onConfirmed(letters: readonly Letter<A>[]): void {
    this.#metrics.confirmedCount += letters.length
    for (const { seqNr } of letters) this.#tracesBySeqNr.delete(seqNr)
    if (this.#queueClient !== undefined)
      this.#queueClient.storeConfirmed(letters.map(({ seqNr }) => seqNr))
    else for (const { seqNr } of letters) this.#replySuccess(seqNr)
  }

  #replySuccess(seqNr: number): void {
    this.#replyToBySeqNr.get(seqNr)?.tell(StatusReply.success(seqNr))
    this.#replyToBySeqNr.delete(seqNr)
  }

  #onQueueLoaded({ currentSeqNr, unconfirmed }: Restored<Addressed<A>>): void {
    const letters = unconfirmed.map(fromQueueEntry)
    this.#perform(this.#outbox.restore({ currentSeqNr, unconfirmed: letters }, this.#now()))
    const early = this.#stashedWhileLoading ?? []
    this.#stashedWhileLoading = undefined
    for (const { carried, ...command } of early)
      withTrace(this.#context.system, carried, () => this.#acceptOrRefuse(command, false))
  }

  #onStop(): void {
    this.#removeShutdownTask()
    this.#metrics.outboxes.delete(this.#outbox)
    for (const replyTo of this.#replyToBySeqNr.values()) replyTo.tell(STOPPED)
    this.#replyToBySeqNr.clear()
    for (const command of this.#stashedWhileLoading ?? []) {
      if (command.replyTo === undefined) this.#sendToDeadLetters(command, 'Unconfirmed')
      else command.replyTo.tell(STOPPED)
    }
    if (this.#queueClient === undefined) {
      for (const letter of this.#outbox.unconfirmed) this.#sendToDeadLetters(letter, 'Unconfirmed')
    } else this.#queueClient.stopRetrying()
  }

  #sendToDeadLetters({ entityId, message }: Addressed<A>, reason: string): void {
    const { system } = this.#context
    const recipient = new DeadRef(system, entityPath(this.#entities.typeName, entityId))
    system.deadLetters.drop(message, recipient, reason)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** The fraction of the shutdown phase's timeout spent waiting for confirmations. */
const DRAIN_SHARE = 0.9

const STOPPED: StatusReply<never> = StatusReply.error(
  'Unconfirmed: the controller of the producer has stopped; the message may have been delivered',
)

function toQueueEntry<A>({ seqNr, entityId, message }: Letter<A>): Entry<Addressed<A>> {
  return { seqNr, ack: false, payload: { type: 'Whole', message: { entityId, message } } }
}

function fromQueueEntry<A>({ seqNr, payload }: Entry<Addressed<A>>): Letter<A> {
  if (payload.type === 'Whole') return { ...payload.message, seqNr }
  const message = `message ${seqNr} is chunked: this durable queue belongs to another kind of controller`
  throw new ActorError('QUEUE_DAMAGED', message)
}
