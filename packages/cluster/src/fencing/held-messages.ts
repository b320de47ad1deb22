import { AsyncResource } from 'node:async_hooks'
import type { ActorContext, ActorRef, DeadLetters } from '@troupe/actor'
import { type Gatekeeper, internal, limitHandlers, restartHandlerTimeout } from '@troupe/actor/spi'

/** The part of `Cluster` that reports fencing. */
export interface FenceStatus {
  readonly isFenced: boolean
  isFencedFor(actor: ActorContext<never>): boolean
  whenNotFenced(callback: () => void): void
}

/**
 * Holds the message that each entity or singleton was about to handle when its node was fenced.
 *
 * The actor's whole mailbox waits until the node's membership is confirmed, because another node may have started the
 * same actor. If the actor stops first, the message becomes a dead letter.
 */
export class HeldMessages<M> {
  /** Wraps each entity's or singleton's behavior. */
  readonly gatekeeper: Gatekeeper<M>
  readonly #deadLetters: Pick<DeadLetters, 'drop'>
  /** Each waiting actor's message, by actor identity. */
  readonly #messageByActor = new Map<
    unknown,
    { readonly message: unknown; readonly actor: ActorRef<never> }
  >()

  constructor(permission: FenceStatus, deadLetters: Pick<DeadLetters, 'drop'>) {
    this.#deadLetters = deadLetters
    this.gatekeeper = {
      letsPass: (context) => !permission.isFencedFor(context),
      keep: (message, context, receive) => {
        const { self } = context
        const { identity } = internal(self)
        this.#messageByActor.set(identity, { message, actor: self })
        // Raise the handler timeout while waiting, since it would fail the actor and lose its state.
        const limitMs = limitHandlers(context, HELD_MS_MAX)
        return new Promise((resolve, reject) => {
          const resume = (): void => {
            if (internal(self).isTerminated) return
            this.#messageByActor.delete(identity)
            limitHandlers(context, limitMs)
            restartHandlerTimeout(context)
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

  onActorStopped(actor: ActorRef<never>): void {
    const { identity } = internal(actor)
    const held = this.#messageByActor.get(identity)
    if (held === undefined) return
    this.#messageByActor.delete(identity)
    this.#deadLetters.drop(held.message, actor, 'ActorStopped')
  }

  onAllActorsStopped(): void {
    for (const { actor } of this.#messageByActor.values()) this.onActorStopped(actor)
  }
}

const HELD_MS_MAX = 86_400_000
