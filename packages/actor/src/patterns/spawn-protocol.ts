import type { ActorContext, Askable } from '../actor-context.ts'
import { checkName } from '../refs/actor-path.ts'
import type { ActorRef, AskOptions } from '../actor-ref.ts'
import type { Behavior, SpawnOptions } from '../behavior.ts'
import { Behaviors } from '../behaviors.ts'
import { reasonOf } from '../errors.ts'

/**
 * Asks for an actor to be started. The types of `behavior` and `replyTo` belong together, which this
 * type cannot say: make it with `SpawnProtocol.spawn`.
 */
export interface SpawnCommand {
  readonly type: 'Spawn'
  readonly behavior: Behavior<never>
  readonly name?: string | undefined
  readonly options?: SpawnOptions<never> | undefined
  readonly replyTo: ActorRef<never>
}

/** How an actor is started on request. */
export interface SpawnRequest<in M> {
  /** Its name; if that is taken, `name-1`, `name-2`, … Default: a generated one. */
  readonly name?: string
  /** How it is run. */
  readonly options?: SpawnOptions<M>
}

/**
 * A guardian that starts actors for whoever asks: for programs that are mostly not actors, and want
 * to start some from outside. An application of actors has a guardian of its own instead.
 */
export const SpawnProtocol: {
  /**
   * Starts a child for each `Spawn`, and replies with its ref. It does not watch them and does not stop
   * with them. A request that is not valid is refused: a dead letter (SpawnRefused), and a warning that says why.
   */
  create(): Behavior<SpawnCommand>
  /** The message. Throws INVALID_NAME for a name that no actor may have. */
  spawn<M>(
    behavior: Behavior<M>,
    replyTo: ActorRef<ActorRef<M>>,
    request?: SpawnRequest<NoInfer<M>>,
  ): SpawnCommand
  /** Asks `spawner` for an actor and resolves with its ref. Rejects as an ask does, and with INVALID_NAME. */
  ask<M>(
    spawner: Askable<SpawnCommand>,
    behavior: Behavior<M>,
    request: SpawnRequest<NoInfer<M>> & AskOptions,
  ): Promise<ActorRef<M>>
} = {
  create: () =>
    Behaviors.receive((message, context) => {
      switch (message.type) {
        case 'Spawn':
          start(message, context)
          return Behaviors.same
        default:
          return message.type satisfies never
      }
    }),
  spawn: (behavior, replyTo, { name, options } = {}) => {
    if (name !== undefined) checkName(name)
    return { type: 'Spawn', behavior, name, options, replyTo }
  },
  ask: async <M>(
    spawner: Askable<SpawnCommand>,
    behavior: Behavior<M>,
    request: SpawnRequest<NoInfer<M>> & AskOptions,
  ) =>
    spawner.ask<ActorRef<M>>(
      (replyTo) => SpawnProtocol.spawn<M>(behavior, replyTo, request),
      request,
    ),
}

/** One bad request must not take down the guardian, and with it the system. */
function start(message: SpawnCommand, context: ActorContext<SpawnCommand>): void {
  const { behavior, name, options, replyTo } = message
  let child: ActorRef<never>
  try {
    child = context.spawn(behavior, name && freeName(name, context), options)
  } catch (error) {
    context.system.deadLetters.drop(message, context.self, 'SpawnRefused')
    context.log.warn({ name, reason: reasonOf(error) }, 'spawn refused')
    return
  }
  ;(replyTo as ActorRef<ActorRef<never>>).tell(child)
}

/** Names of actors that still stop are taken as well. */
function freeName(name: string, context: ActorContext<never>): string {
  if (context.child(name) === undefined) return name
  for (let count = 1; ; count++) {
    const candidate = `${name}-${count}`
    if (context.child(candidate) === undefined) return candidate
  }
}
