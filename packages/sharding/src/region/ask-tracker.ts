import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorSystem, Extension } from '@troupe/actor'
import { addressIn } from '@troupe/actor/spi'

/** What is known about the asks of an entity that a shard handoff waits for. */
export interface Blocker {
  /** It was running when the handoff began. */
  readonly isOriginal: boolean
  /** All its current work started under the tracker, so its asks are recognized. */
  isTracked: boolean
  /** When that work last sent an ask to an entity. */
  askedAt: number | undefined
  /** The type of the message that started that work, and when. */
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
 * Tells asks sent by entities, which a handoff may have to serve, from new requests, which it must buffer.
 * One per node, because entities ask across types.
 *
 * On Node.js 20 an enabled `AsyncLocalStorage` slows down every promise, so the tracker is only on during
 * handoffs that have had to serve an ask.
 */
export class AskTracker {
  isOn = false
  readonly #users = new Set<object>()

  static get(system: ActorSystem): AskTracker {
    return system.extension(trackerExtension)
  }

  /** The tracker is on while any `user` needs it. */
  need(user: object, isNeeded: boolean): void {
    if (isNeeded) this.#users.add(user)
    else this.#users.delete(user)
    if (this.isOn === this.#users.size > 0) return
    this.isOn = !this.isOn
    activeTrackers += this.isOn ? 1 : -1
    if (activeTrackers === 0) current.disable()
  }

  /** Runs an entity's handler. A stopping entity has `onAsk`, called for each ask it sends to an entity. */
  run<T>(onAsk: (() => void) | undefined, handler: () => T): T {
    return this.isOn ? current.run({ onAsk }, handler) : handler()
  }

  /** The origin of a message that the calling code is sending; undefined if it is not an ask. */
  originOf(message: unknown): AskOrigin | undefined {
    try {
      if ((addressIn(message) ?? addressIn([message])) === undefined) return undefined
    } catch {
      // A getter of the message threw, and `tell` must not.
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
export function noteAsk(): void {
  if (activeTrackers > 0) current.getStore()?.onAsk?.()
}
