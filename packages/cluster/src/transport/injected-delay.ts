import type { Network } from '@troupe/actor'

/** The longest delay that `troupe node slow` has put on any link of a local cluster, by the network of a node. */
export const injectedDelayMs: WeakMap<Network, number> = new WeakMap()
