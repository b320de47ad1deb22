import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { ActorError } from '../base/errors.ts'
import { checkKnownOptions, checkNotUndefined } from '../base/unknown-name.ts'
import type {
  ConsumerControllerCommand,
  RegisterConsumer,
  Request,
  RequestNext,
} from './messages.ts'
import {
  type DriverMessage,
  PRODUCER_OPTIONS,
  type ProducerControllerOptions,
  ProducerDriver,
} from './producer-driver.ts'
import {
  type Payload,
  type ProducerEffect,
  ProducerWindow,
  type Restored,
} from './producer-window.ts'
import { producerControllerSettings } from './settings.ts'

/** The messages of a producer controller. Applications send `Start` and `RegisterConsumer`. */
export type ProducerControllerCommand<A> =
  /**
   * Starts requesting messages from `producer`, one `RequestNext` at a time. The controller stops when `producer` does.
   */
  | { readonly type: 'Start'; readonly producer: ActorRef<RequestNext<A>> }
  | RegisterConsumer<A>
  | Request

/** Creates producer controllers. */
export const ProducerController: {
  /**
   * Creates the sending end of reliable delivery to one consumer; see docs/runtime/delivery.md. `producerId` must uniquely
   * identify the stream. With a durable queue, keep it across restarts. Without one, use a new id for each controller:
   * numbering restarts at 1, so a consumer that deduplicates by `producerId` and `seqNr` would discard the messages.
   *
   * Do not restart the controller through supervision: let it stop, and start another. If it stops without a durable
   * queue, unconfirmed messages become dead letters (Unconfirmed).
   */
  create<A>(
    producerId: string,
    options?: ProducerControllerOptions<A>,
  ): Behavior<ProducerControllerCommand<A>>
} = {
  create: <A>(producerId: string, options: ProducerControllerOptions<A> = {}) => {
    checkKnownOptions(options, PRODUCER_OPTIONS)
    checkNotUndefined(options, 'durableQueue')
    const settings = producerControllerSettings(options.settings)
    return Behaviors.setup<Message<A> | DriverMessage<A>>((context) =>
      new PointToPointDriver(context, producerId, options, settings).start(),
    )
  },
}

type Message<A> = RegisterConsumer<A> | Request | { readonly type: 'ResendFirst' }

class PointToPointDriver<A> extends ProducerDriver<
  A,
  Message<A>,
  ProducerEffect<A>,
  ProducerWindow<A>
> {
  readonly #incarnation = this.context.system.platform.random.id()
  #consumer: ActorRef<ConsumerControllerCommand<A>> | undefined

  protected handle(message: Message<A>): Behavior<Message<A> | DriverMessage<A>> {
    switch (message.type) {
      case 'RegisterConsumer':
        this.replaceWatch(message.consumer, this.#consumer)
        this.#consumer = message.consumer
        this.perform(this.machine?.onConsumerRegistered())
        return Behaviors.same
      case 'Request':
        // Ignore requests for an earlier incarnation, whose sequence numbers are unrelated.
        if (message.incarnation === this.#incarnation) {
          this.perform(this.machine?.onRequest(message))
        }
        return Behaviors.same
      case 'ResendFirst':
        this.perform(this.machine?.resendFirst())
        return Behaviors.same
      default:
        return message satisfies never
    }
  }

  protected onTerminated(ref: ActorRef<never>): void {
    if (this.#consumer?.equals(ref) !== true) return
    this.#consumer = undefined
    this.machine?.onConsumerLost()
  }

  protected perform(effects: readonly ProducerEffect<A>[] = []): void {
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.send(effect, this.#consumer, this.#incarnation)
          break
        case 'RequestNext':
          this.requestNext()
          break
        case 'Store':
          this.queueClient?.storeSent(effect.entries)
          break
        case 'Confirmed':
          this.#onConfirmed(effect)
          break
        case 'ResendFirstIn':
          this.context.timers.startSingleTimer('first', { type: 'ResendFirst' }, effect.delayMs)
          break
        default:
          effect satisfies never
      }
    }
  }

  #onConfirmed({ fromSeqNr, toSeqNr, isEach }: ProducerEffect<A> & { type: 'Confirmed' }): void {
    if (this.queueClient === undefined) this.replyConfirmedUpTo(toSeqNr, isEach)
    else {
      const count = toSeqNr - fromSeqNr + 1
      this.queueClient.storeConfirmed(Array.from({ length: count }, (_, i) => fromSeqNr + i))
    }
  }

  protected restore(state: Restored<A>): void {
    const { currentSeqNr, unconfirmed } = state
    if (unconfirmed.some(({ seqNr }, i) => seqNr !== currentSeqNr - unconfirmed.length + 1 + i)) {
      throw new ActorError(
        'QUEUE_DAMAGED',
        `the durable queue of ${this.producerId} has gaps, so it was written by a work-pulling controller; give each controller its own queue`,
      )
    }
    this.machine = new ProducerWindow(this.settings, this.queueClient !== undefined, state)
    if (this.#consumer !== undefined) this.perform(this.machine.onConsumerRegistered())
  }

  protected unconfirmedPayloads(): readonly Payload<A>[] {
    return this.machine?.unconfirmed.map(({ payload }) => payload) ?? []
  }
}
