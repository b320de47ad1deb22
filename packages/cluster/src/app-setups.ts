import type { ActorSystem } from '@troupe/actor'

/**
 * The progress of each node's app `setup`. A system without an app has no entry.
 *
 * While it is `Running`, the node gets shards only if no other node is ready, and keeps those, because a handoff would
 * erase the memory of their entities. Once it has `Ended`, the singletons of other releases need not wait for this
 * node.
 */
export const appSetups: WeakMap<ActorSystem, 'Running' | 'Ended'> = new WeakMap()
