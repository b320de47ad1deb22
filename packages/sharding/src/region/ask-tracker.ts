import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorSystem, Extension } from '@troupe/actor'
import { replyRefIn } from '@troupe/actor/spi'

/** Tracks the asks of an entity that a shard handoff is waiting for. */
export interface Blocker {
  /** Whether the entity was running when the handoff began. */
  readonly isOriginal: boolean
  /** Whether all the entity's current work started under `AskTracker`, so that its asks are recognized. */
  isTracked: boolean
  /** When the entity's current work last sent an ask to an entity. */
  askedAt: number | undefined
  /** The type and start time of the message being handled. */
  handling?: { readonly type: string; readonly since: number }
}

/**
 * Where an ask comes from. `Awaited`: a stopping entity. `External`: code outside any entity. `Other`: another
 * entity, or unknown.
 */
export type AskOrigin = 'Awaited' | 'Other' | 'External'

const current = new AsyncLocalStorage<{ readonly onAsk: (() => void) | undefined }>()
let activeTrackers = 0

/**
 * Distinguishes asks sent by entities, which a handoff may have to serve, from new requests, which it must buffer.
 * There is one tracker per node, because entities ask across types.
 *
 * Tracking adds more than half to the cost of a local sharded ask, so the tracker is only turned on when a
 * handoff, on this node or a peer, starts serving buffered asks.
 */
export class AskTracker {
  isOn = false
  readonly #neededBy = new Set<object>()

  static get(system: ActorSystem): AskTracker {
    return system.extension(trackerExtension)
  }

  /** Adds or removes a component that needs the tracker. The tracker is on while there is one. */
  setNeededBy(component: object, isNeeded: boolean): void {
    if (isNeeded) this.#neededBy.add(component)
    else this.#neededBy.delete(component)
    if (this.isOn === this.#neededBy.size > 0) return
    this.isOn = !this.isOn
    activeTrackers += this.isOn ? 1 : -1
    if (activeTrackers === 0) current.disable()
  }

  /**
   * Runs an entity's handler with ask tracking. `onAsk` is set for a stopping entity, and is called whenever it asks an
   * entity.
   */
  runTracked<T>(onAsk: (() => void) | undefined, handler: () => T): T {
    return this.isOn ? current.run({ onAsk }, handler) : handler()
  }

  /** Classifies the message that the calling code is sending. Returns undefined if it is not an ask. */
  originOf(message: unknown): AskOrigin | undefined {
    try {
      if ((replyRefIn(message) ?? replyRefIn([message])) === undefined) return undefined
    } catch {
      // A getter of the message threw, but `tell` must never throw.
      return undefined
    }
    if (!this.isOn) return 'Other'
    const handler = current.getStore()
    if (handler === undefined) return 'External'
    return handler.onAsk === undefined ? 'Other' : 'Awaited'
  }
}

const trackerExtension: Extension<AskTracker> = {
  name: 'sharding ask tracker',
  create: () => new AskTracker(),
}

/** Records that the calling code sends an ask to an entity. */
export function recordAskSent(): void {
  if (activeTrackers > 0) current.getStore()?.onAsk?.()
}
