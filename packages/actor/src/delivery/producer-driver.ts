import type { ActorContext } from '../api/actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { reasonOf } from '../base/errors.ts'
import { failAsk } from '../refs/undelivered.ts'
import type { Signal } from '../api/signal.ts'
import { captureTrace, withTrace } from '../runtime/system/tap.ts'
import type { DurableProducerQueue } from './durable-producer-queue.ts'
import { type Chunking, payloadsOf } from './message-codec.ts'
import {
  type MessageWithConfirmation,
  type RegisterConsumer,
  type Request,
  type RequestNext,
  type Sequenced,
  toSequenced,
} from './messages.ts'
import type { Entry, Payload, Send, Restored } from './producer-window.ts'
import { QueueClient, type QueueEvent } from './queue-client.ts'
import type { ProducerControllerSettings } from './settings.ts'
import { ValueAudit } from '../diagnostics/value-audit.ts'

/** Options for a producer controller. */
export interface ProducerControllerOptions<in out A> {
  /** Overrides for the default settings. */
  readonly settings?: Partial<ProducerControllerSettings>
  /** Preserves unconfirmed messages when the controller stops. Default: they are lost. */
  readonly durableQueue?: DurableProducerQueue<A>
  /** Cuts large messages into parts. Default: each message travels in one piece. */
  readonly chunking?: Chunking<A>
}

/** The valid option names. A misspelled `durableQueue` would otherwise silently disable storage. */
export const PRODUCER_OPTIONS: Readonly<Record<keyof ProducerControllerOptions<never>, true>> = {
  settings: true,
  durableQueue: true,
  chunking: true,
}

/** Wraps a producer's message for the controller's mailbox. */
interface Accept<A> {
  readonly type: 'Accept'
  readonly message: A
  readonly replyTo: ActorRef<number> | undefined
}

/** The messages common to point-to-point and work-pulling controllers. */
export type DriverMessage<A> =
  | { readonly type: 'Start'; readonly producer: ActorRef<RequestNext<A>> }
  | Accept<A>
  | QueueEvent<A>

/** The producer's side of a protocol's state machine. */
interface Machine<A, Effect> {
  /** True when the producer was asked for a message and has not sent it yet. */
  readonly isAwaitingMessage: boolean
  readonly currentSeqNr: number
  readonly confirmedSeqNr: number
  onProducerStarted(): Effect[]
  accept(payloads: readonly Payload<A>[], ack: boolean): Effect[]
  onStored(entries: readonly Entry<A>[]): Effect[]
}

type Context<A, Own> = ActorContext<Own | DriverMessage<A> | Request | RegisterConsumer<A>>

/**
 * The base of both producer controllers. It requests messages from the producer, stores them and sends receipts.
 * Subclasses communicate with consumers through messages of type `Own`.
 */
export abstract class ProducerDriver<A, Own, Effect, M extends Machine<A, Effect>> {
  protected readonly context: Context<A, Own>
  protected readonly producerId: string
  protected readonly settings: ProducerControllerSettings
  protected readonly queueClient: QueueClient<A> | undefined
  /** Undefined until the durable queue is loaded. */
  protected machine: M | undefined
  readonly #chunking: Chunking<A> | undefined
  readonly #durableQueue: DurableProducerQueue<A> | undefined
  readonly #sendNextTo: ActorRef<A>
  readonly #askNextTo: ActorRef<MessageWithConfirmation<A>>
  /** The refs that await a confirmation, by ascending sequence number. */
  readonly #confirmationRefs = new Map<number, ActorRef<number>>()
  /** The trace in which each buffered message was accepted. */
  readonly #traces = new WeakMap<Payload<A>, unknown>()
  #producer: ActorRef<RequestNext<A>> | undefined

