import type { Network } from '@troupe/actor'

/** The longest delay that `troupe node slow` has put on any link of a local cluster, keyed by each node's network. */
export const injectedDelayMs: WeakMap<Network, number> = new WeakMap()
