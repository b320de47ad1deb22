import type { ActorContext } from '../api/actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { Receptionist } from '../receptionist/receptionist.ts'
import type { Listing, ServiceKey } from '../receptionist/messages.ts'
import { internal } from '../refs/internal-ref.ts'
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
import type { Payload, Restored } from './producer-window.ts'
import { producerControllerSettings } from './settings.ts'
import { WorkDistribution, type WorkEffect } from './work-distribution.ts'

/** The messages of a work-pulling producer controller. */
export type WorkPullingCommand<A> =
  /**
   * Starts requesting messages from `producer`, one `RequestNext` at a time. The controller stops when `producer` does.
   */
  | { readonly type: 'Start'; readonly producer: ActorRef<RequestNext<A>> }
  | { readonly type: 'GetWorkerStats'; readonly replyTo: ActorRef<WorkerStats> }
  | RegisterConsumer<A>
  | Request

/** The reply to `GetWorkerStats`. */
export interface WorkerStats {
  readonly type: 'WorkerStats'
  readonly workers: number
  /** The number of unassigned messages. */
  readonly waiting: number
  /** The number of unconfirmed messages, including unassigned ones. */
  readonly unconfirmed: number
}

/**
 * Locates the workers' consumer controllers: either a receptionist key, or a function that sends `listener` the full
 * list whenever it changes.
 */
export type WorkerSource<A> =
  | ServiceKey<ConsumerControllerCommand<A>>
  | ((listener: ActorRef<Workers<A>>) => void)

/** The full list of current workers. */
export interface Workers<in out A> {
  readonly type: 'Workers'
  readonly workers: readonly ActorRef<ConsumerControllerCommand<A>>[]
}

/** Creates producer controllers that distribute messages among workers. */
export const WorkPullingProducerController: {
  /**
   * Creates the sending end of reliable delivery to any available worker; see docs/runtime/delivery.md. Each worker serves one
   * producer at a time.
   *
   * Do not restart the controller through supervision: let it stop, and start another. If it stops without a durable
   * queue, unconfirmed messages become dead letters (Unconfirmed).
   */
  create<A>(
    producerId: string,
    workers: WorkerSource<A>,
    options?: ProducerControllerOptions<A>,
  ): Behavior<WorkPullingCommand<A>>
} = {
  create: <A>(
    producerId: string,
    workers: WorkerSource<A>,
    options: ProducerControllerOptions<A> = {},
  ) => {
    checkKnownOptions(options, PRODUCER_OPTIONS)
    checkNotUndefined(options, 'durableQueue')
    const settings = producerControllerSettings(options.settings)
    return Behaviors.setup<Message<A> | DriverMessage<A>>((context) => {
      const behavior = new WorkPullingDriver(context, producerId, options, settings).start()
      subscribe(context, workers)
      return behavior
    })
  },
}

type Message<A> =
  | Exclude<WorkPullingCommand<A>, { readonly type: 'Start' }>
  | Workers<A>
  | { readonly type: 'ResendFirst'; readonly worker: string }

type WorkerRef<A> = ActorRef<ConsumerControllerCommand<A>>

function subscribe<A>(context: ActorContext<Message<A>>, workers: WorkerSource<A>): void {
  if (typeof workers === 'function') {
    workers(context.self)
    return
  }
  const listener = context.messageAdapter<Listing<ConsumerControllerCommand<A>>>(
    // Include unreachable workers, so that their jobs are not reassigned yet.
    ({ allServiceInstances }) => ({ type: 'Workers', workers: allServiceInstances }),
  )
  Receptionist.get(context.system).subscribe(workers, listener)
}

class WorkPullingDriver<A> extends ProducerDriver<
  A,
  Message<A>,
  WorkEffect<A>,
  WorkDistribution<A>
