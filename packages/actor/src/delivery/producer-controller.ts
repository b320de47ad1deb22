import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import type { Behavior } from '../behavior.ts'
import { Behaviors } from '../behaviors.ts'
import { ActorError } from '../errors.ts'
import type { Signal } from '../signal.ts'
import { checkNames } from '../system/unknown-name.ts'
import type { DurableProducerQueue, DurableState } from './durable-producer-queue.ts'
import type { Chunking } from './message-codec.ts'
import {
  type ConsumerControllerCommand,
  type RegisterConsumer,
  type Request,
  type RequestNext,
  sequenced,
} from './messages.ts'
import { type Accept, ProducerPort } from './producer-port.ts'
import { type ProducerEffect, ProducerWindow } from './producer-window.ts'
import { QueueClient, type QueueEvent } from './queue-client.ts'
import { type ProducerControllerSettings, producerControllerSettings } from './settings.ts'

/** What a producer's controller understands. Applications say `Start` and `RegisterConsumer`. */
export type ProducerControllerCommand<A> =
  /** Ask this actor for messages, one `RequestNext` at a time. The controller stops when it does. */
  | { readonly type: 'Start'; readonly producer: ActorRef<RequestNext<A>> }
  | RegisterConsumer<A>
  | Request

/** How a producer's controller works. */
export interface ProducerControllerOptions<in out A> {
  /** What should differ from `defaultProducerControllerSettings`. */
  readonly settings?: Partial<ProducerControllerSettings>
  /** Keeps unconfirmed messages over the end of the controller. Default: they end with it. */
  readonly durableQueue?: DurableProducerQueue<A>
  /** Cuts large messages into parts. Default: each message travels in one piece. */
  readonly chunking?: Chunking<A>
}

/** Their names: a misspelled queue would keep nothing. */
export const PRODUCER_OPTIONS: Readonly<Record<keyof ProducerControllerOptions<never>, true>> = {
  settings: true,
  durableQueue: true,
  chunking: true,
}

/** Makes producers' controllers. */
export const ProducerController: {
  /**
   * The sending end of reliable delivery to one consumer: see docs/delivery.md. `producerId` names
   * the stream for the consumer; keep it over restarts, and use it nowhere else.
   *
   * Do not have it restarted by supervision: let it stop, and start another one. When it stops without
   * a durable queue, every message that is not confirmed becomes a dead letter (Unconfirmed).
   */
  create<A>(
    producerId: string,
    options?: ProducerControllerOptions<A>,
  ): Behavior<ProducerControllerCommand<A>>
} = {
  create: <A>(producerId: string, options: ProducerControllerOptions<A> = {}) => {
    checkNames(options, PRODUCER_OPTIONS)
    const settings = producerControllerSettings(options.settings)
    return Behaviors.setup<Message<A>>((context) => {
      const driver = new ProducerDriver(context, producerId, options, settings)
      return Behaviors.receive<Message<A>>(
        (message) => driver.handle(message),
        (signal) => driver.signalled(signal),
      )
    })
  },
}

type Message<A> =
  | ProducerControllerCommand<A>
  | Accept<A>
  | QueueEvent<A>
  | { readonly type: 'ResendFirst' }

class ProducerDriver<A> {
  readonly #context: ActorContext<Message<A>>
  readonly #producerId: string
  readonly #settings: ProducerControllerSettings
  readonly #incarnation: string
  readonly #port: ProducerPort<A>
  readonly #queue: QueueClient<A> | undefined
  /** Undefined until the durable queue is loaded. */
  #window: ProducerWindow<A> | undefined
  #consumer: ActorRef<ConsumerControllerCommand<A>> | undefined

