import type { ActorContext } from './actor-context.ts'
import type { Behavior, Next } from './behavior.ts'
import { ActorError } from '../base/errors.ts'
import type { Interceptor } from './interceptor.ts'
import type { Gate } from '../refs/runtime-entry.ts'
import type { Signal } from './signal.ts'
import type { SupervisorStrategy } from './supervision.ts'

/** The runtime representation of a behavior, with its message type erased. */
export type Kind =
  | StartedKind
  | SetupKind
  | SupervisedKind
  | InterceptedKind
  | GatedKind
  | OrElseKind

/** A behavior whose `setup` factories and wrappers have been applied. */
export type StartedKind =
  | ReceiveKind
  | ResourceKind
  | StoppedKind
  | { readonly tag: 'same' }
  | { readonly tag: 'unhandled' }

export type Handler = (message: unknown, context: ActorContext<unknown>) => unknown
export type SignalHandler = (signal: Signal, context: ActorContext<unknown>) => Behavior<unknown>

export interface ReceiveKind {
  readonly tag: 'receive'
  readonly onMessage: Handler
  readonly onSignal: SignalHandler | undefined
}

export interface StoppedKind {
  readonly tag: 'stopped'
  /** Runs after `PostStop`. */
  readonly postStop: (() => void) | undefined
}

export interface ResourceKind {
  readonly tag: 'resource'
  readonly open: () => unknown
  readonly close: (resource: unknown) => unknown
  readonly factory: (resource: unknown, context: ActorContext<unknown>) => Behavior<unknown>
}

export interface SetupKind {
  readonly tag: 'setup'
  readonly factory: (context: ActorContext<unknown>) => Behavior<unknown>
}

export interface SupervisedKind {
  readonly tag: 'supervised'
  readonly inner: Kind
  readonly strategy: SupervisorStrategy
  readonly errorClass: ErrorClass | undefined
}

export interface InterceptedKind {
  readonly tag: 'intercepted'
  readonly inner: Kind
  readonly interceptor: Interceptor<unknown>
  /** Whether the interceptor changes the message type. A behavior may have only one that does. */
  readonly transforms: boolean
}

export interface GatedKind {
  readonly tag: 'gated'
  readonly inner: Kind
  readonly gatekeeper: Gatekeeper<unknown>
}

export interface OrElseKind {
  readonly tag: 'orElse'
  readonly first: Kind
  readonly second: Kind
}

/** Any class of errors. */
// `never[]` accepts every constructor, whatever its parameters.
export type ErrorClass = abstract new (...args: never[]) => unknown

/** Tells a behavior from plain data with a `tag`. Registered, so that a second copy of this package recognizes it. */
const MARK = Symbol.for('troupe.behavior')

export function asBehavior(kind: Kind): Behavior<unknown> {
  ;(kind as { mark?: symbol }).mark = MARK
  return kind as unknown as Behavior<unknown>
}

/** Creates the most common behavior, with the mark in its literal, because adding a field would allocate again. */
export function receiveBehavior(onMessage: unknown, onSignal: unknown): Behavior<unknown> {
  return { tag: 'receive', onMessage, onSignal, mark: MARK } as unknown as Behavior<unknown>
}

export function isBehavior(value: unknown): value is Behavior<unknown> {
  return typeof value === 'object' && (value as { readonly mark?: unknown } | null)?.mark === MARK
}

export const SAME: Behavior<unknown> = asBehavior({ tag: 'same' })
export const UNHANDLED: Behavior<unknown> = asBehavior({ tag: 'unhandled' })

/**
 * Returns whether a handler returned its own message, as `return message satisfies never` does for an unknown type,
 * perhaps from a newer node. A message that is itself a behavior counts as the next behavior instead.
 */
export function isUnknownMessage(next: unknown, message: unknown): boolean {
  if (next !== message) return false
  const { tag } = Object(next) as { readonly tag?: unknown }
  return typeof tag !== 'string' || !Object.hasOwn(TAGS, tag)
}

const TAGS: Readonly<Record<Kind['tag'], true>> = {
  gated: true,
  intercepted: true,
  orElse: true,
  receive: true,
  resource: true,
  same: true,
  setup: true,
  stopped: true,
  supervised: true,
  unhandled: true,
}

/** Checks that a value from user code is a behavior, or throws INVALID_BEHAVIOR. */
export function kindOf(behavior: unknown): Kind {
  if (typeof behavior === 'object' && behavior !== null && 'tag' in behavior)
    return behavior as Kind
  if (behavior instanceof Promise) {
    // The error below reports the mistake; an unhandled rejection would also end the process.
    behavior.catch(() => {})
    throw new ActorError(
      'INVALID_BEHAVIOR',
      'expected a behavior, got a promise; setup and signal handlers must be synchronous. Use context.pipeToSelf for async work, or Behaviors.withResource',
    )
  }
  throw new ActorError(
    'INVALID_BEHAVIOR',
    `expected a behavior, got ${describeValue(behavior)}; return Behaviors.same to keep the current behavior`,
  )
}

function describeValue(value: unknown): string {
  if (value === null || value === undefined) return String(value)
  return typeof value === 'object' ? 'an object not created by Behaviors' : typeof value
}

/** The outermost wrapper of a behavior. It passes most messages through, but can hold some back. */
export interface Gatekeeper<M> {
  /** Returns whether the next message may be handled now. */
  letsPass(context: ActorContext<M>): boolean
  /** Takes a message that may not pass. `receive` delivers it, now or later. */
  keep(message: M, context: ActorContext<M>, receive: (message: M) => Next<M>): Next<M>
  /** Called when the actor begins to stop, while it still has its mailbox, stash and timers. */
  stopping?(context: ActorContext<M>): void
  /** Called after `PostStop`, the resources' `close` and `stoppedWith`, each of which may deal with the stash. */
  stopped?(context: ActorContext<M>): void
  /** Returns whether the runtime has asked the actor to stop, so that the work which it leaves is reported. */
  isAskedToStop?(context: ActorContext<M>): boolean
  /** Called when the actor stashes a message. Returns the gate to attach to it, if any. */
  stashing?(message: M): Gate | undefined
  /** Returns the `LoadFence` of the actor's shard, if `epoch` is that shard's. */
  fenceOf?(
    context: ActorContext<M>,
    epoch: number,
  ): { readonly group: string; readonly claimsId: boolean } | undefined
  /** Called at each `pipeToSelf` and `context.ask`. */
  piping?(): void
}

/** Puts a gatekeeper before `behavior` for the actor's lifetime. */
export function gated<M>(behavior: Behavior<M>, gatekeeper: Gatekeeper<M>): Behavior<M> {
  const inner = kindOf(behavior)
  return asBehavior({ tag: 'gated', inner, gatekeeper: gatekeeper as never }) as Behavior<M>
}
