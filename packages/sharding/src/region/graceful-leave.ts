import type { LeaveTimes } from './leave-times.ts'

/**
 * The stage of a region's graceful leave.
 *
 * - `HandingOver`: the coordinator moves the shards to other nodes.
 * - `Draining`: no node takes over, so the entities handle their queued messages here.
 * - `GivenUp`: the region hosts nothing more, and waits for its entities to stop.
 */
export type LeaveStage = 'Staying' | 'HandingOver' | 'Draining' | 'GivenUp' | 'Left'

/** The region state that `GracefulLeave` depends on. Properties are read only when needed, because some are costly. */
export interface LeaveFacts {
  /** Whether any entity on this node has messages to handle. All types count, since they may call each other. */
  readonly nodeHasWork: boolean
  /** Whether the leave still awaits handlers of any entity type on this node. They may call other entities. */
  readonly nodeRunsHandlers: boolean
  readonly hasStoppingEntities: boolean
  /** Whether a stopping entity is waiting for a resource to open or close, which delays the node's shutdown. */
  readonly hasClosingResources: boolean
  readonly hasShards: boolean
  readonly hasOpenShards: boolean
  /** Whether a shard's unhandled messages are announced or in transit to its new owner. */
  readonly hasMovingBacklog: boolean
  readonly hasBufferedMessages: boolean
  /** Whether the region drops all messages, as after its node's removal. */
  readonly isClosed: boolean
}

export type LeaveEffect =
  /** Tell the coordinator to move all shards away, and to allocate none here. */
  | { readonly type: 'Announce' }
  /** Make stopping entities hand off their queued messages at `transferAt`, and stop them by force at `deadline`. */
  | { readonly type: 'LimitEntities'; readonly transferAt: number; readonly deadline: number }
  /** Stop each entity after its current handler, and serve only calls that running handlers may await. */
  | { readonly type: 'FinishRunning' }
  /** Stop all shards. If `isHard`, stop them immediately, and drop their queued messages. */
  | { readonly type: 'EndHosting'; readonly isHard: boolean }
  /** Make the shutdown phase wait for the leave, even beyond its timeout. */
  | { readonly type: 'DelayShutdown' }
  /** Call `tick` after this delay. Replaces an earlier request. */
  | { readonly type: 'Tick'; readonly afterMs: number }
  | { readonly type: 'Done' }

/**
 * The state machine of one region's graceful leave. It ends when all shards and buffered messages have moved, when the
 * entities have stopped in `GivenUp`, or when the region is closed. It does no I/O: the region actor calls
 * `finishIfDone` whenever something has stopped, moved or closed.
 */
export class GracefulLeave {
  readonly #times: LeaveTimes
  /** Whether running handlers may finish after `leaveTimeoutMs`. */
  readonly #letsHandlersFinish: boolean
  #stage: LeaveStage = 'Staying'
  #isAcknowledged = false
  #beganAt = 0
  /** When handlers or resources were last seen busy after `leaveTimeoutMs`, in milliseconds since the leave began. */
  #lastOverrunAt: number | undefined
  #hasDelayedShutdown = false

  constructor(times: LeaveTimes, letsFinish: boolean) {
    this.#times = times
    this.#letsHandlersFinish = letsFinish
  }

  get stage(): LeaveStage {
    return this.#stage
  }

  /** Whether the coordinator may still allocate shards to this region. */
  get mayGetShards(): boolean {
    return !this.#isAcknowledged && this.#stage !== 'GivenUp' && this.#stage !== 'Left'
  }

  /**
   * Whether to keep sending `Leaving` to the coordinator. A draining region must not, since its buffered messages still
   * need shards.
   */
  get mustAnnounceLeaving(): boolean {
    return this.#stage === 'HandingOver' || this.#stage === 'GivenUp'
  }

