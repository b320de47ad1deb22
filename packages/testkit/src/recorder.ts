import type { ActorRef, AskOptions } from '@troupe/actor'
import { ActorError } from '@troupe/actor'

/** An event stream subscriber that records events synchronously, without a mailbox. */
export class Recorder<in out E> implements ActorRef<E> {
  readonly path: string
  readonly #events: E[] = []
  readonly #onEvent: (event: E) => void

  constructor(name: string, onEvent: (event: E) => void = () => {}) {
    this.path = `/testkit/${name}`
    this.#onEvent = onEvent
  }

  get events(): readonly E[] {
    return this.#events
  }

  tell(event: E): void {
    this.#events.push(event)
    this.#onEvent(event)
  }

  ask<Reply>(_create: (replyTo: ActorRef<Reply>) => E, _options: AskOptions): Promise<Reply> {
    return Promise.reject(
      new ActorError('INTERNAL_ERROR', `${this.path} records events and never replies`),
    )
  }

  equals(other: ActorRef<never>): boolean {
    return (other as unknown) === this
  }
}
