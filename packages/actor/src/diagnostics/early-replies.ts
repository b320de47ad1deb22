/** Explains an ask that got `undefined` first and its real reply later. Active only in a system with a tap. */
import type { ActorRef } from '../refs/actor-ref.ts'
import type { Logger } from '../base/logger.ts'

interface Ask {
  readonly path: string
  readonly isPublished: boolean
  readonly target: { readonly path: string }
}

export class EarlyReplyDetector {
  readonly #log: () => Pick<Logger, 'warn'>
  /** The target of each of the latest asks that got `undefined`. A reply from another node has only the ask's path. */
  readonly #targetsByAsk = new Map<unknown, string>()

  constructor(log: () => Pick<Logger, 'warn'>) {
    this.#log = log
  }

  onUndefinedReply(ask: Ask): void {
    this.#targetsByAsk.set(ask, ask.target.path)
    if (ask.isPublished) this.#targetsByAsk.set(ask.path, ask.target.path)
    for (const key of this.#targetsByAsk.keys()) {
      if (this.#targetsByAsk.size <= ASKS_MAX) break
      this.#targetsByAsk.delete(key)
    }
  }

  onLateReply(reply: unknown, ask: ActorRef<never>): void {
    const actor = this.#targetsByAsk.get(ask) ?? this.#targetsByAsk.get(ask.path)
    if (reply === undefined || actor === undefined) return
    this.#log().warn(
      { actor },
      'ask got undefined before its real reply. Behaviors.handle answers every replyTo, even one that the type does not declare. Leave replyTo out of a copy of the request, or return Behaviors.same to reply later',
    )
  }
}

const ASKS_MAX = 100