  constructor(
    context: Context<A, Own>,
    producerId: string,
    { chunking, durableQueue }: ProducerControllerOptions<A>,
    settings: ProducerControllerSettings,
  ) {
    this.context = context
    this.producerId = producerId
    this.settings = settings
    this.#chunking = chunking
    this.#durableQueue = durableQueue
    if (durableQueue !== undefined)
      this.queueClient = new QueueClient(context, durableQueue, settings)
    this.#sendNextTo = context.messageAdapter<A>((message) => ({
      type: 'Accept',
      message,
      replyTo: undefined,
    }))
    this.#askNextTo = context.messageAdapter<MessageWithConfirmation<A>>(
      ({ message, replyTo }) => ({ type: 'Accept', message, replyTo }),
    )
  }

  /** Creates `machine`, and registers the consumers that are already known. */
  protected abstract restore(state: Restored<A>): void
  protected abstract handle(message: Own): Behavior<Own | DriverMessage<A>>
  protected abstract perform(effects?: readonly Effect[]): void
  /** Handles the termination of a watched actor other than the producer. */
  protected abstract onTerminated(ref: ActorRef<never>): void
  protected abstract unconfirmedPayloads(): readonly Payload<A>[]

  start(): Behavior<Own | DriverMessage<A>> {
    if (this.queueClient === undefined) this.restore({ currentSeqNr: 0, unconfirmed: [] })
    else this.queueClient.load()
    return Behaviors.receive(
      (message) => this.#receive(message as DriverMessage<A>),
      (signal) => this.#onSignal(signal),
    )
  }

  #receive(message: DriverMessage<A>): Behavior<Own | DriverMessage<A>> {
    switch (message.type) {
      case 'Start':
        this.replaceWatch(message.producer, this.#producer)
        this.#producer = message.producer
        this.perform(this.machine?.onProducerStarted())
        return Behaviors.same
      case 'Accept':
        this.#accept(message)
        return Behaviors.same
      case 'Loaded':
        this.restore(message.state)
        if (this.#producer !== undefined) this.perform(this.machine?.onProducerStarted())
        return Behaviors.same
      case 'Stored':
        for (const { seqNr } of message.entries) this.replyConfirmed(seqNr)
        this.perform(this.machine?.onStored(message.entries))
        return Behaviors.same
      case 'ConfirmationsStored':
        this.queueClient?.onConfirmationsStored()
        return Behaviors.same
      case 'QueueFailed':
        throw message.cause
      default:
        return this.handle(message)
    }
  }

  #onSignal(signal: Signal): Behavior<unknown> {
    switch (signal.type) {
      case 'Terminated':
      case 'ChildFailed':
        if (this.#producer?.equals(signal.ref) === true) return Behaviors.stopped
        this.onTerminated(signal.ref)
        return Behaviors.same
      case 'PreRestart':
      case 'PostStop':
        if (this.queueClient === undefined) this.#dropUnconfirmed()
        else this.queueClient.stopRetrying()
        return Behaviors.same
      case 'MessageAdaptionFailure':
        return Behaviors.unhandled
      default:
        return signal satisfies never
    }
  }

  protected replaceWatch(ref: ActorRef<never>, before: ActorRef<never> | undefined): void {
    if (before?.equals(ref) === true) return
    if (before !== undefined) this.context.unwatch(before)
    this.context.watch(ref)
  }

  protected requestNext(): void {
    if (this.machine === undefined) return
    const { currentSeqNr, confirmedSeqNr } = this.machine
    this.#producer?.tell({
      type: 'RequestNext',
      producerId: this.producerId,
      currentSeqNr,
      confirmedSeqNr,
      sendNextTo: this.#sendNextTo,
      askNextTo: this.#askNextTo,
    })
  }

  /** Accepts a producer's message, or drops it if it is unrequested or cannot be encoded. */
  #accept({ message, replyTo }: Accept<A>): void {
    const { machine } = this
    if (machine?.isAwaitingMessage !== true) return this.#drop(message, 'NotRequested')
    const payloads = this.#payloadsOf(message, replyTo)
    // The dropped message used up the producer's `RequestNext`, so send another.
    if (payloads === undefined) this.requestNext()
    const carried = captureTrace(this.context.system, this.context.self, message)
    if (payloads === undefined) return
    if (carried !== undefined) for (const payload of payloads) this.#traces.set(payload, carried)
    // With a durable queue, storing triggers the receipt, so no consumer acknowledgment is needed.
    const effects = machine.accept(
      payloads,
      replyTo !== undefined && this.queueClient === undefined,
    )
    if (replyTo !== undefined) this.#confirmationRefs.set(machine.currentSeqNr, replyTo)
    this.perform(effects)
  }

  /** Sends an entry in its own trace, not in that of the message that opened the window. */
  protected send(
    effect: Send<A>,
    to: ActorRef<Sequenced<A>> | undefined,
    incarnation: string,
  ): void {
    const { self, system } = this.context
    const message = toSequenced(effect, {
      producerId: this.producerId,
      incarnation,
      producer: self,
    })
    withTrace(system, this.#traces.get(effect.entry.payload), () => to?.tell(message))
  }

  #payloadsOf(message: A, replyTo: Accept<A>['replyTo']): readonly Payload<A>[] | undefined {
    const { bufferMax } = this.settings
    let payloads: readonly Payload<A>[]
    try {
      payloads = ValueAudit.get(this.context.system).checkJsonDuring('queue', () => {
        const parts = payloadsOf(message, this.#chunking)
        if (parts.length === 1) this.#durableQueue?.check?.(message)
        return parts
      })
    } catch (error) {
      failAsk(replyTo, {
        code: 'NOT_ENCODABLE',
        message: `the message was not sent: ${reasonOf(error)}`,
      })
      this.context.log.error(
        { err: error },
        'message could not be encoded and was dropped. Fix the message or the codec',
      )
      this.#drop(message, 'NotEncodable')
      return undefined
    }
    if (payloads.length <= bufferMax) return payloads
    failAsk(replyTo, {
      code: 'NOT_ENCODABLE',
      message: `the message needs ${payloads.length} chunks, more than bufferMax (${bufferMax}), and was not sent; raise bufferMax or chunking.bytesMax`,
    })
    this.#drop(message, 'MessageTooLarge')
    return undefined
  }

  protected replyConfirmed(seqNr: number): void {
    this.#confirmationRefs.get(seqNr)?.tell(seqNr)
    this.#confirmationRefs.delete(seqNr)
  }

  /** Sends the receipts up to `toSeqNr`. Unless `isEach`, sends only that of `toSeqNr`, and discards earlier ones. */
  protected replyConfirmedUpTo(toSeqNr: number, isEach: boolean): void {
    for (const seqNr of this.#confirmationRefs.keys()) {
      if (seqNr > toSeqNr) break
      if (isEach || seqNr === toSeqNr) this.replyConfirmed(seqNr)
      else this.discardConfirmationRef(seqNr)
    }
  }

  /** Discards the receipt of a message whose outcome is unknown. Its sender gets no reply. */
  protected discardConfirmationRef(seqNr: number): void {
    this.#confirmationRefs.delete(seqNr)
  }

  /** Reports a stopping controller's unconfirmed messages as dead letters. */
  #dropUnconfirmed(): void {
    for (const payload of this.unconfirmedPayloads()) {
      if (payload.type === 'Whole') this.#drop(payload.message, 'Unconfirmed')
      else if (payload.isLast) this.#drop(payload.bytes, 'Unconfirmed')
    }
  }

  #drop(message: unknown, reason: string): void {
    const { self, system } = this.context
    system.deadLetters.drop(message, self, reason)
  }
}
