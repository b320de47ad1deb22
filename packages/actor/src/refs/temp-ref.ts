import type { ActorRef, AskOptions } from './actor-ref.ts'
import { ActorError } from '../base/errors.ts'
import { internal, type LocalRef, setCustomInspect, type SystemMessage } from './internal-ref.ts'

/** A local ref under `/temp` that is not an actor. It equals only itself, and prints as its path. */
export abstract class TempRef {
  readonly uid = 0
  readonly isLocal = true
  abstract readonly path: string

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

setCustomInspect(TempRef)

const NAME = 'ignore'

/** A ref that discards all messages, for unwanted replies. It never terminates. */
export class IgnoreRef extends TempRef implements LocalRef {
  readonly isTerminated = false
  readonly path: string = `/temp/${NAME}`
  readonly #publish: (name: string, ref: LocalRef) => void
  #isPublished = false

  constructor(publish: (name: string, ref: LocalRef) => void) {
    super()
    this.#publish = publish
  }

  tell(): void {}

  tellSystem(): void {}

  publish(): void {
    if (this.#isPublished) return
    this.#isPublished = true
    this.#publish(NAME, this)
  }

  get isPublished(): boolean {
    return this.#isPublished
  }

  ask<Reply>(_create: (replyTo: ActorRef<Reply>) => unknown, _options: AskOptions): Promise<Reply> {
    return Promise.reject(
      new ActorError('ASK_TIMED_OUT', 'ignoreRef never replies; ask an actor instead'),
    )
  }
}

/**
 * Watches one local or remote actor on behalf of code that is not an actor. It ignores everything but the termination.
 */
export class TerminationListener extends TempRef implements LocalRef {
  readonly isTerminated = false
  readonly isPublished = false
  readonly path: string
  readonly #onTermination: () => void

  /** `purpose` distinguishes listeners that watch the same remote actor. */
  constructor(onTermination: () => void, purpose = 'listener') {
    super()
    this.#onTermination = onTermination
    this.path = `/temp/$${purpose}`
  }

  tellSystem(message: SystemMessage): void {
    if (message.type === 'DeathNotice') this.#onTermination()
  }

  tell(): void {}

  /** Does nothing, because remote terminations are not delivered by path. */
  publish(): void {}

  ask<Reply>(_create: (replyTo: ActorRef<Reply>) => unknown, _options: AskOptions): Promise<Reply> {
    return Promise.reject(new ActorError('INTERNAL_ERROR', 'a termination listener never replies'))
  }
}
