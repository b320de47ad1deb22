import type { ActorRef, ActorSystem } from '@troupe/actor'
import { postponeStart } from '@troupe/actor/spi'

/**
 * The progress of each node's app `setup`. A system without an app has no entry.
 *
 * While it is `Running`, the node gets shards only if no other node is ready, and keeps those, because a handoff would
 * erase the memory of their entities. Once it has `Ended`, the singletons of other releases need not wait for this
 * node.
 */
export const appSetups: WeakMap<ActorSystem, 'Running' | 'Ended'> = new WeakMap()

/**
 * Set while a node spawns the actors and shard regions of an app that must wait for its cluster. They route and queue
 * messages, but run none of the app's code until the node calls the functions that they have added here.
 */
export const postponedStarts: WeakMap<ActorSystem, (() => void)[]> = new WeakMap()

/** Starts an actor that has just been spawned only when the node's app may run, and then calls `onStart`. */
export function startWhenAppReady(
  system: ActorSystem,
  ref: ActorRef<never>,
  onStart: () => void,
): void {
  const starts = postponedStarts.get(system)
  if (starts === undefined) onStart()
  else starts.push(postponeStart(ref), onStart)
}
