import { AsyncResource } from 'node:async_hooks'
import type { ActorContext, ActorRef, DeadLetters } from '@troupe/actor'
import { type Gatekeeper, internal, limitHandlers, renewHandlerLimit } from '@troupe/actor/spi'

/** Tells when this node may work for others: the part of `Cluster` that is needed here. */
export interface Permission {
  readonly isFenced: boolean
  isFencedFor(actor: ActorContext<never>): boolean
  whenNotFenced(callback: () => void): void
}

/**
 * The messages that actors of which there is one in the cluster, entities and singletons, were about to
 * handle when their node turned out to have stood still.
 *
 * Such an actor waits with its message, and so with all behind it, until the node is known to be a member
 * still: others may have started it meanwhile. One that is stopped before that loses its message with the
 * rest of its mailbox, to dead letters.
 */
export class HeldMessages<M> {
  /** To stand around each of them. */
  readonly gatekeeper: Gatekeeper<M>
  readonly #deadLetters: Pick<DeadLetters, 'drop'>
  /** One for each actor that waits, by its identity. */
  readonly #held = new Map<
    unknown,
    { readonly message: unknown; readonly actor: ActorRef<never> }
  >()

  constructor(permission: Permission, deadLetters: Pick<DeadLetters, 'drop'>) {
    this.#deadLetters = deadLetters
    this.gatekeeper = {
      letsPass: (context) => !permission.isFencedFor(context),
      keep: (message, context, receive) => {
        const { self } = context
        const { identity } = internal(self)
        this.#held.set(identity, { message, actor: self })
        // The wait is not the handler's: a timeout would fail the actor and lose its state.
        const limitMs = limitHandlers(context, HELD_MS_MAX)
        return new Promise((resolve, reject) => {
          const resume = (): void => {
            if (internal(self).isTerminated) return
            this.#held.delete(identity)
            limitHandlers(context, limitMs)
            renewHandlerLimit(context)
            // This runs in the membership actor's turn, which a failing handler must not stop.
            try {
              resolve(receive(message))
            } catch (error) {
              reject(error as Error)
            }
          }
          permission.whenNotFenced(AsyncResource.bind(resume))
        })
      },
    }
  }

  ended(actor: ActorRef<never>): void {
    const { identity } = internal(actor)
    const held = this.#held.get(identity)
    if (held === undefined) return
    this.#held.delete(identity)
    this.#deadLetters.drop(held.message, actor, 'ActorStopped')
  }

  /** All have ended. */
  allEnded(): void {
    for (const { actor } of this.#held.values()) this.ended(actor)
  }
}

const HELD_MS_MAX = 86_400_000
