import type { ActorRef } from '../refs/actor-ref.ts'
import { reasonOf } from '../base/errors.ts'
import { actorName } from './actor-names.ts'

/** The failures of one of the app's actors on one node. */
export interface ActorFailure {
  /** The actor's name, such as `cart/7` or `mailer/worker`. */
  readonly name: string
  /** How many of its failures led to a restart. */
  readonly restarts: number
  /** The time of the last failure, in epoch milliseconds. */
  readonly at: number
  /** The type of the message that failed last, or `Start`. */
  readonly messageType: string
  readonly error: string
}

/**
 * Keeps the last failure of the actors that failed most recently. It is keyed by name, because a failed sharded actor is
 * replaced by a new one, and a stopped actor is gone.
 */
export class RecentFailures {
  readonly #byName = new Map<string, ActorFailure>()

  get newestFirst(): ActorFailure[] {
    return [...this.#byName.values()].reverse()
  }

  record(
    actor: ActorRef<never>,
    cause: unknown,
    { at, messageType, isRestarted }: { at: number; messageType: string; isRestarted: boolean },
  ): void {
    const name = actorName(actor)
    if (name === undefined) return
    const restarts = (this.#byName.get(name)?.restarts ?? 0) + Number(isRestarted)
    const error = textOf(cause).slice(0, ERROR_LENGTH_MAX)
    this.#byName.delete(name)
    this.#byName.set(name, { name, restarts, at, messageType, error })
    if (this.#byName.size > ACTORS_MAX)
      this.#byName.delete(this.#byName.keys().next().value as string)
  }
}

/**
 * Returns an error's message, followed by those of its causes. A refused connection has its reason only there: its own
 * message is "fetch failed", or is empty if the host has several addresses.
 */
function textOf(thrown: unknown): string {
  let text = reasonOf(thrown)
  try {
    let error = thrown
    for (let depth = 0; depth < CAUSES_MAX && error instanceof Error; depth++) {
      error = error instanceof AggregateError ? error.errors[0] : error.cause
      const reason = error instanceof Error ? reasonOf(error) : ''
      if (!text.includes(reason)) text = text === '' ? reason : `${text}: ${reason}`
    }
    return text || String(thrown)
  } catch {
    // A getter of the app's error has thrown.
    return text
  }
}

const CAUSES_MAX = 8
const ACTORS_MAX = 200
const ERROR_LENGTH_MAX = 500
