import type { LeaveTimes } from './leave-times.ts'

/**
 * - `HandingOver`: the coordinator moves the shards to other nodes.
 * - `Draining`: no node takes over, so the entities work off their mailboxes here.
 * - `GivenUp`: the region hosts nothing more, and waits for its entities to stop.
 */
export type LeaveStage = 'Staying' | 'HandingOver' | 'Draining' | 'GivenUp' | 'Left'

/** What a leave reads of its region. It reads a fact only when it needs it, because some are costly. */
export interface LeaveFacts {
  /** Entities of any type on this node have messages to handle. They may call each other. */
  readonly isNodeWorking: boolean
  /** Handlers of any type that a leave waits for still run on this node. They may make nested calls. */
  readonly isNodeFinishing: boolean
  readonly hasStoppingEntities: boolean
  /** A stopping entity waits for a resource to open or close. The node cannot stop before that. */
  readonly hasClosingResources: boolean
  readonly hasShards: boolean
  readonly hasOpenShards: boolean
  /** A backlog is announced or on its way to its new owner. */
  readonly hasMovingBacklog: boolean
  readonly hasBufferedMessages: boolean
  /** The region drops all messages, because its node is no longer a member. */
  readonly isClosed: boolean
}

export type LeaveEffect =
  /** Tell the coordinator to move all shards away, and to allocate none here. */
  | { readonly type: 'Announce' }
  /** Stopping entities give up their backlog at `transferAt`, and are stopped by force at `deadline`. */
  | { readonly type: 'LimitEntities'; readonly transferAt: number; readonly deadline: number }
  /** Each entity stops after its current handler, and only nested messages are still served. */
  | { readonly type: 'FinishRunning' }
  /** Stop all shards. `isHard`: at once, and their backlogs are lost. */
  | { readonly type: 'EndHosting'; readonly isHard: boolean }
  /** The leave may outlast its shutdown phase, which has to wait for it. */
  | { readonly type: 'DelayShutdown' }
  /** Call `tick` after this delay. Replaces an earlier request. */
  | { readonly type: 'Tick'; readonly afterMs: number }
  | { readonly type: 'Done' }

/**
 * The graceful leave of one region. It is done when the shards and buffers have moved or, after it has given up,
 * when the entities have stopped. Pure: the driver calls `finish` whenever something has stopped, moved or closed.
 */
export class Leave {
  readonly #times: LeaveTimes
  /** Whether running handlers may finish after `leaveTimeoutMs`. */
  readonly #letsFinish: boolean
  #stage: LeaveStage = 'Staying'
  #isAcknowledged = false
  #beganAt = 0
  /** When handlers or resources were last seen busy after `leaveTimeoutMs`, in milliseconds since the leave began. */
  #overranAt: number | undefined
  #awaitsResources = false

  constructor(times: LeaveTimes, letsFinish: boolean) {
    this.#times = times
    this.#letsFinish = letsFinish
  }

  get stage(): LeaveStage {
    return this.#stage
  }

  /** Whether the coordinator may still allocate shards to this region. */
  get getsShards(): boolean {
    return !this.#isAcknowledged && this.#stage !== 'GivenUp' && this.#stage !== 'Left'
  }

  /** Whether the announcement has to be repeated. A draining region needs shards for its buffered messages. */
  get announces(): boolean {
    return this.#stage === 'HandingOver' || this.#stage === 'GivenUp'
  }

  begin(now: number, hasSuccessor: boolean, facts: LeaveFacts): readonly LeaveEffect[] {
    const { transfer, timeout, deadline } = this.#times
    this.#stage = 'HandingOver'
    this.#beganAt = now
    if (!hasSuccessor) return this.noSuccessor(now, facts)
    return [
      { type: 'LimitEntities', transferAt: now + transfer, deadline: now + deadline },
      { type: 'Announce' },
      { type: 'Tick', afterMs: this.#letsFinish ? transfer : timeout },
    ]
  }

  acknowledged(): void {
    this.#isAcknowledged = true
  }

  noSuccessor(now: number, facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage !== 'HandingOver') return []
    this.#stage = 'Draining'
    const deadline = this.#beganAt + this.#times.deadline
    return [{ type: 'LimitEntities', transferAt: Infinity, deadline }, ...this.tick(now, facts)]
  }

