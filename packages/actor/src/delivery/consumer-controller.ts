import type { ActorContext } from '../api/actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { ActorError } from '../base/errors.ts'
import type { Signal } from '../api/signal.ts'
import { captureTrace, withTrace } from '../runtime/system/tap.ts'
import { checkKnownOptions } from '../base/unknown-name.ts'
import { Backoff } from './backoff.ts'
import { type ConsumerEffect, ConsumerWindow } from './consumer-window.ts'
import { concatChunks, type MessageCodec } from './message-codec.ts'
import type {
  Confirmed,
  ConsumerControllerCommand,
  Delivery,
  RegisterConsumer,
  Request,
  Sequenced,
} from './messages.ts'
import { type ConsumerControllerSettings, consumerControllerSettings } from './settings.ts'

export interface ConsumerControllerOptions<in out A> {
  /** Overrides for the default settings. */
  readonly settings?: Partial<ConsumerControllerSettings>
  /** Decodes chunked messages. It must match the codec of the producer's `chunking`. */
  readonly codec?: MessageCodec<A>
}

/** Creates consumer controllers. */
export const ConsumerController: {
  /**
   * Creates the receiving end of reliable delivery, which serves one producer at a time. See docs/runtime/delivery.md.
   *
   * Do not restart it through supervision: let it stop, and start another.
   */
  create<A>(options?: ConsumerControllerOptions<A>): Behavior<ConsumerControllerCommand<A>>
} = {
  create: <A>(options: ConsumerControllerOptions<A> = {}) => {
    checkKnownOptions(options, { settings: true, codec: true })
    const settings = consumerControllerSettings(options.settings)
    return Behaviors.setup<Message<A>>((context) => {
      const driver = new ConsumerDriver(context, options, settings)
      return Behaviors.receive<Message<A>>(
        (message) => driver.handle(message),
        (signal) => driver.onSignal(signal),
      )
    })
  },
}

type Message<A> =
  | ConsumerControllerCommand<A>
  | Confirmed
  | { readonly type: 'Tick' }
  | { readonly type: 'RegisterAgain' }

class ConsumerDriver<A> {
  readonly #context: ActorContext<Message<A>>
  readonly #options: ConsumerControllerOptions<A>
  /** The trace in which each buffered message arrived. */
  readonly #traces = new WeakMap<Sequenced<A>, unknown>()
  readonly #window: ConsumerWindow<A>
  readonly #registerBackoff: Backoff
  #consumer: ActorRef<Delivery<A>> | undefined
  /** The current producer's controller. */
  #producer: ActorRef<Request | RegisterConsumer<A>> | undefined
  /** The producer to register with. Cleared once its messages arrive. */
  #pendingProducer: ActorRef<RegisterConsumer<A>> | undefined

  constructor(
    context: ActorContext<Message<A>>,
    options: ConsumerControllerOptions<A>,
    settings: ConsumerControllerSettings,
  ) {
    this.#context = context
    this.#options = options
    this.#window = new ConsumerWindow(settings)
    this.#registerBackoff = new Backoff(settings.resendIntervalMinMs, settings.resendIntervalMaxMs)
  }

  handle(message: Message<A>): Behavior<Message<A>> {
    switch (message.type) {
      case 'SequencedMessage':
      case 'SequencedChunk':
        this.#onSequenced(message)
        return Behaviors.same
      case 'Confirmed':
        this.#perform(this.#window.onConfirmed(message.seqNr, this.#now()))
        return Behaviors.same
      case 'Start':
        this.#replaceWatch(message.deliverTo, this.#consumer)
        this.#consumer = message.deliverTo
        this.#perform(this.#window.onConsumerStarted())
        return Behaviors.same
      case 'RegisterToProducer':
        this.#pendingProducer = message.producer
        this.#registerBackoff.reset()
        this.#register()
        return Behaviors.same
      case 'RegisterAgain':
        this.#registerBackoff.grow()
        this.#register()
        return Behaviors.same
      case 'Tick':
        this.#perform(this.#window.tick(this.#now()))
        return Behaviors.same
      default:
        return message satisfies never
    }
  }

