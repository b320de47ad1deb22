import type { ActorRef } from '../actor-ref.ts'
import { ActorError } from '../errors.ts'

declare const madeByServiceKey: unique symbol

/** Any key, whatever its protocol. */
export interface AnyServiceKey {
  /** Keys of the same name are the same key. */
  readonly name: string
}

/**
 * Names a service: what its actors understand, and what they are found by. Two keys of the same name
 * are the same key; that they name the same protocol is up to you, so make each key once and import it.
 */
export interface ServiceKey<in out M> extends AnyServiceKey {
  /** Carries the type; has no value. @internal */
  readonly [madeByServiceKey]: (message: M) => M
}

/** Makes keys. */
export const ServiceKey: {
  /** `name`: any text but the empty one (INVALID_NAME). */
  create<M>(name: string): ServiceKey<M>
} = {
  create: <M>(name: string) => {
    if (name !== '') return { name } as ServiceKey<M>
    throw new ActorError('INVALID_NAME', 'a service key needs a name, got an empty string')
  },
}

/** Who serves a key, in no particular order. */
export interface Listing<in out M> {
  readonly type: 'Listing'
  readonly key: ServiceKey<M>
  /** Those on reachable nodes: whom to send to. */
  readonly serviceInstances: readonly ActorRef<M>[]
  /** Also those on nodes that are unreachable at the moment. */
  readonly allServiceInstances: readonly ActorRef<M>[]
  /** False when this listing differs from the one before only in who is reachable. */
  readonly servicesWereAddedOrRemoved: boolean
}

/** The service is registered. */
export interface Registered<in out M> {
  readonly type: 'Registered'
  readonly key: ServiceKey<M>
  readonly service: ActorRef<M>
}

/** The service is not registered any more. */
export interface Deregistered<in out M> {
  readonly type: 'Deregistered'
  readonly key: ServiceKey<M>
  readonly service: ActorRef<M>
}

/**
 * What the receptionist understands. The types of key, service and replies belong together, which a
 * union cannot say: make these with the functions of `ReceptionistCommand`.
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

/** Makes commands whose parts fit: for `context.ask`, and for tests. The methods of `Receptionist` send the same ones. */
export const ReceptionistCommand: {
  /** As `Receptionist.register`. */
  register<M>(
    key: ServiceKey<M>,
    service: ActorRef<M>,
    replyTo?: ActorRef<Registered<M>>,
  ): ReceptionistCommand
  /** As `Receptionist.deregister`. */
  deregister<M>(
    key: ServiceKey<M>,
    service: ActorRef<M>,
    replyTo?: ActorRef<Deregistered<M>>,
  ): ReceptionistCommand
  /** Asks for one Listing: who is registered now. */
  find<M>(key: ServiceKey<M>, replyTo: ActorRef<Listing<M>>): ReceptionistCommand
  /** As `Receptionist.subscribe`. */
  subscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): ReceptionistCommand
  /** As `Receptionist.unsubscribe`. */
  unsubscribe<M>(key: ServiceKey<M>, subscriber: ActorRef<Listing<M>>): ReceptionistCommand
} = {
  register: (key, service, replyTo) => ({ type: 'Register', key, service, replyTo }),
  deregister: (key, service, replyTo) => ({ type: 'Deregister', key, service, replyTo }),
  find: (key, replyTo) => ({ type: 'Find', key, replyTo }),
  subscribe: (key, subscriber) => ({ type: 'Subscribe', key, subscriber }),
  unsubscribe: (key, subscriber) => ({ type: 'Unsubscribe', key, subscriber }),
}
