import { ActorError } from '../base/errors.ts'
import type { Random } from '../platform/platform.ts'
import {
  ConsistentHashingLogic,
  RandomLogic,
  RoundRobinLogic,
  type RoutingLogic,
} from './routing-logic.ts'

/** Defines how a router selects routees. Routers can share a strategy, because each creates its own logic. */
export interface RoutingStrategy<in M> {
  /** Creates one router's logic. `random` returns an independent generator from the platform. */
  create(random: () => Random): RoutingLogic<M>
}

/** How `RoutingStrategy.consistentHashing` spreads keys. */
export interface ConsistentHashingOptions {
  /**
   * Points per routee on the hash ring, 1 to 10,000. Default 128, at which the busiest routee gets about a fifth more
   * than average. More points spread keys more evenly, but slow down routee changes.
   */
  readonly virtualNodes?: number
}

/** The strategies for `Routers.pool` and `Routers.group`. */
export const RoutingStrategy: {
  /** Selects routees in turn. The default for pools. */
  roundRobin(): RoutingStrategy<unknown>
  /**
   * Selects routees uniformly at random. The default for groups, because many round-robin routers would all flood the
   * same first routee.
   */
  random(): RoutingStrategy<unknown>
  /**
   * Sends messages with the same key to the same routee, from every node. When a routee is added or removed, most keys
   * keep theirs. `keyOf` must not throw.
   */
  consistentHashing<M>(
    keyOf: (message: M) => string,
    options?: ConsistentHashingOptions,
  ): RoutingStrategy<M>
} = {
  roundRobin: () => ({ create: () => new RoundRobinLogic() }),
  random: () => ({ create: (random) => new RandomLogic(random()) }),
  consistentHashing: (keyOf, { virtualNodes = 128 } = {}) => {
    if (!(Number.isSafeInteger(virtualNodes) && virtualNodes >= 1 && virtualNodes <= 10_000)) {
      throw new ActorError(
        'INVALID_SETTING',
        `virtualNodes must be a whole number from 1 to 10000, got ${virtualNodes}`,
      )
    }
    return { create: () => new ConsistentHashingLogic(keyOf, virtualNodes) }
  },
}
