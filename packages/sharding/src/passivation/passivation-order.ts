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
 * Who ends first when too many entities run on a node: who got no message for the longest time, who got
 * the fewest since it started, who got one last (for those that are visited in turn), or (`TinyLfu`) who
 * got the fewest lately, with some room for newcomers.
 */
export type PassivationOrder =
  | 'LeastFrequentlyUsed'
  | 'LeastRecentlyUsed'
  | 'MostRecentlyUsed'
  | 'TinyLfu'

export const PASSIVATION_ORDERS: readonly string[] = Object.keys(STRATEGIES)

/** Keeps at most `entitiesMax` entities running. */
export function passivationBy(order: PassivationOrder, entitiesMax: number): PassivationStrategy {
  return new STRATEGIES[order](entitiesMax)
}
