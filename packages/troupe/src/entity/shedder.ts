import type { Definition } from '../api/entity.ts'
import { type Call, type Reply, shed } from '../record/protocol.ts'
import { Backlog, marginOf, WAIT_MS_MIN } from './backlog.ts'
import { NODE_FULL } from './budget.ts'
import type { Environment } from './environment.ts'
import type { Arrival, Inbox } from './inbox.ts'

interface Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly id: string
  readonly inbox: Inbox
}

/**
 * Decides which of an entity's calls to refuse on arrival or drop before they run. It affects only calls that carry a
 * client's remaining time (`leftMs`), and only if overload is sustained or the node's memory budget is exceeded. Times
 * are monotonic.
 */
export class Shedder {
  readonly #owner: Owner
  readonly #backlog = new Backlog()
  /** When the current call started. */
  #startedAt: number | undefined
  /** When a call last ended while other calls were waiting. */
  #freeAt = 0
  /** A moving average of the run times of calls that ended while other calls were waiting. */
  #runMs = 0

  constructor(owner: Owner) {
    this.#owner = owner
  }

  /**
   * Returns a refusal for an arriving call, or undefined to accept it. Refusing a call is cheaper than queueing and
   * then dropping it.
   */
  refusalOf({ leftMs, caller }: Call, isQuery: boolean, now: number): Reply | undefined {
    if (leftMs === undefined) return undefined
    const { budget, system } = this.#owner.environment
    const { inbox } = this.#owner
    // Check only calls from other nodes against the memory budget. Requests from this node's clients are checked on
    // arrival at the node.
    if (
      caller !== system.uid &&
      budget.refuses(budget.isBacklog(inbox.bytes, inbox.waitedMs(now)))
    ) {
      budget.shed.budget++
      return shed(NODE_FULL)
    }
    const isTooLate =
      !isQuery &&
      (this.#backlog.refuses(inbox.count, leftMs, now) ||
        budget.backlog.refuses(budget.waiting.firsts, leftMs, now))
    if (!isTooLate) return undefined
    budget.shed.deadline++
    return TOO_LATE
  }

  queued(now: number, isBatch: boolean): void {
    this.#backlog.arrived(now, isBatch)
    this.#owner.environment.budget.backlog.arrived(now, isBatch)
  }

  finished(): void {
    const { environment, inbox } = this.#owner
    if (!inbox.isEmpty) {
      this.#freeAt = environment.timers.elapsed()
      if (this.#startedAt !== undefined)
        this.#runMs += (this.#freeAt - this.#startedAt - this.#runMs) / 4
    }
    this.#startedAt = undefined
  }

  /** Returns undefined if the call may proceed to `step`. Otherwise the call is dropped with the returned reply. */
  dropBefore(step: 'Load' | 'Run', arrival: Arrival): Reply | undefined {
    const { budget, timers } = this.#owner.environment
    const { call, queuedAt, expiresAt, isFirst } = arrival
    const [own, ofNode] = [this.#backlog, budget.backlog]
    const now = timers.elapsed()
    // Time spent waiting for this entity's earlier calls does not count toward the node's backlog.
    const readyAt = Math.max(queuedAt, this.#freeAt)
    const mayDrop = own.delays(queuedAt, now) || ofNode.delays(readyAt, now) || budget.isFull
    const marginMs = own.isShedding(now) || ofNode.isShedding(now) ? marginOf(call.leftMs ?? 0) : 0
    const isAbandoned =
      arrival.hasHungUp &&
      ((own.isGrowing && own.delays(queuedAt, now)) ||
        (ofNode.isGrowing && ofNode.delays(readyAt, now)) ||
        budget.refuses(budget.isBacklog(this.#owner.inbox.bytes, 0)))
    const drops = isAbandoned || (mayDrop && now + this.#runMs + marginMs >= expiresAt)
    if (step === 'Load' && !drops) return undefined
    if (call.chain !== undefined && own.delays(queuedAt, now)) this.#warnOfNested(now - queuedAt)
    own.started(queuedAt, now, !drops)
    if (isFirst || now - readyAt >= WAIT_MS_MIN) ofNode.started(readyAt, now, !drops)
    else if (!drops) ofNode.ran()
    if (!drops) this.#startedAt = now
    if (!drops) return undefined
    budget.shed[arrival.hasHungUp ? 'hangup' : 'deadline']++
    return TOO_LATE
  }

  #warnOfNested(waitedMs: number): void {
    const { environment, definition, id } = this.#owner
    if (definition.shedsNestedCalls === undefined && waitedMs >= WARNS_AFTER_MS)
      environment.metrics.nestedCallsWait(definition.name, id, waitedMs)
  }
}

const WARNS_AFTER_MS = 1_000
const TOO_LATE = shed('the entity has a backlog, and would not have replied in time')
