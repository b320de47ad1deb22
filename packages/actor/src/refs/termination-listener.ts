import type { ActorRef, AskOptions } from '../actor-ref.ts'
import { ActorError } from '../errors.ts'
import type { LocalRef, SystemMessage } from './internal-ref.ts'

/**
 * Watches one actor, here or on another node, on behalf of code that is not an actor. Understands
 * nothing but the end it waits for.
 */
export class TerminationListener implements LocalRef {
  readonly uid = 0
  readonly isLocal = true
  readonly isTerminated = false
  readonly isPublished = false
  readonly path: string
  readonly #onTermination: () => void

  /** `purpose` tells the listeners apart that watch the same actor of another node. */
  constructor(onTermination: () => void, purpose = 'listener') {
    this.#onTermination = onTermination
    this.path = `/temp/$${purpose}`
  }

  tellSystem(message: SystemMessage): void {
    if (message.type === 'DeathNotice') this.#onTermination()
  }

  tell(): void {}

  /** The end of the watched actor is told by its node, not sent to this path. */
  publish(): void {}

  ask<Reply>(_create: (replyTo: ActorRef<Reply>) => unknown, _options: AskOptions): Promise<Reply> {
    return Promise.reject(new ActorError('INTERNAL_ERROR', 'a termination listener never replies'))
  }

  get identity(): unknown {
    return this
  }

  equals(other: ActorRef<never>): boolean {
    return (other as unknown) === this
  }
}
