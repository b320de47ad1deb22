import type { ActorRef, AskOptions } from '@troupe/actor'
import {
  type ActorCell,
  type InternalRef,
  type LocalRef,
  PromiseRef,
  SystemMessage,
  TempRef,
} from '@troupe/actor/spi'

/** Receives what proxies send to an inlet. */
export interface InletOwner {
  /** `isLocal`: the message comes from this node's proxy, so no link has serialized it. */
  tell(message: unknown, isLocal: boolean): void
  onWatchChanged(proxy: InternalRef, isWatching: boolean): void
}

/**
 * The address at which proxies reach an instance of a singleton: its path, with uid 0. It separates the messages sent
 * through the singleton's ref from those sent to `context.self`, and it outlives the instance.
 */
export class SingletonInlet extends TempRef implements LocalRef {
  readonly path: string
  readonly isPublished = true
  isTerminated = false
  readonly #cell: ActorCell
  readonly #receiver: InletOwner
  readonly #watchers = new Map<unknown, InternalRef>()

  constructor(cell: ActorCell, owner: InletOwner) {
    super()
    this.path = cell.path
    this.#cell = cell
    this.#receiver = owner
  }

  tell(message: unknown, isLocal = false): void {
    this.#receiver.tell(message, isLocal)
  }

  tellSystem({ type, ref }: SystemMessage): void {
    if (ref === undefined) return
    if (type === 'Watch') this.#watchers.set(ref.identity, ref)
    else this.#watchers.delete(ref.identity)
    if (this.isTerminated) this.terminate()
    else this.#receiver.onWatchChanged(ref, type === 'Watch')
  }

  terminate(): void {
    this.isTerminated = true
    for (const each of this.#watchers.values())
      each.tellSystem(new SystemMessage('DeathNotice', this))
    this.#watchers.clear()
  }

  publish(): void {}

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return PromiseRef.ask(this.#cell.system, this, create, options)
  }
}