> {
  /** The workers, by the stream incarnation that their requests carry. */
  readonly #workers = new Map<string, WorkerRef<A>>()
  readonly #incarnations = new Map<unknown, string>()

  protected handle(message: Message<A>): Behavior<Message<A> | DriverMessage<A>> {
    switch (message.type) {
      case 'Workers':
        this.#onWorkersListed(message.workers)
        return Behaviors.same
      case 'RegisterConsumer': {
        const incarnation = this.#incarnations.get(internal(message.consumer).identity)
        if (incarnation !== undefined) this.perform(this.machine?.onWorkerRegistered(incarnation))
        return Behaviors.same
      }
      case 'Request':
        this.perform(this.machine?.onRequest(message.incarnation, message))
        return Behaviors.same
      case 'ResendFirst':
        this.perform(this.machine?.resendFirst(message.worker))
        return Behaviors.same
      case 'GetWorkerStats':
        message.replyTo.tell(this.#stats())
        return Behaviors.same
      default:
        return message satisfies never
    }
  }

  // ---- workers ----

  #onWorkersListed(refs: readonly WorkerRef<A>[]): void {
    const listed = new Set(refs.map((ref) => internal(ref).identity))
    for (const ref of this.#workers.values()) {
      if (listed.has(internal(ref).identity)) continue
      this.context.unwatch(ref)
      this.onTerminated(ref)
    }
    for (const ref of refs) {
      const { identity } = internal(ref)
      if (this.#incarnations.has(identity)) continue
      const incarnation = this.context.system.platform.random.id()
      this.#incarnations.set(identity, incarnation)
      this.#workers.set(incarnation, ref)
      this.context.watch(ref)
      this.perform(this.machine?.onWorkerAdded(incarnation))
    }
  }

  /** Removes a worker, and reassigns its unconfirmed jobs. */
  protected onTerminated(ref: ActorRef<never>): void {
    const incarnation = this.#incarnations.get(internal(ref).identity)
    if (incarnation === undefined) return
    this.#workers.delete(incarnation)
    this.#incarnations.delete(internal(ref).identity)
    this.context.timers.cancel(`first ${incarnation}`)
    this.perform(this.machine?.onWorkerLost(incarnation))
  }

  // ---- jobs ----

  protected perform(effects: readonly WorkEffect<A>[] = []): void {
    const { timers } = this.context
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.send(effect, this.#workers.get(effect.worker), effect.worker)
          break
        case 'RequestNext':
          this.requestNext()
          break
        case 'Store':
          this.queueClient?.storeSent(effect.entries)
          break
        case 'Done':
          this.#onJobDone(effect)
          break
        case 'ResendFirstIn': {
          const { worker, delayMs } = effect
          timers.startSingleTimer(`first ${worker}`, { type: 'ResendFirst', worker }, delayMs)
          break
        }
        default:
          effect satisfies never
      }
    }
  }

  #onJobDone({ work, isCertain }: WorkEffect<A> & { type: 'Done' }): void {
    const { seqNr, payloads } = work
    if (this.queueClient !== undefined) {
      this.queueClient.storeConfirmed(payloads.map((_, i) => seqNr - payloads.length + 1 + i))
    } else if (isCertain) this.replyConfirmed(seqNr)
    else this.discardConfirmationRef(seqNr)
  }

  protected restore(state: Restored<A>): void {
    const works = new WorkDistribution(this.settings, this.queueClient !== undefined, state)
    this.machine = works
    for (const incarnation of this.#workers.keys()) this.perform(works.onWorkerAdded(incarnation))
  }

  #stats(): WorkerStats {
    return {
      type: 'WorkerStats',
      workers: this.#workers.size,
      waiting: this.machine?.unassignedCount ?? 0,
      unconfirmed: this.machine?.unconfirmed.length ?? 0,
    }
  }

  protected unconfirmedPayloads(): readonly Payload<A>[] {
    return this.machine?.unconfirmed.flatMap(({ payloads }) => payloads) ?? []
  }
}
