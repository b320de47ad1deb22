import type { ActorContext } from '@troupe/actor'
import type { Cluster } from '../cluster.ts'
import { downingSuspended } from '../downing/suspension.ts'

/** To be handed to `Isolation.timeIsUp` by the actor that has it. */
export interface Isolated {
  readonly type: 'Isolated'
}

/**
 * Finds out when this node has to end what may run only once in the cluster, because the net is split.
 *
 * Isolated is a node that goes, by the rule by which the cluster decides splits, if all stays as it is.
 * The others take over from it when they have seen it unreachable for `stableAfterMs` and waited as long
 * again. Its own side may decide later than that: whenever one of them dies, the time until the decision
 * begins anew. So half way between the two it has to stop by itself.
 */
export class Isolation {
  readonly #context: ActorContext<Isolated>
  readonly #cluster: Cluster
  #isIsolated = false
  #mustPause = false

  constructor(context: ActorContext<Isolated>, cluster: Cluster) {
    this.#context = context
    this.#cluster = cluster
  }

  /** True from the moment when others may be about to take over, until the node is back among them. */
  get mustPause(): boolean {
    return this.#mustPause
  }

  /** To be called with every event of the cluster. */
  membersChanged(): void {
    const wasIsolated = this.#isIsolated
    this.#isIsolated = this.#isGoing
    if (this.#isIsolated === wasIsolated) return
    const { timers } = this.#context
    if (this.#isIsolated) {
      const delayMs = this.#cluster.settings.stableAfterMs * PAUSE_FACTOR
      timers.startSingleTimer('isolated', { type: 'Isolated' }, delayMs)
    } else {
      this.#mustPause = false
      timers.cancel('isolated')
    }
  }

  /** `Isolated` has come. It may have turned out meanwhile that only a link between others is broken. */
  timeIsUp(): void {
    if (downingSuspended.has(this.#cluster.remoting)) {
      // Starts the timer again, because the partition may outlast the suspension.
      this.#isIsolated = false
      return this.membersChanged()
    }
    this.#isIsolated = this.#isGoing
    this.#mustPause = this.#isIsolated
  }

  get #isGoing(): boolean {
    return this.#cluster.explainDowning().isSelfDowned
  }
}

const PAUSE_FACTOR = 1.5