  onSignal(signal: Signal): Behavior<Message<A>> {
    if (signal.type !== 'Terminated' && signal.type !== 'ChildFailed') {
      return signal.type === 'MessageAdaptionFailure' ? Behaviors.unhandled : Behaviors.same
    }
    if (this.#consumer?.equals(signal.ref) === true) return Behaviors.stopped
    if (this.#producer?.equals(signal.ref) === true) {
      this.#producer = undefined
      this.#perform(this.#window.onProducerLost())
    }
    return Behaviors.same
  }

  #register(): void {
    if (this.#pendingProducer === undefined) return
    const { self, timers } = this.#context
    this.#pendingProducer.tell({ type: 'RegisterConsumer', consumer: self })
    const delayMs = this.#registerBackoff.currentMs
    timers.startSingleTimer('register', { type: 'RegisterAgain' }, delayMs)
  }

  #onSequenced(message: Sequenced<A>): void {
    const carried = captureTrace(this.#context.system, this.#context.self, message)
    if (carried !== undefined) this.#traces.set(message, carried)
    const isWanted = this.#pendingProducer?.equals(message.producer) === true
    this.#perform(this.#window.onMessage(message, this.#now(), isWanted))
    if (isWanted && this.#producer?.equals(message.producer) === true) {
      this.#pendingProducer = undefined
      this.#context.timers.cancel('register')
    }
  }

  #perform(effects: readonly ConsumerEffect<A>[]): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Deliver':
          this.#deliver(effect.parts)
          break
        case 'Request':
          this.#producer?.tell(effect)
          break
        case 'Follow':
          this.#replaceWatch(effect.message.producer, this.#producer)
          this.#producer = effect.message.producer
          break
        case 'Register':
          effect.message.producer.tell({ type: 'RegisterConsumer', consumer: this.#context.self })
          break
        case 'Drop':
          this.#drop(effect.parts, effect.reason)
          break
        case 'TickIn':
          this.#context.timers.startSingleTimer('tick', { type: 'Tick' }, effect.delayMs)
          break
        default:
          effect satisfies never
      }
    }
  }

  #deliver(parts: readonly Sequenced<A>[]): void {
    const { self, log } = this.#context
    const last = parts.at(-1)
    if (last === undefined) return
    const { producerId, seqNr } = last
    let message: A
    try {
      message = this.#decodeMessage(parts)
    } catch (error) {
      if (error instanceof ActorError) throw error
      log.error(
        { err: error, producerId, seqNr },
        'message could not be decoded and was dropped. Use the same codec in producer and consumer',
      )
      this.#drop(parts, 'Undecodable')
      // Confirm the message, because a resend would fail to decode too.
      this.#perform(this.#window.onConfirmed(seqNr, this.#now()))
      return
    }
    withTrace(this.#context.system, this.#traces.get(last), () =>
      this.#consumer?.tell({ type: 'Delivery', message, producerId, seqNr, confirmTo: self }),
    )
  }

  #decodeMessage(parts: readonly Sequenced<A>[]): A {
    const [first] = parts
    if (first?.type === 'SequencedMessage') return first.message
    const { codec } = this.#options
    if (codec === undefined) {
      throw new ActorError(
        'INVALID_SETTING',
        `${this.#context.self.path} receives chunked messages; give it the codec of the producer's chunking option`,
      )
    }
    return codec.decode(
      concatChunks(parts.flatMap((part) => ('bytes' in part ? [part.bytes] : []))),
    )
  }

  #drop(parts: readonly Sequenced<A>[], reason: string): void {
    const { self, system } = this.#context
    const [first] = parts
    const message = first?.type === 'SequencedMessage' ? first.message : first
    system.deadLetters.drop(message, this.#consumer ?? self, reason)
  }

  #replaceWatch(ref: ActorRef<never>, before: ActorRef<never> | undefined): void {
    if (before?.equals(ref) === true) return
    if (before !== undefined) this.#context.unwatch(before)
    this.#context.watch(ref)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}
