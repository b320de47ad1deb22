/** Explains an ask that got `undefined` first and its real reply later. Active only in a system with a tap. */
import type { ActorRef } from '../actor-ref.ts'
import type { PromiseRef } from '../refs/promise-ref.ts'
import type { SystemCore } from '../system/system-core.ts'
import { mistakeLog } from './mistakes.ts'

export class EarlyReplies {
  readonly #system: SystemCore
  /** The target of each of the latest asks that got `undefined`. A reply from another node has only the ask's path. */
  readonly #targets = new Map<unknown, string>()

  constructor(system: SystemCore) {
    this.#system = system
  }

  gotUndefined(ask: PromiseRef): void {
    this.#targets.set(ask, ask.target.path)
    if (ask.isPublished) this.#targets.set(ask.path, ask.target.path)
    for (const key of this.#targets.keys()) {
      if (this.#targets.size <= ASKS_MAX) break
      this.#targets.delete(key)
    }
  }

  cameLate(reply: unknown, ask: ActorRef<never>): void {
    const actor = this.#targets.get(ask) ?? this.#targets.get(ask.path)
    if (reply === undefined || actor === undefined) return
    mistakeLog(this.#system, { log: this.#system.sparingLog, isAdvice: true }).warn(
      { actor },
      'ask got undefined before its real reply. Behaviors.handle answers every replyTo, even one that the type does not declare. Leave replyTo out of a copy of the request, or return Behaviors.same to reply later',
    )
  }
}

const ASKS_MAX = 100
