import type { ActorContext, ActorSystem } from '@troupe/actor'
import { type ActorCell, livenessMs, timerTask } from '@troupe/actor/spi'
import type { Arbitration } from './arbiter/arbitration.ts'
import type { ClusterState } from './cluster-events.ts'
import type { DowningReport } from './downing/report.ts'
import type { Fence } from './fencing/fence.ts'
import type { StallGuard } from './fencing/stall-guard.ts'
import type { MemberFeatures } from './membership/member-features.ts'
import type { MemberStatus } from './membership/member.ts'

/** The state of this node, and the callers that wait for it to change. Drivers write it and `Cluster` reads it. */
export class LocalNode {
  state: ClusterState = { members: [], unreachable: [], leader: undefined }
  /** Undefined while the node is not a member. */
  status: MemberStatus | undefined
  isShutDown = false
  /** Undefined until the membership actor has started. */
  explainDowning: (() => DowningReport) | undefined
  /** Holds the node's lease; undefined without an arbiter. */
  arbitration: Arbitration | undefined
  readonly features: MemberFeatures
  readonly #system: ActorSystem
  readonly #fence: Fence
  #stallGuard: StallGuard | undefined
  #unfencedCallbacks: (() => void)[] = []
  readonly #waiters = new Set<{ readonly reached: () => boolean; readonly resolve: () => void }>()

  constructor(system: ActorSystem, fence: Fence, features: MemberFeatures) {
    this.features = features
    this.#system = system
    this.#fence = fence
  }

  onStateChanged(state: ClusterState, status: MemberStatus | undefined): void {
    this.state = state
    this.status = status
    this.#wakeWaiters()
  }

  shutDown(reason: string): void {
    this.isShutDown = true
    this.#wakeWaiters()
    void this.#system.coordinatedShutdown.fail(reason)
  }

  // ---- fencing ----

  setStallGuard(guard: StallGuard): void {
    this.#stallGuard = guard
    this.#fence.setGuard(guard)
  }

  get isFenced(): boolean {
    if (this.isShutDown) return true
    const now = livenessMs(this.#system.platform.clock)
    return this.#stallGuard?.isFenced(now) === true || this.#lacksLease(now)
  }

  get isCutOff(): boolean {
    const { arbitration, state } = this
    return arbitration?.isCutOff(state.members, livenessMs(this.#system.platform.clock)) === true
  }

  #lacksLease(now: number): boolean {
    return this.arbitration !== undefined && now >= this.arbitration.leaseUntil
  }

  isFencedFor(actor: ActorContext<never>): boolean {
    return (
      this.isShutDown ||
      this.#fence.isClosedForNextMessage((actor as ActorCell).dispatcher) ||
      this.#lacksLease(this.#fence.clockReadAt)
    )
  }

  whenNotFenced(callback: () => void): void {
    if (this.isFenced) this.#unfencedCallbacks.push(callback)
    else callback()
  }

  /** Wakes waiting callers after an arbiter round, which may have registered the node or renewed its lease. */
  onArbiterRound(): void {
    this.#wakeWaiters()
    if (!this.isFenced) this.#runUnfencedCallbacks()
  }

  /** Lifts the fence once a majority has confirmed the node's membership after a process pause. */
  onMembershipConfirmed(): void {
    this.#fence.open()
    if (!this.#lacksLease(livenessMs(this.#system.platform.clock))) this.#runUnfencedCallbacks()
  }

  #runUnfencedCallbacks(): void {
    const waiting = this.#unfencedCallbacks
    this.#unfencedCallbacks = []
    const failed = (err: unknown): void =>
      this.#system.log.error({ err }, 'whenNotFenced callback failed')
    for (const each of waiting) {
      // The lease may end while earlier callbacks run.
      if (this.arbitration !== undefined && this.isFenced) this.#unfencedCallbacks.push(each)
      else new Promise((resolve) => resolve(each())).catch(failed)
    }
  }

  // ---- waiting ----

  /** Resolves with true once `reached` holds, or with false after the timeout. */
  waitUntil(reached: () => boolean, timeoutMs: number): Promise<boolean> {
    if (reached()) return Promise.resolve(true)
    return new Promise((resolve) => {
      const { timers } = this.#system.platform
      const timer = timerTask(() => {
        this.#waiters.delete(waiting)
        resolve(false)
      })
      const waiting = {
        reached,
        resolve: () => {
          timers.cancel(timer)
          resolve(true)
        },
      }
      this.#waiters.add(waiting)
      timers.start(timer, timeoutMs)
    })
  }

  #wakeWaiters(): void {
    for (const each of this.#waiters)
      if (each.reached() && this.#waiters.delete(each)) each.resolve()
  }
}
