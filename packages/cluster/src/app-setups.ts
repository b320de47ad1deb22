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
 * The nodes whose app waits for the join and the replicated data, each with the callbacks to run afterwards. Meanwhile
 * the node has refs to the app's actors and routes their messages, but runs none of them.
 */
export const waitingApps: WeakMap<ActorSystem, (() => void)[]> = new WeakMap()

/** Starts an actor that has just been spawned only when the node's app may run, and then calls `onStart`. */
export function startWithApp(system: ActorSystem, ref: ActorRef<never>, onStart: () => void): void {
  const waiting = waitingApps.get(system)
  if (waiting === undefined) onStart()
  else waiting.push(postponeStart(ref), onStart)
}
