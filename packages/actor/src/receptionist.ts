import type { ActorRef, AskOptions } from './actor-ref.ts'
import type { ActorSystem, Extension } from './actor-system.ts'
import { type Claimer, startClaims } from './receptionist/claims.ts'
import {
  type Deregistered,
  type Listing,
  ReceptionistCommand,
  type Registered,
  ServiceKey,
} from './receptionist/messages.ts'
import {
  type LinkCommand,
  type LocalServices,
  receptionistActor,
} from './receptionist/receptionist-actor.ts'

/** Where services of a system are registered and found. */
export interface Receptionist {
  /** The actor behind it, for `context.ask` and for messages made with `ReceptionistCommand`. */
  readonly ref: ActorRef<ReceptionistCommand>
  /**
   * Makes `service`, an actor of this system, known under `key`, until it is deregistered or stops.
   * Doing it again changes nothing. One actor may be registered under many keys. `replyTo` hears
   * Registered once others can find it.
   */
  register<M>(
    key: ServiceKey<M>,
    service: ActorRef<NoInfer<M>>,
    replyTo?: ActorRef<Registered<M>>,
  ): void
  /**
   * From then on listings do not contain `service`; it may still get messages of those who found it
   * before. `replyTo` hears Deregistered, also when it was not registered.
   */
  deregister<M>(key: ServiceKey<M>, service: ActorRef<M>, replyTo?: ActorRef<Deregistered<M>>): void
  /** Who is registered now. Rejects as an ask does. */
  find<M>(key: ServiceKey<M>, options: AskOptions): Promise<Listing<M>>
  /**
   * Sends `subscriber` a Listing at once, also an empty one, and another one for each change, until
   * it unsubscribes or stops. For an actor with a protocol of its own: `context.messageAdapter`.
   */
  subscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void
  /** Listings sent before may still arrive. */
  unsubscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): void
}

/** Finds the receptionist. */
export const Receptionist: {
  /** The receptionist of `system`; it has exactly one. */
  get(system: ActorSystem): Receptionist
} = {
  get: (system) => ReceptionistCore.of(system),
}

/** The receptionist as routers, topics and the cluster see it. */
export class ReceptionistCore implements Receptionist {
  readonly ref: ActorRef<ReceptionistCommand>
  readonly #ref: ActorRef<ReceptionistCommand | LinkCommand>
  readonly claim: Claimer
  #nodeAddress = ''

  constructor(system: ActorSystem) {
    let claimer: Claimer | undefined
    this.claim = (...args) => (claimer ??= startClaims(system, this.ref))(...args)
    this.#ref = this.ref = system.systemActorOf(receptionistActor(this.claim), 'receptionist')
  }

  static of(system: ActorSystem): ReceptionistCore {
    return system.extension(extension)
  }

  /** How other nodes know this one, `host:port`; empty in a system without a cluster. */
  get nodeAddress(): string {
    return this.#nodeAddress
  }

  /**
   * Puts the receptionists of a cluster behind this one. `observer` hears of the services here, and
   * tells the ref that is returned of those elsewhere. When it stops, those are forgotten.
   */
  link(nodeAddress: string, observer: ActorRef<LocalServices>): ActorRef<LinkCommand> {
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
