import type { ActorRef, ActorSystem, Extension } from '@troupe/actor'
import { postponeStart } from '@troupe/actor/spi'

/** How far a node has started. The node's app, the singletons, sharding and the receptionist share it. */
export class NodeStart {
  /**
   * The progress of the app's `setup`. Undefined in a system without an app.
   *
   * While it is `Running`, the node gets shards only if no other node is ready, and keeps those, because a handoff would
   * erase the memory of their entities. Once it has `Ended`, the singletons of other releases need not wait for this
   * node.
   */
  appSetup: 'Running' | 'Ended' | undefined = undefined
  /**
   * Set while the node spawns the actors and shard regions of an app that must wait for its cluster. They route and
   * queue messages, but run none of the app's code until the node calls the functions that they have added here.
   */
  postponed: (() => void)[] | undefined = undefined
  /** Whether the node has yet to learn the other members' service registrations, and so is not ready. */
  lacksServices = false

  static get(system: ActorSystem): NodeStart {
    return system.extension(extension)
  }

  /** Starts an actor that has just been spawned only when the node's app may run, and then calls `onStart`. */
  startWhenAppReady(ref: ActorRef<never>, onStart: () => void): void {
    if (this.postponed === undefined) onStart()
    else this.postponed.push(postponeStart(ref), onStart)
  }
}

const extension: Extension<NodeStart> = { name: 'troupe-node-start', create: () => new NodeStart() }