  constructor(
    context: ActorContext<Message<A>>,
    producerId: string,
    { chunking, durableQueue }: ProducerControllerOptions<A>,
    settings: ProducerControllerSettings,
  ) {
    this.#context = context
    this.#producerId = producerId
    this.#settings = settings
    this.#incarnation = context.system.platform.random.id()
    this.#port = new ProducerPort(context, {
      producerId,
      chunking,
      durableQueue,
      partsMax: settings.bufferMax,
    })
    if (durableQueue === undefined) this.#window = new ProducerWindow(settings)
    else {
      this.#queue = new QueueClient(context, durableQueue, settings)
      this.#queue.load()
    }
  }

  handle(message: Message<A>): Behavior<Message<A>> {
    switch (message.type) {
      case 'Start':
        this.#port.start(message.producer)
        this.#perform(this.#window?.started())
        return Behaviors.same
      case 'RegisterConsumer':
        this.#register(message.consumer)
        return Behaviors.same
      case 'Request':
        // Meant for an earlier life under the same ref, whose numbers are not ours.
        if (message.incarnation === this.#incarnation) {
          this.#perform(this.#window?.request(message))
        }
        return Behaviors.same
      case 'Accept':
        this.#accept(message)
        return Behaviors.same
      case 'ResendFirst':
        this.#perform(this.#window?.resendFirst())
        return Behaviors.same
      case 'Loaded':
        this.#loaded(message.state)
        return Behaviors.same
      case 'Stored':
        for (const { seqNr } of message.entries) this.#port.receipt(seqNr)
        this.#perform(this.#window?.stored(message.entries))
        return Behaviors.same
      case 'ConfirmationsStored':
        this.#queue?.confirmationsStored()
        return Behaviors.same
      case 'QueueFailed':
        throw message.cause
      default:
        return message satisfies never
    }
  }

  signalled(signal: Signal): Behavior<Message<A>> {
    switch (signal.type) {
      case 'Terminated':
      case 'ChildFailed':
        if (this.#port.isProducer(signal.ref)) return Behaviors.stopped
        if (this.#consumer?.equals(signal.ref) === true) {
          this.#consumer = undefined
          this.#window?.consumerLost()
        }
        return Behaviors.same
      case 'PreRestart':
      case 'PostStop':
        this.#end()
        return Behaviors.same
      case 'MessageAdaptionFailure':
        return Behaviors.unhandled
      default:
        return signal satisfies never
    }
  }

  #accept({ message, replyTo }: Accept<A>): void {
    const window = this.#window
    const payloads = this.#port.accept(message, replyTo, window)
    if (window === undefined || payloads === undefined) return
    // With a durable queue the receipt comes from there.
    const effects = window.accept(payloads, replyTo !== undefined && this.#queue === undefined)
    if (replyTo !== undefined) this.#port.promise(window.currentSeqNr, replyTo)
    this.#perform(effects)
  }

  #register(consumer: ActorRef<ConsumerControllerCommand<A>>): void {
    if (this.#consumer?.equals(consumer) !== true) {
      if (this.#consumer !== undefined) this.#context.unwatch(this.#consumer)
      this.#context.watch(consumer)
    }
    this.#consumer = consumer
    this.#perform(this.#window?.registered())
  }

  #perform(effects: readonly ProducerEffect<A>[] = []): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#port.send(
            effect.entry.payload,
            this.#consumer,
            sequenced(effect, {
              producerId: this.#producerId,
              incarnation: this.#incarnation,
              producer: this.#context.self,
            }),
          )
          break
        case 'RequestNext':
          if (this.#window !== undefined) this.#port.requestNext(this.#window)
          break
        case 'Store':
          this.#queue?.storeSent(effect.entries)
          break
        case 'Confirmed':
          this.#confirmed(effect)
          break
        case 'ResendFirstIn':
          this.#context.timers.startSingleTimer('first', { type: 'ResendFirst' }, effect.delayMs)
          break
        default:
          effect satisfies never
      }
    }
  }

  #confirmed({ fromSeqNr, toSeqNr, isEach }: ProducerEffect<A> & { type: 'Confirmed' }): void {
    if (this.#queue === undefined) this.#port.receiptsUpTo(toSeqNr, isEach)
    else {
      const count = toSeqNr - fromSeqNr + 1
      this.#queue.storeConfirmed(Array.from({ length: count }, (_, i) => fromSeqNr + i))
    }
  }

  #loaded(state: DurableState<A>): void {
    const { currentSeqNr, unconfirmed } = state
    if (unconfirmed.some(({ seqNr }, i) => seqNr !== currentSeqNr - unconfirmed.length + 1 + i)) {
      throw new ActorError(
        'QUEUE_DAMAGED',
        `the durable queue of ${this.#producerId} has gaps, so it was written by a work-pulling controller; give each controller its own queue`,
      )
    }
    this.#window = new ProducerWindow(this.#settings, true, state)
    if (this.#consumer !== undefined) this.#perform(this.#window.registered())
    if (this.#port.hasProducer) this.#perform(this.#window.started())
  }

  #end(): void {
    if (this.#queue !== undefined) this.#queue.end()
    else this.#port.dropUnconfirmed((this.#window?.unconfirmed ?? []).map(({ payload }) => payload))
  }
}