  begin(now: number, hasSuccessor: boolean, facts: LeaveFacts): readonly LeaveEffect[] {
    const { transfer, timeout, deadline } = this.#times
    this.#stage = 'HandingOver'
    this.#beganAt = now
    if (!hasSuccessor) return this.onNoSuccessor(now, facts)
    return [
      { type: 'LimitEntities', transferAt: now + transfer, deadline: now + deadline },
      { type: 'Announce' },
      { type: 'Tick', afterMs: this.#letsHandlersFinish ? transfer : timeout },
    ]
  }

  onAcknowledged(): void {
    this.#isAcknowledged = true
  }

  onNoSuccessor(now: number, facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage !== 'HandingOver') return []
    this.#stage = 'Draining'
    const deadline = this.#beganAt + this.#times.deadline
    return [{ type: 'LimitEntities', transferAt: Infinity, deadline }, ...this.tick(now, facts)]
  }

  tick(now: number, facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage === 'Staying' || this.#stage === 'Left') return []
    const elapsed = now - this.#beganAt
    const { timeout } = this.#times
    const effects = this.#stage === 'Draining' ? this.#drainEntities(elapsed, facts) : []
    if (elapsed >= timeout) return [...effects, ...this.#tickAfterTimeout(elapsed, facts)]
    const afterMs = this.#stage === 'Draining' ? POLL_MS : Math.ceil(timeout - elapsed)
    if (this.#stage === 'HandingOver') effects.push({ type: 'FinishRunning' })
    return [...effects, { type: 'Tick', afterMs }]
  }

  finishIfDone(facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage === 'Staying' || this.#stage === 'Left') return []
    const isEmpty =
      !this.mayGetShards &&
      !facts.hasShards &&
      (this.#stage === 'GivenUp' || !facts.hasBufferedMessages)
    if (!isEmpty && !facts.isClosed) return []
    this.#stage = 'Left'
    return [{ type: 'EndHosting', isHard: true }, { type: 'Done' }]
  }

  /** Keeps the shards open while entities of any type are working, up to the drain deadline. */
  #drainEntities(elapsed: number, facts: LeaveFacts): LeaveEffect[] {
    if (elapsed < this.#times.drain && facts.nodeHasWork) return []
    const giveUp = this.#awaitsHandlers(elapsed, facts) ? [] : this.#endHosting(false)
    return [{ type: 'FinishRunning' }, ...giveUp]
  }

  /**
   * Handles the time after `leaveTimeoutMs`. Message transfers get another `handOffTimeoutMs` from when handlers or
   * resources were last busy.
   */
  #tickAfterTimeout(elapsed: number, facts: LeaveFacts): readonly LeaveEffect[] {
    const { timeout, handOff, end, resourceEnd } = this.#times
    const awaitsHandlers = this.#awaitsHandlers(elapsed, facts)
    const overruns = awaitsHandlers || (this.#letsHandlersFinish && facts.hasStoppingEntities)
    const isClosing = this.#stage === 'HandingOver' && facts.hasClosingResources
    const delay: LeaveEffect[] =
      isClosing && !this.#hasDelayedShutdown ? [{ type: 'DelayShutdown' }] : []
    this.#hasDelayedShutdown ||= isClosing
    if (overruns || isClosing) this.#lastOverrunAt = elapsed
    const isMoving =
      facts.hasStoppingEntities ||
      facts.hasMovingBacklog ||
      (this.#lastOverrunAt !== undefined && facts.hasBufferedMessages)
    const limit = Math.min(
      (this.#lastOverrunAt ?? timeout) + handOff,
      this.#hasDelayedShutdown ? resourceEnd : end,
    )
    if (elapsed >= limit || !(overruns || isMoving)) return this.#endHosting(true)
    // Close shards whose handoff never began, or they would serve calls from other nodes' handlers indefinitely.
    const mustClose = overruns && !awaitsHandlers && facts.hasOpenShards
    const close = mustClose ? this.#endHosting(false) : []
    return [...delay, ...close, { type: 'Tick', afterMs: POLL_MS }]
  }

  #awaitsHandlers(elapsed: number, facts: LeaveFacts): boolean {
    return this.#letsHandlersFinish && elapsed < this.#times.deadline && facts.nodeRunsHandlers
  }

  /** Stops hosting, and informs the coordinator, which would otherwise keep allocating shards to this node. */
  #endHosting(isHard: boolean): readonly LeaveEffect[] {
    this.#stage = 'GivenUp'
    return [{ type: 'Announce' }, { type: 'EndHosting', isHard }]
  }
}

const POLL_MS = 20
