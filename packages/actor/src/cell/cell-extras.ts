import type { Logger } from '../logger.ts'
import type { TimerTask } from '../platform.ts'
import type { CellStash } from '../stash.ts'
import type { Interceptor } from '../interceptor.ts'
import type { ErrorClass, Gatekeeper, Handler, Kind, SignalHandler } from './behavior-kind.ts'
import type { ChildTable } from './child-table.ts'
import type { ResourceLayer } from './resource.ts'
import type { FunctionRef } from '../refs/function-ref.ts'
import type { InternalRef } from '../refs/internal-ref.ts'
import type { RestartDecision } from '../fault-tolerance/restart-decision.ts'
import type { Silence } from '../timers/silence.ts'
import type { Timers } from '../timers/actor-timers.ts'

/** Why an actor takes no messages of users for the moment. */
export type Held = 'Awaiting' | 'Restarting' | 'Stopping'

/** What stands around the current behavior, one `supervise`, `intercept` or `withResource` each. */
export type Layer = SupervisionLayer | InterceptorLayer | ResourceLayer

export interface SupervisionLayer {
  readonly type: 'Supervision'
  readonly errorClass: ErrorClass | undefined
  readonly decision: RestartDecision
  /** Under the default strategy: the head of the mailbox at the last restart. */
  firstEntry?: unknown
  /** Where a restart begins again. */
  readonly initial: Kind
}

export interface InterceptorLayer {
  readonly type: 'Interceptor'
  readonly interceptor: Interceptor<unknown>
  /** It changes the protocol. */
  readonly transforms: boolean
}

/** The handlers of the current behavior without what stands around them, and what that is. */
export interface Bare {
  onMessage: Handler
  onSignal: SignalHandler | undefined
  readonly layers: readonly Layer[] | undefined
  readonly silence: Silence | undefined
}

/** What the runtime and its tools know of a `DurableState` or `EventSourced` behavior. */
export interface Persistent {
  /** With `pipelining`: the signal whose handler waits for all writes and runs their callbacks. */
  readonly drainSignal: { readonly type: string } | undefined
  /** Whether a pipelined write or its callbacks are pending. */
  readonly isWriting: boolean
  /** Whether the first load and its `onRecovered` have succeeded. */
  readonly hasStarted: boolean
  /** Holds the last state that the store has confirmed. Undefined until it is loaded. */
  readonly confirmed: { readonly state: unknown } | undefined
  /** It loads its state before it handles the next command. */
  readonly mustLoad: boolean
  /** Undefined while that is not known. */
  readonly isStored: boolean | undefined
}

/** A ref we watch, and the message that replaces the signal, if any. */
export interface Watched {
  readonly ref: InternalRef
  readonly message: unknown
  readonly hasMessage: boolean
}

/**
 * All that most actors never need: made when first needed, so that an idle actor stays small. A
 * million of them is a question of what is NOT in here.
 */
export class CellExtras {
  // First, because entities need them for each message: so they come from memory with the head of the object.
  gatekeeper: Gatekeeper<unknown> | undefined = undefined
  /** What the gatekeeper lets messages through to. */
  gated: Handler | undefined = undefined
  onSignal: SignalHandler | undefined = undefined
  children: ChildTable | undefined = undefined
  /** How many nameless children and adapters there were. */
  nameless = 0
  /** By identity of the ref. */
  watching: Map<unknown, Watched> | undefined = undefined
  watchers: Map<unknown, InternalRef> | undefined = undefined
  /** Outermost first. */
  layers: Layer[] | undefined = undefined
  bare: Bare | undefined = undefined
  /** The receive timeout, if one is set. */
  silence: Silence | undefined = undefined
  held: Held | undefined = undefined
  /** Number of the current wait: outcomes of earlier ones are ignored. */
  wait = 0
  /** The message whose async handler is under way. */
  awaited: unknown = undefined
  /** Promises given to `pipeToSelf` whose outcome the actor has not taken from its mailbox. */
  pendingPipes = 0
  /** Messages inherited from an earlier incarnation. A mailbox bound that is set later keeps them. */
  inherited = 0
  waitTimer: TimerTask | undefined = undefined
  /** The layer whose restart waits for children or a pause. */
  restarting: SupervisionLayer | undefined = undefined
  pausing = false
  keepsChildren = false
  /** Why the actor is stopping, if it failed. */
  failure: unknown = undefined
  timers: Timers | undefined = undefined
  stash: CellStash | undefined = undefined
  adapters: Set<FunctionRef> | undefined = undefined
  log: Logger | undefined = undefined
  loggerName: string | undefined = undefined
  /** What `withLogFields` adds for the moment. */
  logFields: object | undefined = undefined
  /** Set by a behavior that keeps its state in a store. */
  persistent: Persistent | undefined = undefined
  /** Runs after PostStop. */
  afterwards: (() => void) | undefined = undefined
  isPublished = false
  handlerTimeoutMs: number | undefined = undefined
}

export function isIntercepted({ layers }: CellExtras): boolean {
  return layers !== undefined && layers.some((layer) => layer.type === 'Interceptor')
}
