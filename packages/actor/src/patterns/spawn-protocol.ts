import type { ActorContext, Askable } from '../api/actor-context.ts'
import { checkName } from '../refs/actor-path.ts'
import type { ActorRef, AskOptions } from '../refs/actor-ref.ts'
import type { Behavior, SpawnOptions } from '../api/behavior.ts'
import { Behaviors } from '../api/behaviors.ts'
import { reasonOf } from '../base/errors.ts'

/**
 * A request to start an actor. Create it with `SpawnProtocol.spawn`, which checks that the types of `behavior` and
 * `replyTo` match.
 */
export interface SpawnCommand {
  readonly type: 'Spawn'
  readonly behavior: Behavior<never>
  readonly name?: string | undefined
  readonly options?: SpawnOptions<never> | undefined
  readonly replyTo: ActorRef<never>
}

/** Options for `SpawnProtocol.spawn`. */
export interface SpawnRequest<in M> {
  /** The actor's name. If it is taken, `name-1`, `name-2`, … is used. Default: a generated name. */
  readonly name?: string
  /** The actor's mailbox and timeout options. */
  readonly options?: SpawnOptions<M>
}

/**
 * A guardian that spawns actors on request, for programs that start actors from ordinary code. An application built of
 * actors defines its own guardian instead.
 */
export const SpawnProtocol: {
  /**
   * Creates the behavior, which starts a child for each `Spawn` and replies with its ref. It does not watch the
   * children or stop with them. An invalid request becomes a dead letter (SpawnRefused), and the reason is logged as a
   * warning.
   */
  create(): Behavior<SpawnCommand>
  /** Creates a `Spawn` message. Throws INVALID_NAME for an invalid actor name. */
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
          spawnAndReply(message, context)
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

/** Spawns the requested actor. Catches errors, so that a bad request cannot stop the guardian and its system. */
function spawnAndReply(message: SpawnCommand, context: ActorContext<SpawnCommand>): void {
  const { behavior, name, options, replyTo } = message
  let child: ActorRef<never>
  try {
    child = context.spawn(behavior, name && unusedChildName(name, context), options)
  } catch (error) {
    context.system.deadLetters.drop(message, context.self, 'SpawnRefused')
    context.log.warn({ name, reason: reasonOf(error) }, 'spawn refused')
    return
  }
  ;(replyTo as ActorRef<ActorRef<never>>).tell(child)
}

/** Returns `name`, with a numeric suffix if a running or stopping child already has it. */
function unusedChildName(name: string, context: ActorContext<never>): string {
  if (context.child(name) === undefined) return name
  for (let count = 1; ; count++) {
    const candidate = `${name}-${count}`
    if (context.child(candidate) === undefined) return candidate
  }
}
