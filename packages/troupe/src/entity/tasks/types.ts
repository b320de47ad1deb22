/** The public types of tasks. */
import type { Logger } from '@troupe/actor'
import type { Duration } from '../../duration.ts'
import type { AnyParts, CallOptions, Entity, Handle, Parts, Self } from '../../entity.ts'
import type { StreamEntry, StreamOptions } from '../data/types.ts'

/** Slow work that runs beside the entity's calls. */
export interface TaskDefinition<State, Reminder extends string, Deps, P extends Parts> {
  /** How often `run` may fail before `failed` runs. Default: unlimited. */
  readonly attempts?: number
  /** How long one attempt may take. Default: unlimited. */
  readonly timeout?: Duration
  /** How many runs of this task a node has at once. */
  readonly concurrency?: number
  /** Starts again, with the current state, after a throw or a failover. */
  // oxlint-disable-next-line typescript/no-explicit-any -- see MethodTable
  readonly run: (task: Task<State, Reminder, Deps, P>) => any
  /** A transaction that runs after the last attempt has failed. */
  // oxlint-disable-next-line typescript/no-explicit-any -- see MethodTable
  readonly failed?: (self: Self<State, Reminder, Deps, P>, error: Error, key: string) => any
}

/** The parameter of `run`: one attempt of a task. */
export interface Task<
  State,
  Reminder extends string = string,
  Deps = unknown,
  P extends Parts = AnyParts,
> {
  /** The id of the entity. */
  readonly id: string
  /** From `self.start`. Default `''`. */
  readonly key: string
  /** The same on every attempt. Use it as the idempotency key of outside effects. */
  readonly taskId: string
  /** Starts at 1. */
  readonly attempt: number
  /** Aborts when this attempt can no longer commit: after a cancel, a new start, its timeout or a failover. */
  readonly signal: AbortSignal
  /** A copy of the state at the start of this attempt. Use `commit` to change the entity. */
  readonly state: State
  /** This node's dependencies, from `defineApp`. */
  readonly deps: Deps
  /** Logs with the entity's type and id, and the task's name. */
  readonly log: Logger
  /** Calls an entity. */
  call<Methods>(type: Entity<Methods>, id: string, options?: CallOptions): Handle<Methods>
  /** Reads the committed entries of one of the entity's streams. */
  stream<Name extends keyof P['streams'] & string>(
    name: Name,
    options?: StreamOptions,
  ): AsyncIterable<StreamEntry<P['streams'][Name]>>
  /** Runs a transaction and resolves when it is durable. Rejects with CALL_ENDED once `signal` has aborted. */
  commit<Result>(change: (self: Self<State, Reminder, Deps, P>) => Result): Promise<Awaited<Result>>
}

/** Options of `self.start` and `self.cancelTask`. */
export interface TaskOptions {
  /** Distinguishes runs of the same task, and is passed to them. Default `''`. */
  readonly key?: string
}
