import type { ActorContext } from '@troupe/actor'
import type { Cluster } from '../cluster.ts'

/** A timer message, on which the owning actor must call `Isolation.onTimeout`. */
export interface Isolated {
  readonly type: 'Isolated'
}

/**
 * Decides when this node must stop its entities and singletons during a partition.
 *
 * A node is isolated if the downing strategy would down it in the current view. The other side takes over after twice
 * `stableAfterMs`: once to decide, and once as the removal margin. This side may decide later, because each further
 * crash restarts its wait. So the node stops them by itself after 1.5 times `stableAfterMs`.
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

  /** True from shortly before other nodes may take over, until the isolation ends. */
  get mustPause(): boolean {
    return this.#mustPause
  }

  /** Starts or cancels the timer. Call it on every cluster event. */
  membersChanged(): void {
    const wasIsolated = this.#isIsolated
    this.#isIsolated = this.#wouldBeDowned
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

  /**
   * Handles `Isolated`. Checks again, because the partition may have proved to be a broken link between other nodes.
   */
  onTimeout(): void {
    this.#isIsolated = this.#wouldBeDowned
    this.#mustPause = this.#isIsolated
  }

  get #wouldBeDowned(): boolean {
    return this.#cluster.explainDowning().isSelfDowned
  }
}

const PAUSE_FACTOR = 1.5
