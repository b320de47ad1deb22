import {
  LeastFrequentlyUsed,
  LeastRecentlyUsed,
  MostRecentlyUsed,
  type PassivationStrategy,
} from './passivation-strategy.ts'
import { TinyLfu } from './tiny-lfu.ts'

const STRATEGIES: Readonly<Record<PassivationOrder, new (max: number) => PassivationStrategy>> = {
  LeastFrequentlyUsed,
  LeastRecentlyUsed,
  MostRecentlyUsed,
  TinyLfu,
}

/**
 * Selects the entity to passivate when a node exceeds `entitiesMax`. Each order tries to skip entities with pending
 * work.
 *
 * - `LeastRecentlyUsed`: the one idle the longest.
 * - `LeastFrequentlyUsed`: the one with the fewest messages since it started.
 * - `MostRecentlyUsed`: the one used last, which suits cyclic access.
 * - `TinyLfu`: one with few recent messages, with some room reserved for new entities.
 */
export type PassivationOrder =
  | 'LeastFrequentlyUsed'
  | 'LeastRecentlyUsed'
  | 'MostRecentlyUsed'
  | 'TinyLfu'

export const PASSIVATION_ORDERS: readonly string[] = Object.keys(STRATEGIES)

/** Creates a strategy that keeps at most `entitiesMax` entities running. */
export function strategyFor(order: PassivationOrder, entitiesMax: number): PassivationStrategy {
  return new STRATEGIES[order](entitiesMax)
}
