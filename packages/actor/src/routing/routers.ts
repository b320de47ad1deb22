import type { Behavior } from '../api/behavior.ts'
import type { ServiceKey } from '../receptionist/messages.ts'
import { groupRouter, type GroupRouterOptions } from './group-router.ts'
import { poolRouter, type PoolRouterOptions } from './pool-router.ts'

/**
 * Creates routers: actors that forward each message to one of several routees. Senders use a router like any other
 * actor, and replies come from the routee.
 */
export const Routers: {
  /**
   * Creates a router with `size` children (an integer >= 1, else INVALID_SETTING). They share `behavior`, so create
   * mutable state in `Behaviors.setup`. A child that stops is not replaced, and the pool stops when none is left.
   */
  pool<M>(size: number, behavior: Behavior<M>, options?: PoolRouterOptions<NoInfer<M>>): Behavior<M>
  /**
   * Creates a router over the local and remote actors registered with the receptionist under `key`. Until the first
   * listing, up to 250,000 messages are buffered, and further ones become dead letters (StashFull). Without routees,
   * messages become dead letters (NoRoutees), and asks fail immediately (NO_ROUTEES). A message to a routee that has
   * just stopped also becomes a dead letter.
   */
  group<M>(key: ServiceKey<M>, options?: GroupRouterOptions<NoInfer<M>>): Behavior<M>
} = {
  pool: (size, behavior, options = {}) => poolRouter(size, behavior, options),
  group: (key, options = {}) => groupRouter(key, options),
}
