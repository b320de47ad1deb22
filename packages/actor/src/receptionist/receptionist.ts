import type { ActorRef, AskOptions } from '../refs/actor-ref.ts'
import type { ActorSystem, Extension } from '../api/actor-system.ts'
import { type Claimer, startClaimExchange } from './claims.ts'
import {
  type Deregistered,
  type Listing,
  ReceptionistCommand,
  type Registered,
  ServiceKey,
} from './messages.ts'
import { type LinkCommand, type LocalServices, receptionistActor } from './receptionist-actor.ts'

/** A system's service registry, in which actors are registered and found by key. */
export interface Receptionist {
  /** The receptionist's actor, for `context.ask` and messages made with `ReceptionistCommand`. */
  readonly ref: ActorRef<ReceptionistCommand>
  /**
   * Registers `service`, a local actor, under `key` until it is deregistered or stops. Idempotent. An actor may have
   * many keys. `replyTo` receives `Registered` once the service can be found.
   */
  register<M>(
    key: ServiceKey<M>,
    service: ActorRef<NoInfer<M>>,
    replyTo?: ActorRef<Registered<M>>,
  ): void
  /**
   * Removes `service` from future listings. Actors that found it earlier may still send to it. `replyTo` receives
   * `Deregistered`, even if it was not registered.
   */
  deregister<M>(key: ServiceKey<M>, service: ActorRef<M>, replyTo?: ActorRef<Deregistered<M>>): void
  /** Returns the actors currently registered under `key`. Rejects like `ActorRef.ask`. */
  find<M>(key: ServiceKey<M>, options: AskOptions): Promise<Listing<M>>
  /**
   * Sends `subscriber` the current `Listing`, even if empty, and another after each change, until it unsubscribes or
   * stops. An actor with a different message type can use `context.messageAdapter`.
   */
  subscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void
  /** Ends the subscription. Listings already sent may still arrive. */
  unsubscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void
}

/** Finds the receptionist. */
export const Receptionist: {
  /** Returns the system's single receptionist. */
  get(system: ActorSystem): Receptionist
} = {
  get: (system) => ReceptionistCore.of(system),
}

/** The receptionist's implementation, with internal methods for routers, topics and the cluster. */
export class ReceptionistCore implements Receptionist {
  readonly ref: ActorRef<ReceptionistCommand>
  readonly #ref: ActorRef<ReceptionistCommand | LinkCommand>
  readonly claim: Claimer
  #nodeAddress = ''

  constructor(system: ActorSystem) {
    let claimer: Claimer | undefined
    this.claim = (...args) => (claimer ??= startClaimExchange(system, this.ref))(...args)
    this.#ref = this.ref = system.systemActorOf(receptionistActor(this.claim), 'receptionist')
  }

  static of(system: ActorSystem): ReceptionistCore {
    return system.extension(extension)
  }

  /** This node's cluster address, `host:port`. Empty without a cluster. */
  get nodeAddress(): string {
    return this.#nodeAddress
  }

  /**
   * Connects this receptionist to the cluster. `observer` receives the local services, and sends remote ones to the
   * returned ref. When it stops, the remote services are removed.
   */
  linkToCluster(nodeAddress: string, observer: ActorRef<LocalServices>): ActorRef<LinkCommand> {
    this.#nodeAddress = nodeAddress
    this.#ref.tell({ type: 'Link', observer })
    return this.#ref
  }

  register<M>(key: ServiceKey<M>, service: ActorRef<M>, replyTo?: ActorRef<Registered<M>>): void {
    this.ref.tell({ type: 'Register', key, service, replyTo })
  }

  deregister<M>(
    key: ServiceKey<M>,
    service: ActorRef<M>,
    replyTo?: ActorRef<Deregistered<M>>,
  ): void {
    this.ref.tell({ type: 'Deregister', key, service, replyTo })
  }

  find<M>(key: ServiceKey<M>, options: AskOptions): Promise<Listing<M>> {
    return this.ref.ask(
      (replyTo: ActorRef<Listing<M>>) => ({ type: 'Find', key, replyTo }),
      options,
    )
  }

  subscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void {
    this.ref.tell({ type: 'Subscribe', key, subscriber })
  }

  unsubscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void {
    this.ref.tell({ type: 'Unsubscribe', key, subscriber })
  }
}

const extension: Extension<ReceptionistCore> = {
  name: 'receptionist',
  create: (system) => new ReceptionistCore(system),
}

/**
 * How many messages a group router or topic buffers until its first listing. That listing queues behind a burst that
 * is sent right after the spawn, so the buffer takes as large a burst as a link does.
 */
export const BEFORE_LISTING_MAX = 250_000