  tick(now: number, facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage === 'Staying' || this.#stage === 'Left') return []
    const elapsed = now - this.#beganAt
    const { timeout } = this.#times
    const effects = this.#stage === 'Draining' ? this.#drain(elapsed, facts) : []
    if (elapsed >= timeout) return [...effects, ...this.#overtime(elapsed, facts)]
    const afterMs = this.#stage === 'Draining' ? POLL_MS : Math.ceil(timeout - elapsed)
    if (this.#stage === 'HandingOver') effects.push({ type: 'FinishRunning' })
    return [...effects, { type: 'Tick', afterMs }]
  }

  finish(facts: LeaveFacts): readonly LeaveEffect[] {
    if (this.#stage === 'Staying' || this.#stage === 'Left') return []
    const isEmpty =
      !this.getsShards &&
      !facts.hasShards &&
      (this.#stage === 'GivenUp' || !facts.hasBufferedMessages)
    if (!isEmpty && !facts.isClosed) return []
    this.#stage = 'Left'
    return [{ type: 'EndHosting', isHard: true }, { type: 'Done' }]
  }

  /** Shards stay open while entities of any type are working. */
  #drain(elapsed: number, facts: LeaveFacts): LeaveEffect[] {
    if (elapsed < this.#times.drain && facts.isNodeWorking) return []
    const giveUp = this.#awaitsHandlers(elapsed, facts) ? [] : this.#giveUp(false)
    return [{ type: 'FinishRunning' }, ...giveUp]
  }

  /** After `leaveTimeoutMs`, moving backlogs get another `handOffTimeoutMs`, counted from the last overrun. */
  #overtime(elapsed: number, facts: LeaveFacts): readonly LeaveEffect[] {
    const { timeout, handOff, end, resourceEnd } = this.#times
    const awaitsHandlers = this.#awaitsHandlers(elapsed, facts)
    const overruns = awaitsHandlers || (this.#letsFinish && facts.hasStoppingEntities)
    const isClosing = this.#stage === 'HandingOver' && facts.hasClosingResources
    const delay: LeaveEffect[] =
      isClosing && !this.#awaitsResources ? [{ type: 'DelayShutdown' }] : []
    this.#awaitsResources ||= isClosing
    if (overruns || isClosing) this.#overranAt = elapsed
    const isMoving =
      facts.hasStoppingEntities ||
      facts.hasMovingBacklog ||
      (this.#overranAt !== undefined && facts.hasBufferedMessages)
    const limit = Math.min(
      (this.#overranAt ?? timeout) + handOff,
      this.#awaitsResources ? resourceEnd : end,
    )
    if (elapsed >= limit || !(overruns || isMoving)) return this.#giveUp(true)
    // If no handoff has begun, open shards would serve the nested calls of other nodes without end.
    const mustClose = overruns && !awaitsHandlers && facts.hasOpenShards
    return [...delay, ...(mustClose ? this.#giveUp(false) : []), { type: 'Tick', afterMs: POLL_MS }]
  }

  #awaitsHandlers(elapsed: number, facts: LeaveFacts): boolean {
    return this.#letsFinish && elapsed < this.#times.deadline && facts.isNodeFinishing
  }

  /** A coordinator that does not know of the leave would keep allocating the shards here, so it is told. */
  #giveUp(isHard: boolean): readonly LeaveEffect[] {
    this.#stage = 'GivenUp'
    return [{ type: 'Announce' }, { type: 'EndHosting', isHard }]
  }
}

const POLL_MS = 20
