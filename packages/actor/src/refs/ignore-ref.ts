import type { ActorRef, AskOptions } from '../actor-ref.ts'
import { ActorError } from '../errors.ts'
import { internal, type LocalRef } from './internal-ref.ts'
import { printAsText } from './inspect.ts'
import type { SystemCore } from '../system/system-core.ts'

const NAME = 'ignore'

/** The address of nobody: for messages that ask for a reply which nobody wants. It never stops. */
export class IgnoreRef implements LocalRef {
  readonly uid = 0
  readonly isLocal = true
  readonly isTerminated = false
  readonly path: string = `/temp/${NAME}`
  readonly #system: SystemCore
  #isPublished = false

  constructor(system: SystemCore) {
    this.#system = system
  }

  tell(): void {}

  tellSystem(): void {}

  publish(): void {
    if (this.#isPublished) return
    this.#isPublished = true
    this.#system.publish(NAME, this)
  }

  get isPublished(): boolean {
    return this.#isPublished
  }

  ask<Reply>(_create: (replyTo: ActorRef<Reply>) => unknown, _options: AskOptions): Promise<Reply> {
    return Promise.reject(
      new ActorError('ASK_TIMED_OUT', 'ignoreRef never replies; ask an actor instead'),
    )
  }

  get identity(): unknown {
    return this
  }

  equals(other: ActorRef<never>): boolean {
    return internal(other).identity === this
  }

  toString(): string {
    return this.path
  }

  toJSON(): string {
    return this.path
  }
}

printAsText(IgnoreRef)
