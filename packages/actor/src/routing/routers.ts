import type { Behavior } from '../behavior.ts'
import type { ServiceKey } from '../receptionist/messages.ts'
import { groupRouter, type GroupRouterOptions } from './group-router.ts'
import { poolRouter, type PoolRouterOptions } from './pool-router.ts'

/**
 * Actors that hand each message on to one of several others, their routees. To the sender a router is
 * an actor like any other; replies come from the routee.
 */
export const Routers: {
  /**
   * A router over `size` children (a whole number >= 1, else INVALID_SETTING) that all run `behavior`.
   * They share the value: create mutable state in `Behaviors.setup`. A child that stops is not
   * replaced; the pool stops when none is left.
   */
  pool<M>(size: number, behavior: Behavior<M>, options?: PoolRouterOptions<NoInfer<M>>): Behavior<M>
  /**
   * A router over all actors that are registered with the receptionist under `key`, here or, in a
   * cluster, elsewhere. Messages that come before it knows whom there is wait, 10,000 of them
   * (further ones: dead letter, StashFull); when there is nobody, they are dead letters (NoRoutees),
   * and an ask is refused at once (NO_ROUTEES).
   * What is on its way to a routee that has just stopped is a dead letter as for any other actor.
   */
  group<M>(key: ServiceKey<M>, options?: GroupRouterOptions<NoInfer<M>>): Behavior<M>
} = {
  pool: (size, behavior, options = {}) => poolRouter(size, behavior, options),
  group: (key, options = {}) => groupRouter(key, options),
}
