import type { ActorContext } from '../actor-context.ts'
import type { Behavior, Next } from '../behavior.ts'
import { ActorError } from '../errors.ts'
import type { Interceptor } from '../interceptor.ts'
import type { Gate } from '../mailbox/special.ts'
import type { Signal } from '../signal.ts'
import type { SupervisorStrategy } from '../supervision.ts'

/** How the runtime sees a behavior. Types of messages are gone here: the compiler has done its part. */
export type Kind =
  | StartedKind
  | SetupKind
  | SupervisedKind
  | InterceptedKind
  | GatedKind
  | OrElseKind

/** What is left when all factories have run. */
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
  readonly afterwards: (() => void) | undefined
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
  /** It changes the protocol: two of them in one stack would misunderstand each other. */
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

export function asBehavior(kind: Kind): Behavior<unknown> {
  return kind as unknown as Behavior<unknown>
}

/**
 * Whether a handler has returned the very message that it was given: `return message satisfies never`, at the
 * end of a `switch`, for one that the compiler does not know, such as that of a newer node. A message that is
 * itself a behavior is one to become.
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

/** Checks what user code handed over; nothing that is not a behavior gets further than this. */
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
    `expected a behavior, got ${describe(behavior)}; return Behaviors.same to keep the current behavior`,
  )
}

function describe(value: unknown): string {
  if (value === null || value === undefined) return String(value)
  return typeof value === 'object' ? 'an object not created by Behaviors' : typeof value
}

/** Stands outside of everything else around a behavior, and has to do with few of its messages. */
export interface Gatekeeper<M> {
  /** Asked before each message. */
  letsPass(context: ActorContext<M>): boolean
  /** Called with one that does not pass; `receive` hands it over, also later. */
  keep(message: M, context: ActorContext<M>, receive: (message: M) => Next<M>): Next<M>
  /** Called when the actor begins to stop, while it still has its mailbox, stash and timers. */
  stopping?(context: ActorContext<M>): void
  /** Called after `PostStop`, the resources' `close` and `stoppedWith`, each of which may deal with the stash. */
  stopped?(context: ActorContext<M>): void
  /** Called when the actor stashes a message. Returns the gate that the message keeps, if any. */
  stashing?(message: M): Gate | undefined
  /** Called at each `pipeToSelf` and `context.ask`. */
  piping?(): void
}

/** A behavior with a gatekeeper, for as long as its actor lives. */
export function gated<M>(behavior: Behavior<M>, gatekeeper: Gatekeeper<M>): Behavior<M> {
  const inner = kindOf(behavior)
  return asBehavior({ tag: 'gated', inner, gatekeeper: gatekeeper as never }) as Behavior<M>
}
