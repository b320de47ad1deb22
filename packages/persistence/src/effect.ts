import type { ActorRef } from '@troupe/actor'

/**
 * What a command leads to: made by the functions of the same name, returned by `onCommand`. Plain
 * data, so that a test can look at what a handler returns. `Persisted` is what is written: the next
 * state for durable state, events for event sourcing.
 */
export type Effect<Persisted, State> =
  | Persist<Persisted, State>
  | Delete<Persisted, State>
  | { readonly type: 'None' }
  | { readonly type: 'Reply'; readonly replyTo: ActorRef<never>; readonly message: unknown }
  | { readonly type: 'Stash' }
  | { readonly type: 'Stop' }
  | { readonly type: 'Unhandled' }
  | { readonly type: 'UnstashAll' }

/** Made by `Effect.persist` and `Effect.persistAll`. */
export interface Persist<out Persisted, in State> {
  readonly type: 'Persist'
  /** What is written, together. */
  readonly values: readonly Persisted[]
  /** What is done once it is stored. */
  readonly afterwards: Then<Persisted, State> | undefined
}

/** Made by `Effect.delete`. */
export interface Delete<out Persisted, in State> {
  readonly type: 'Delete'
  /** What is done once nothing is left. */
  readonly afterwards: Then<Persisted, State> | undefined
}

/**
 * Runs when the store has what was written, never before. An effect that it returns is done next;
 * anything else is ignored, as that of any callback.
 */
export type Then<Persisted, State> = (state: State) => Effect<Persisted, State> | void

/** Makes effects. */
export const Effect: {
  /**
   * Writes the next state, or an event, and then calls `then` with the new state: the place to reply.
   * Until that is done the actor takes no other command, unless it has `pipelining`.
   * When the write fails `then` is never called.
   *
   * What is to be written is known where the effect is returned: by `onCommand`, or by a function that says so,
   * `(next: Basket): Effect<Basket, Basket> => Effect.persist(next)`. Elsewhere the compiler asks for `never`,
   * because an effect that is not returned does nothing.
   */
  persist<Persisted = never, State = never>(
    value: NoInfer<Persisted>,
    then?: Then<NoInfer<Persisted>, State>,
  ): Effect<Persisted, State>
  /** The same with several events: all of them are stored, or none. */
  persistAll<Persisted = never, State = never>(
    events: readonly NoInfer<Persisted>[],
    then?: Then<NoInfer<Persisted>, State>,
  ): Effect<Persisted, State>
  /** Deletes what is stored; the state is `empty` again. Then calls `then`. */
  delete<Persisted, State>(then?: Then<Persisted, State>): Effect<Persisted, State>
  /** Replies, and writes nothing. */
  reply<R>(replyTo: ActorRef<R>, message: NoInfer<R>): Effect<never, unknown>
  /** Writes nothing. */
  readonly none: Effect<never, unknown>
  /** Puts the command aside until `unstashAll`. A full stash is a failure (STASH_OVERFLOW). */
  readonly stash: Effect<never, unknown>
  /** Handles the commands that were put aside, oldest first, before any other. */
  readonly unstashAll: Effect<never, unknown>
  /** Stops the actor. Commands that still wait become dead letters. */
  readonly stop: Effect<never, unknown>
  /** Reports that the command was not understood. */
  readonly unhandled: Effect<never, unknown>
} = {
  persist: (value, then) => made({ type: 'Persist', values: [value], afterwards: then }),
  persistAll: (values, then) => made({ type: 'Persist', values, afterwards: then }),
  delete: (then) => made({ type: 'Delete', afterwards: then }),
  reply: (replyTo, message) =>
    made({ type: 'Reply', replyTo: replyTo as ActorRef<never>, message }),
  none: { type: 'None' },
  stash: { type: 'Stash' },
  unstashAll: { type: 'UnstashAll' },
  stop: { type: 'Stop' },
  unhandled: { type: 'Unhandled' },
}

const TYPES: Readonly<Record<AnyEffect['type'], true>> = {
  Persist: true,
  Delete: true,
  None: true,
  Reply: true,
  Stash: true,
  Stop: true,
  Unhandled: true,
  UnstashAll: true,
}

/** Whether it is an effect; a callback may return anything. */
export function isEffect<Persisted, State>(
  value: Effect<Persisted, State> | void,
): value is Effect<Persisted, State> {
  return typeof value === 'object' && value !== null && Object.hasOwn(TYPES, value.type)
}

/**
 * The first effect since `watchEffects`. Handlers are called one at a time, so one place does for all
 * actors of the process.
 */
let firstMade: AnyEffect | undefined

function made<E extends AnyEffect>(effect: E): E {
  firstMade ??= effect
  return effect
}

/** To be called before a handler that is not async; `unreturnedEffect` after it. */
export function watchEffects(): void {
  firstMade = undefined
}

/** An effect that was made meanwhile, and is neither `returned` nor part of it: it does nothing. */
export function unreturnedEffect(returned: unknown): AnyEffect | undefined {
  const effect = firstMade
  firstMade = undefined
  if (effect === undefined || effect === returned) return undefined
  const { values = [] } = (returned ?? {}) as Partial<Persist<unknown, never>>
  const isPart = effect.type === 'Persist' && effect.values.every((each) => values.includes(each))
  return isPart ? undefined : effect
}

type AnyEffect = Effect<unknown, never>
