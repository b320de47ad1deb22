import type { Definition } from '../api/entity.ts'
import { type Call, type Reply, shed } from '../record/protocol.ts'
import { Backlog, marginOf } from './backlog.ts'
import { NODE_FULL } from './budget.ts'
import type { Environment } from './environment.ts'
import type { Arrival, Inbox } from './inbox.ts'

/** The entity whose calls are shed. */
interface Owner {
  readonly environment: Environment
  readonly definition: Definition
  readonly inbox: Inbox
}

/**
 * Decides which calls of one entity are refused on arrival, and which are dropped at the front of its queue. It sheds
 * only calls with `leftMs`, and only under a standing backlog or beyond the node's budget. Times are monotonic.
 */
export class Shedder {
  readonly #owner: Owner
  readonly #backlog = new Backlog()

  constructor(owner: Owner) {
    this.#owner = owner
  }

  /** Undefined if the call may wait. A refusal at once costs less than one at the front of the queue. */
  refusalOf({ leftMs, caller }: Call, isQuery: boolean, now: number): Reply | undefined {
    if (leftMs === undefined) return undefined
    const { budget, system } = this.#owner.environment
    const { count } = this.#owner.inbox
    // This node has admitted its own calls at its port. Other nodes do not know how much waits here.
    if (caller !== system.uid && budget.refuses(count > 0)) {
      budget.shed.budget++
      return shed(NODE_FULL)
    }
    const isTooLate =
      !isQuery &&
      (this.#backlog.refuses(count, leftMs, now) ||
        budget.backlog.refuses(budget.waiting.firsts, leftMs, now))
    if (!isTooLate) return undefined
    budget.shed.deadline++
    return TOO_LATE
  }

  /** A call has entered the queue. */
  queued(now: number): void {
    this.#backlog.arrived(now)
    this.#owner.environment.budget.backlog.arrived(now)
  }

  /** Undefined if the call goes on to this step. Otherwise it is dropped with the returned reply. */
  dropBefore(step: 'Load' | 'Run', { call, queuedAt, expiresAt }: Arrival): Reply | undefined {
    const { environment, definition } = this.#owner
    const { budget, metrics, timers } = environment
    const now = timers.elapsed()
    let drops = false
    const hasBacklog = this.#backlog.delays(queuedAt, now) || budget.backlog.delays(queuedAt, now)
    if (expiresAt < Infinity && (hasBacklog || budget.isFull)) {
      const runMs = metrics.methods.get(definition.name)?.get(call.method)?.recentRunMs ?? 0
      drops = now + runMs + marginOf(call.leftMs ?? 0) >= expiresAt
    }
    if (step === 'Run' || drops) {
      this.#backlog.started(queuedAt, now, !drops)
      budget.backlog.started(queuedAt, now, !drops)
    }
    if (!drops) return undefined
    budget.shed[expiresAt === -Infinity ? 'hangup' : 'deadline']++
    return TOO_LATE
  }
}

const TOO_LATE = shed('the entity has a backlog, and would not have replied in time')
