import type { ActorSystem } from '@troupe/actor'
import { type ActorCell, ReceptionistCore, type SystemCore } from '@troupe/actor/spi'
import { formatDigest } from '@troupe/crdt'
import { hashName } from '../table/replica-table.ts'

type End = () => void

/**
 * Names a listener by its source and its code. A listener with other code may come from a part of the actor that does
 * not run again, such as a setup outside its supervisor, or a cache that the actor was the first to use.
 */
export function topicOf(source: string, listener: unknown): string {
  return `${source} ${formatDigest(hashName(String(listener)))}`
}

/**
 * Ends the listeners that an actor has added to a topic, when its next instance adds one to that
 * topic. A restart, a passivation and a move to another node all lead to a next instance, which has the same path.
 */
export class ActorListeners {
  readonly #system: ActorSystem
  /** By the actor's path and the topic. */
  readonly #instances = new Map<string, Instance>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /**
   * Calls `subscribe` for the actor whose turn it is, if any, and returns the function that ends the listener. A
   * listener that ends by itself calls `onEnded`.
   */
  add(topic: string, subscribe: (onEnded: End) => End): End {
    const actor = (this.#system as SystemCore).dispatcher.current as ActorCell | null
    if (actor === null) return subscribe(() => {})
    let unsubscribe: End | undefined
    const release = (): void => {
      for (const each of releases) each()
    }
    const end = (): void => {
      release()
      unsubscribe?.()
    }
    const releases = [this.#register(actor, topic, actor, end)]
    // An unnamed child has another path after its parent's restart, so it also belongs to its nearest named ancestor.
    let named = actor
    while (named.name.startsWith('$') && named.parent !== null) named = named.parent
    if (named !== actor) releases.push(this.#register(named, `child ${topic}`, actor, end))
    try {
      unsubscribe = subscribe(release)
    } catch (error) {
      release()
      throw error
    }
    return end
  }

  /** Adds `actor`'s listener to the running instance of `owner`. Returns the function that takes it out again. */
  #register(owner: ActorCell, topic: string, actor: ActorCell, end: End): End {
    const id = `${owner.path} ${topic}`
    const instance = this.#instanceOf(owner, topic, id)
    instance.listeners.set(end, actor)
    return () => {
      instance.listeners.delete(end)
      if (instance.listeners.size > 0 || this.#instances.get(id) !== instance) return
      this.#instances.delete(id)
      this.#claim(owner, topic, undefined)
    }
  }

  /** Returns the record of `owner`'s running instance. Creating it ends the listeners of the previous one. */
  #instanceOf(owner: ActorCell, topic: string, id: string): Instance {
    const { restartCount } = owner
    const previous = this.#instances.get(id)
    if (previous?.owner === owner && previous.restartCount === restartCount) return previous
    const instance: Instance = { owner, restartCount, listeners: new Map() }
    this.#instances.set(id, instance)
    // A child that has outlived its parent's restart keeps its listeners.
    for (const [end, actor] of previous?.listeners ?? [])
      if (actor === owner || actor.isTerminated) end()
    this.#claim(owner, topic, () => {
      this.#instances.delete(id)
      for (const end of instance.listeners.keys()) end()
    })
    return instance
  }

  /** Tells the other nodes of a sharded actor's listeners. Any other actor with the same path there is not a successor. */
  #claim(owner: ActorCell, topic: string, onMoved: End | undefined): void {
    let sharded: ActorCell | null = owner
    while (sharded !== null && !('entityId' in sharded)) sharded = sharded.parent
    if (sharded !== null)
      ReceptionistCore.of(this.#system).claim(`listener ${topic}`, owner, onMoved)
  }
}

interface Instance {
  readonly owner: ActorCell
  readonly restartCount: number
  /** The function that ends each listener, and the actor that added it: `owner` or an unnamed descendant. */
  readonly listeners: Map<End, ActorCell>
}
