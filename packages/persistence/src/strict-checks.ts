import type { ActorContext } from '@troupe/actor'
import { actorName, topLevelNameOf, mistakeLog, tracerOf } from '@troupe/actor/spi'
import { type Effect, isEffect } from './effect.ts'

interface Checked<Command, Persisted, State> {
  readonly id: string
  readonly epoch?: number
  readonly onCommand: (
    state: State,
    command: Command,
    context: ActorContext<Command>,
  ) => Effect<Persisted, State> | Promise<Effect<Persisted, State>>
}

/** In a test with `strict: 'warnings'`, checks the actor's id, and returns an `onCommand` that checks its state. */
export function strictHandler<Command, Persisted, State>(
  recipe: Checked<Command, Persisted, State>,
  { system, self }: ActorContext<Command>,
): Checked<Command, Persisted, State>['onCommand'] | undefined {
  const { isStrict, storedBy } = tracerOf(system)?.listener ?? {}
  const actor = isStrict ? actorName(self) : undefined
  if (storedBy === undefined || actor === undefined) return undefined
  const { id } = recipe
  const log = mistakeLog(system, { log: null, subject: topLevelNameOf(actor) })
  // Check only sharded actors and singletons, which have an epoch and a stable name.
  if (recipe.epoch !== undefined) {
    const other = storedBy.get(id) ?? actor
    if (other !== actor && topLevelNameOf(other) === topLevelNameOf(actor))
      log.warn(
        { id, actors: `${other}, ${actor}` },
        "two actors use one persistence id, so they overwrite or stop each other. Make the entity's id part of it",
      )
    if (storedBy.size < IDS_MAX) storedBy.set(id, actor)
  }
  return (state, command, context) => {
    const before = textOf(state)
    const check = (effect: Effect<Persisted, State>): void => {
      const writes = isEffect(effect) && (effect.type === 'Persist' || effect.type === 'Delete')
      if (!writes && textOf(state) !== before)
        log.warn(
          { actor },
          'stored state was changed in place without a write, so a restart loses the change. Return Effect.persist with the new state or event',
        )
    }
    const effect = recipe.onCommand(state, command, context)
    if (effect instanceof Promise) effect.then(check, () => {})
    else check(effect)
    return effect
  }
}

function textOf(state: unknown): string | undefined {
  try {
    return JSON.stringify(state, (_, value: unknown) =>
      value instanceof Map || value instanceof Set
        ? [...value]
        : typeof value === 'bigint'
          ? `${value}`
          : value,
    )
  } catch {
    // A state with its own codec can be cyclic.
    return undefined
  }
}

const IDS_MAX = 100
