import type { Logger } from '../../base/logger.ts'
import type { TimerTask } from '../../platform/platform.ts'
import type { CellStash } from '../mailbox/cell-stash.ts'
import type { Interceptor } from '../../api/interceptor.ts'
import type {
  ErrorClass,
  Gatekeeper,
  Handler,
  Kind,
  SignalHandler,
} from '../../api/behavior-kind.ts'
import type { CellTraits } from './cell-traits.ts'
import type { ChildTable } from './child-table.ts'
import type { ResourceLayer } from './resource.ts'
import type { FunctionRef } from './function-ref.ts'
import type { InternalRef } from '../../refs/internal-ref.ts'
import type { RestartPolicy } from '../supervision/restart-policy.ts'
import type { RestartPace } from '../supervision/restart-pace.ts'
import type { ReceiveTimeout } from '../timers/receive-timeout.ts'
import type { Timers } from '../timers/actor-timers.ts'

/** Why an actor has suspended handling user messages. */
export type Suspension = 'Awaiting' | 'Restarting' | 'Stopping'

/** One `supervise`, `intercept` or `withResource` wrapper around the current behavior. */
export type Layer = SupervisionLayer | InterceptorLayer | ResourceLayer

export interface SupervisionLayer {
  readonly type: 'Supervision'
  readonly errorClass: ErrorClass | undefined
  readonly decision: RestartPolicy
  /** Under the default strategy: decides on the pause before a restart. */
  pace?: RestartPace
  /** The behavior that a restart installs. */
  readonly initial: Kind
}

export interface InterceptorLayer {
  readonly type: 'Interceptor'
  readonly interceptor: Interceptor<unknown>
  /** Whether the interceptor changes the message type. */
  readonly transforms: boolean
}

/** The current behavior's unwrapped handlers, and the wrappers applied to them. */
export interface UnwrappedHandlers {
  onMessage: Handler
  onSignal: SignalHandler | undefined
  readonly layers: readonly Layer[] | undefined
  readonly receiveTimeout: ReceiveTimeout | undefined
}

/** The runtime's view of a `DurableState` or `EventSourced` behavior. */
export interface Persistent {
  /** With `pipelining`: the signal whose handler waits for all writes and runs their callbacks. */
  readonly drainSignal: { readonly type: string } | undefined
  /** Whether a pipelined write or its callbacks are pending. */
  readonly isWriting: boolean
  /** Whether the first load and its `onRecovered` have succeeded. */
  readonly hasStarted: boolean
  /** Holds the last state that the store has confirmed. Undefined until it is loaded. */
  readonly confirmed: { readonly state: unknown } | undefined
  /** Whether the last load failed in a call to the store, and not in the app's code. */
  readonly awaitsStore: boolean
  /** Whether the actor must load its state before the next command. */
  readonly mustLoad: boolean
  /** Whether the store has state for this actor. Undefined while unknown. */
  readonly isStored: boolean | undefined
}

/** A watched ref, and the message that replaces its termination signal, if any. */
export interface Watched {
  readonly ref: InternalRef
  readonly message: unknown
  readonly hasMessage: boolean
}

/** The fields of a cell that most actors never need. They are allocated on first use, to keep idle actors small. */
export class CellExtras {
  // Entities read these fields for every message, so they come first, in the object header's cache line.
  gatekeeper: Gatekeeper<unknown> | undefined = undefined
  /** The handler behind the gatekeeper. */
  handlerBehindGate: Handler | undefined = undefined
  onSignal: SignalHandler | undefined = undefined
  children: ChildTable | undefined = undefined
  /** The counter for generated names of children and adapters. */
  nameCounter = 0
  /** The watched actors, by ref identity. */
  watching: Map<unknown, Watched> | undefined = undefined
  watchers: Map<unknown, InternalRef> | undefined = undefined
  /** The behavior's wrappers, outermost first. */
  wrappers: Layer[] | undefined = undefined
  unwrapped: UnwrappedHandlers | undefined = undefined
  /** The receive timeout, if one is set. */
  receiveTimeout: ReceiveTimeout | undefined = undefined
  suspension: Suspension | undefined = undefined
  /** The sequence number of the current suspension. Outcomes of earlier ones are ignored. */
  suspensionId = 0
  /** The message whose async handler is under way. */
  awaitedMessage: unknown = undefined
  /** Promises given to `pipeToSelf` whose outcome the actor has not taken from its mailbox. */
  pendingPipes = 0
  /** Messages inherited from an earlier incarnation. A mailbox bound that is set later keeps them. */
  inheritedCount = 0
  suspensionTimer: TimerTask | undefined = undefined
  /** The supervisor whose restart is waiting for children to stop, or for its backoff. */
  restartingSupervisor: SupervisionLayer | undefined = undefined
  isBackingOff = false
  keepsChildren = false
  /** Why the actor is stopping, if it failed. */
  failure: unknown = undefined
  timers: Timers | undefined = undefined
  stash: CellStash | undefined = undefined
  adapters: Set<FunctionRef> | undefined = undefined
  log: Logger | undefined = undefined
  traits: CellTraits | undefined = undefined
  /** The fields currently added by `withLogFields`. */
  logFields: object | undefined = undefined
  /** Set by a behavior that keeps its state in a store. */
  persistent: Persistent | undefined = undefined
  /** Runs after PostStop. */
  postStop: (() => void) | undefined = undefined
  isPublished = false
  handlerTimeoutMs: number | undefined = undefined
}

export function isIntercepted({ wrappers }: CellExtras): boolean {
  return wrappers !== undefined && wrappers.some((layer) => layer.type === 'Interceptor')
}
