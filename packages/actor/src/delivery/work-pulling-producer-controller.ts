import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import type { Behavior } from '../behavior.ts'
import { Behaviors } from '../behaviors.ts'
import { Receptionist } from '../receptionist.ts'
import type { Listing, ServiceKey } from '../receptionist/messages.ts'
import { internal } from '../refs/internal-ref.ts'
import type { Signal } from '../signal.ts'
import { checkNames } from '../system/unknown-name.ts'
import type { DurableState } from './durable-producer-queue.ts'
import {
  type ConsumerControllerCommand,
  type RegisterConsumer,
  type Request,
  type RequestNext,
  sequenced,
} from './messages.ts'
import { PRODUCER_OPTIONS, type ProducerControllerOptions } from './producer-controller.ts'
import { type Accept, ProducerPort } from './producer-port.ts'
import { QueueClient, type QueueEvent } from './queue-client.ts'
import { type ProducerControllerSettings, producerControllerSettings } from './settings.ts'
import { WorkDistribution, type WorkEffect } from './work-distribution.ts'

/** What a work-pulling producer's controller understands. */
export type WorkPullingCommand<A> =
  /** Ask this actor for messages, one `RequestNext` at a time. The controller stops when it does. */
  | { readonly type: 'Start'; readonly producer: ActorRef<RequestNext<A>> }
  | { readonly type: 'GetWorkerStats'; readonly replyTo: ActorRef<WorkerStats> }
  | RegisterConsumer<A>
  | Request

/** How things stand at the moment. */
export interface WorkerStats {
  readonly type: 'WorkerStats'
  readonly workers: number
  /** Messages that no worker has. */
  readonly waiting: number
  /** Messages that are not confirmed, those that wait included. */
  readonly unconfirmed: number
}

/**
 * The consumer controllers of the workers: found with the receptionist under a key, or told by
 * somebody who knows. That one gets the address to tell, each time that they change, all that are there.
 */
export type WorkerSource<A> =
  | ServiceKey<ConsumerControllerCommand<A>>
  | ((listener: ActorRef<Workers<A>>) => void)

/** All workers that are there. */
export interface Workers<in out A> {
  readonly type: 'Workers'
  readonly workers: readonly ActorRef<ConsumerControllerCommand<A>>[]
}

