import type { ActorRef } from '../refs/actor-ref.ts'
import { ActorError } from '../base/errors.ts'

declare const madeByServiceKey: unique symbol

/** A `ServiceKey` of any message type. */
export interface AnyServiceKey {
  /** Keys of the same name are the same key. */
  readonly name: string
}

/**
 * The key under which actors that accept `M` are registered and found. Keys are compared by name only, so define each
 * once and import it, to keep its message type consistent.
 */
export interface ServiceKey<in out M> extends AnyServiceKey {
  /** A type brand without a runtime value. @internal */
  readonly [madeByServiceKey]: (message: M) => M
}

/** Creates service keys. */
export const ServiceKey: {
  /** Creates a key. An empty `name` throws INVALID_NAME. */
  create<M>(name: string): ServiceKey<M>
} = {
  create: <M>(name: string) => {
    if (name !== '') return { name } as ServiceKey<M>
    throw new ActorError('INVALID_NAME', 'a service key needs a name, got an empty string')
  },
}

/** The actors registered under a key, unordered. */
export interface Listing<in out M> {
  readonly type: 'Listing'
  readonly key: ServiceKey<M>
  /** The actors on reachable nodes. Send to these. */
  readonly serviceInstances: readonly ActorRef<M>[]
  /** All registered actors, including those on unreachable nodes. */
  readonly allServiceInstances: readonly ActorRef<M>[]
  /** False if only reachability has changed since the previous listing. */
  readonly servicesWereAddedOrRemoved: boolean
}

/** Confirms a service's registration. */
export interface Registered<in out M> {
  readonly type: 'Registered'
  readonly key: ServiceKey<M>
  readonly service: ActorRef<M>
}

/** Confirms that a service is no longer registered. */
export interface Deregistered<in out M> {
  readonly type: 'Deregistered'
  readonly key: ServiceKey<M>
  readonly service: ActorRef<M>
}

/**
 * The receptionist's messages. Create them with the `ReceptionistCommand` functions, which check that the types of key,
 * service and reply match.
 */
export type ReceptionistCommand = RegistrationCommand | FindCommand | SubscriptionCommand

interface RegistrationCommand {
  readonly type: 'Register' | 'Deregister'
  readonly key: AnyServiceKey
  readonly service: ActorRef<never>
  readonly replyTo?: ActorRef<never> | undefined
}

interface FindCommand {
  readonly type: 'Find'
  readonly key: AnyServiceKey
  readonly replyTo: ActorRef<never>
}

interface SubscriptionCommand {
  readonly type: 'Subscribe' | 'Unsubscribe'
  readonly key: AnyServiceKey
  readonly subscriber: ActorRef<never>
}

/**
 * Prefer the methods of `Receptionist`, which send the same commands.
 *
 * Creates type-checked receptionist commands, for `context.ask` and tests.
 */
export const ReceptionistCommand: {
  /** Creates the command of `Receptionist.register`. */
  register<M>(
    key: ServiceKey<M>,
    service: ActorRef<M>,
    replyTo?: ActorRef<Registered<M>>,
  ): ReceptionistCommand
  /** Creates the command of `Receptionist.deregister`. */
  deregister<M>(
    key: ServiceKey<M>,
    service: ActorRef<M>,
    replyTo?: ActorRef<Deregistered<M>>,
  ): ReceptionistCommand
  /** Creates a request for the current `Listing`. */
  find<M>(key: ServiceKey<M>, replyTo: ActorRef<Listing<M>>): ReceptionistCommand
  /** Creates the command of `Receptionist.subscribe`. */
  subscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): ReceptionistCommand
  /** Creates the command of `Receptionist.unsubscribe`. */
  unsubscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): ReceptionistCommand
} = {
  register: (key, service, replyTo) => ({ type: 'Register', key, service, replyTo }),
  deregister: (key, service, replyTo) => ({ type: 'Deregister', key, service, replyTo }),
  find: (key, replyTo) => ({ type: 'Find', key, replyTo }),
  subscribe: (key, subscriber) => ({ type: 'Subscribe', key, subscriber }),
  unsubscribe: (key, subscriber) => ({ type: 'Unsubscribe', key, subscriber }),
}
