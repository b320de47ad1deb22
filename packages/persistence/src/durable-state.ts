import type { Behavior } from '@troupe/actor'
import { checkNames } from '@troupe/actor/spi'
import { type Codec, jsonCodec } from './codec.ts'
import { copyOfEmpty } from './copy-of-empty.ts'
import { PersistenceError } from './errors.ts'
import {
  type OnCommand,
  PERSISTENT_OPTIONS,
  persistentActor,
  type PersistentOptions,
  type Recipe,
} from './persistent-actor.ts'

/** An actor whose whole state is written at each change. */
export interface DurableStateOptions<in out Command, in out State> extends PersistentOptions<
  Command,
  State
> {
  /**
   * Decides what a command leads to; `Effect` makes the answers. It may be async. The state must not be
   * changed in place: `Effect.persist` is given the next one.
   */
  readonly onCommand: OnCommand<Command, NoInfer<State>, NoInfer<State>>
  /** How states become bytes. Default: `jsonCodec()`. */
  readonly stateCodec?: Codec<State>
}

/** Actors whose state outlives them: the newest state is stored, and what led to it is not. */
export const DurableState: {
  /**
   * Loads its state when it starts, and writes it when a command persists a new one. Needs a started
   * `Persistence`.
   *
   * - Fails with RECOVERY_FAILED when the state cannot be loaded, with WRITE_FAILED when a write was not
   *   confirmed, with REVISION_CONFLICT when somebody else has written. Supervise it with
   *   `restartWithBackoff` to try again, for `PersistenceError` alone; otherwise it stops.
   * - Stops, whatever its supervision says, when its entity has a newer owner.
   */
  behavior<Command, State>(options: DurableStateOptions<Command, State>): Behavior<Command>
} = {
  behavior: (options) => persistentActor(recipe(options)),
}

function recipe<Command, State>(
  options: DurableStateOptions<Command, State>,
): Recipe<Command, State, State> {
  checkNames(options, OPTIONS, PersistenceError)
  const { id, epoch = 0, stateCodec = jsonCodec<State>() } = options
  return {
    ...options,
    async recover(persistence) {
      const loaded = await persistence.load(id, epoch)
      if (loaded.type === 'Fenced') return loaded
      const { revision, state } = loaded
      const stateRevision = state?.revision ?? 0
      if (stateRevision < revision && (await persistence.events(id, stateRevision, 1)).length > 0) {
        throw new Error('it has events, and its state is made of them: start it with EventSourced')
      }
      return {
        type: state ? 'Recovered' : 'Empty',
        revision,
        state: state ? stateCodec.decode(state) : copyOfEmpty(options, persistence),
      }
    },
    next(_, values) {
      const next = values.at(-1) as State
      return { next, events: [], state: stateCodec.encode(next) }
    },
  }
}

const OPTIONS: Readonly<Record<keyof DurableStateOptions<never, never>, true>> = {
  ...PERSISTENT_OPTIONS,
  onCommand: true,
  stateCodec: true,
}