/** Makes controllers of producers whose messages any worker may take. */
export const WorkPullingProducerController: {
  /**
   * The sending end of reliable delivery to whichever worker has time: see docs/delivery.md. Each
   * worker serves one such producer at a time.
   *
   * Do not have it restarted by supervision: let it stop, and start another one. When it stops without
   * a durable queue, every message that is not confirmed becomes a dead letter (Unconfirmed).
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
    checkNames(options, PRODUCER_OPTIONS)
    const settings = producerControllerSettings(options.settings)
    return Behaviors.setup<Message<A>>((context) => {
      const driver = new WorkPullingDriver(context, producerId, options, settings)
      subscribe(context, workers)
      return Behaviors.receive<Message<A>>(
        (message) => driver.handle(message),
        (signal) => driver.signalled(signal),
      )
    })
  },
}

type Message<A> =
  | WorkPullingCommand<A>
  | Accept<A>
  | QueueEvent<A>
  | Workers<A>
  | { readonly type: 'ResendFirst'; readonly worker: string }

type WorkerRef<A> = ActorRef<ConsumerControllerCommand<A>>

function subscribe<A>(context: ActorContext<Message<A>>, workers: WorkerSource<A>): void {
  if (typeof workers === 'function') {
    workers(context.self)
    return
  }
  const listener = context.messageAdapter<Listing<ConsumerControllerCommand<A>>>(
    // Also those that cannot be reached at the moment: what they have is not given to others yet.
    ({ allServiceInstances }) => ({ type: 'Workers', workers: allServiceInstances }),
  )
  Receptionist.get(context.system).subscribe(workers, listener)
}

class WorkPullingDriver<A> {
  readonly #context: ActorContext<Message<A>>
  readonly #producerId: string
  readonly #settings: ProducerControllerSettings
  readonly #port: ProducerPort<A>
  readonly #queue: QueueClient<A> | undefined
  /** Each worker under the incarnation of its stream, which is how it calls us. */
  readonly #workers = new Map<string, WorkerRef<A>>()
  readonly #incarnations = new Map<unknown, string>()
  /** Undefined until the durable queue is loaded. */
  #works: WorkDistribution<A> | undefined

  constructor(
    context: ActorContext<Message<A>>,
    producerId: string,
    { chunking, durableQueue }: ProducerControllerOptions<A>,
    settings: ProducerControllerSettings,
  ) {
    this.#context = context
    this.#producerId = producerId
    this.#settings = settings
    this.#port = new ProducerPort(context, {
      producerId,
      chunking,
      durableQueue,
      partsMax: settings.bufferMax,
    })
    if (durableQueue === undefined) this.#works = new WorkDistribution(settings)
    else {
      this.#queue = new QueueClient(context, durableQueue, settings)
      this.#queue.load()
    }
  }

  handle(message: Message<A>): Behavior<Message<A>> {
    switch (message.type) {
      case 'Start':
        this.#port.start(message.producer)
        this.#perform(this.#works?.started())
        return Behaviors.same
      case 'Workers':
        this.#listed(message.workers)
        return Behaviors.same
      case 'RegisterConsumer': {
        const incarnation = this.#incarnations.get(internal(message.consumer).identity)
        if (incarnation !== undefined) this.#perform(this.#works?.workerRegistered(incarnation))
        return Behaviors.same
      }
      case 'Request':
        this.#perform(this.#works?.request(message.incarnation, message))
        return Behaviors.same
      case 'Accept':
        this.#accept(message)
        return Behaviors.same
      case 'ResendFirst':
        this.#perform(this.#works?.resendFirst(message.worker))
        return Behaviors.same
      case 'GetWorkerStats':
        message.replyTo.tell(this.#stats())
        return Behaviors.same
      case 'Loaded':
        this.#loaded(message.state)
        return Behaviors.same
      case 'Stored':
        for (const { seqNr } of message.entries) this.#port.receipt(seqNr)
        this.#perform(this.#works?.stored(message.entries))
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
      case 'ChildFailed': {
        if (this.#port.isProducer(signal.ref)) return Behaviors.stopped
        const incarnation = this.#incarnations.get(internal(signal.ref).identity)
        if (incarnation !== undefined) this.#lost(incarnation)
        return Behaviors.same
      }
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

  // ---- workers ----

  #listed(refs: readonly WorkerRef<A>[]): void {
    const listed = new Set(refs.map((ref) => internal(ref).identity))
    for (const [incarnation, ref] of this.#workers) {
      if (listed.has(internal(ref).identity)) continue
      this.#context.unwatch(ref)
      this.#lost(incarnation)
    }
    for (const ref of refs) {
      const { identity } = internal(ref)
      if (this.#incarnations.has(identity)) continue
      const incarnation = this.#context.system.platform.random.id()
      this.#incarnations.set(identity, incarnation)
      this.#workers.set(incarnation, ref)
      this.#context.watch(ref)
      this.#perform(this.#works?.workerAdded(incarnation))
    }
  }

  /** What it had goes to others. */
  #lost(incarnation: string): void {
    const ref = this.#workers.get(incarnation)
    if (ref === undefined) return
    this.#workers.delete(incarnation)
    this.#incarnations.delete(internal(ref).identity)
    this.#context.timers.cancel(`first ${incarnation}`)
    this.#perform(this.#works?.workerLost(incarnation))
  }

  // ---- works ----

  #accept({ message, replyTo }: Accept<A>): void {
    const works = this.#works
    const payloads = this.#port.accept(message, replyTo, works)
    if (works === undefined || payloads === undefined) return
    const effects = works.accept(payloads)
    if (replyTo !== undefined) this.#port.promise(works.currentSeqNr, replyTo)
    this.#perform(effects)
  }

  #perform(effects: readonly WorkEffect<A>[] = []): void {
    const { self, timers } = this.#context
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#port.send(
            effect.entry.payload,
            this.#workers.get(effect.worker),
            sequenced(effect, {
              producerId: this.#producerId,
              incarnation: effect.worker,
              producer: self,
            }),
          )
          break
        case 'RequestNext':
          if (this.#works !== undefined) this.#port.requestNext(this.#works)
          break
        case 'Store':
          this.#queue?.storeSent(effect.entries)
          break
        case 'Done':
          this.#done(effect)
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

  #done({ work, isCertain }: WorkEffect<A> & { type: 'Done' }): void {
    const { seqNr, payloads } = work
    if (this.#queue !== undefined) {
      this.#queue.storeConfirmed(payloads.map((_, i) => seqNr - payloads.length + 1 + i))
    } else if (isCertain) this.#port.receipt(seqNr)
    else this.#port.forget(seqNr)
  }

  #loaded(state: DurableState<A>): void {
    const works = new WorkDistribution(this.#settings, true, state)
    this.#works = works
    for (const incarnation of this.#workers.keys()) this.#perform(works.workerAdded(incarnation))
    if (this.#port.hasProducer) this.#perform(works.started())
  }

  #stats(): WorkerStats {
    return {
      type: 'WorkerStats',
      workers: this.#workers.size,
      waiting: this.#works?.waiting ?? 0,
      unconfirmed: this.#works?.unconfirmed.length ?? 0,
    }
  }

  #end(): void {
    if (this.#queue !== undefined) this.#queue.end()
    else {
      const works = this.#works?.unconfirmed ?? []
      this.#port.dropUnconfirmed(works.flatMap(({ payloads }) => payloads))
    }
  }
}
