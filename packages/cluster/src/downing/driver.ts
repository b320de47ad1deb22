import type { HeartbeatsDriver } from '../failure-detection/heartbeats-driver.ts'
import { isLeaseHeld, type Lease, callLease } from '../lease.ts'
import type { MembershipEnvironment } from '../membership/environment.ts'
import { LeaseKeeper } from './lease-keeper.ts'
import type { DowningReport } from './report.ts'
import { downingRules } from './settings.ts'
import { Downing } from './downing.ts'
import type { Gossip } from '../membership/gossip.ts'

/** Runs the split brain resolver, manages its lease, and executes its decisions. */
export class DowningDriver {
  readonly #env: MembershipEnvironment
  readonly #heartbeats: HeartbeatsDriver
  readonly #downing: Downing
  readonly #lease: Lease | undefined
  readonly #leaseKeeper: LeaseKeeper

  constructor(env: MembershipEnvironment, heartbeats: HeartbeatsDriver) {
    const rules = downingRules(env.settings.downing, env.settings.stableAfterMs)
    this.#env = env
    this.#heartbeats = heartbeats
    this.#downing = new Downing(env.self, rules)
    this.#lease = rules.strategy === 'LeaseMajority' ? rules.lease?.(env.self) : undefined
    this.#leaseKeeper = new LeaseKeeper(rules.leaseTimeoutMs, rules.leaseReleaseAfterMs)
  }

  onGossip(gossip: Gossip): void {
    this.#downing.onGossip(gossip, this.#env.now())
  }

  /** Reports the pending decision and when it is due. */
  explain(): DowningReport {
    const { gossip, confirmedExits } = this.#env.membership
    return this.#downing.explain(gossip, this.#env.now(), confirmedExits)
  }

  tick(): void {
    const { isMember, gossip, confirmedExits } = this.#env.membership
    if (!isMember) return
    const now = this.#env.now()
    const report = this.#downing.tick(gossip, now, confirmedExits)
    if (report !== undefined && this.#mustAwaitHeartbeats(report)) return
    if (report?.lease === undefined || this.#lease === undefined) {
      this.#releaseLeaseIfUnused(now)
      if (report !== undefined) this.#perform(report)
      return
    }
    const lease = this.#lease
    const { delayMs, nodesIfRefused } = report.lease
    const step = this.#leaseKeeper.nextStep(now, delayMs, () => isLeaseHeld(lease))
    switch (step) {
      case 'Wait':
        return
      case 'Acquire':
        this.#acquireLease(lease)
        return
      case 'Held':
        this.#perform({ ...report, reason: `${report.reason}; lease acquired` })
        return
      case 'Refused':
        this.#perform({
          ...report,
          verdict: 'Go',
          nodes: nodesIfRefused,
          reason: 'this side is downed: the lease was refused or unavailable',
        })
        return
      default:
        step satisfies never
    }
  }

  /**
   * Whether a `Stay` verdict must wait because a member of this side has fallen silent, and may now be on the other
   * side. It will soon reply or become unreachable. In the latter case, this side's survival may depend on members that
   * it would now down for a broken link. Other verdicts are safe regardless. So that a slow member cannot block the
   * decision, after a while any reply since it fell due suffices.
   */
  #mustAwaitHeartbeats({ verdict, stableForMs, stableAfterMs }: DowningReport): boolean {
    const lateMs = stableForMs - stableAfterMs
    const silenceMaxMs = lateMs > stableAfterMs * HEARTBEAT_WAIT_SHARE ? lateMs : 0
    return verdict === 'Stay' && !this.#heartbeats.haveAllReplied(silenceMaxMs)
  }

  #perform(report: DowningReport): void {
    const { strategy, verdict, rule, reason, here, there, indirect, votes, nodes } = report
    const downed = nodes.map(({ address }) => address)
    const why = { strategy, verdict, rule, reason, votes, here, there, indirect }
    this.#env.log.warn({ downed, ...why }, 'downing members')
    this.#env.publish([{ type: 'DowningDecided', report }])
    this.#env.perform(this.#env.membership.downAll(nodes))
  }

  // ---- the lease ----

  #acquireLease(lease: Lease): void {
    const { latestRequestId: requestId } = this.#leaseKeeper
    this.#env.log.info({}, 'acquiring the downing lease')
    this.#callLeaseAndPipe(
      () => lease.acquire(),
      (isOurs) => {
        const isLate = this.#leaseKeeper.onAcquireReply(requestId, isOurs)
        this.#env.log.info({ isOurs, isLate }, 'downing lease request completed')
        if (isLate) this.#releaseLease(lease)
        else this.tick()
      },
    )
  }

  #releaseLeaseIfUnused(now: number): void {
    const isQuiet = this.#env.membership.gossip.reachability.isAllReachable
    if (this.#leaseKeeper.onLeaseNotNeeded(now, isQuiet) && this.#lease !== undefined)
      this.#releaseLease(this.#lease)
  }

  #releaseLease(lease: Lease): void {
    this.#callLeaseAndPipe(
      () => lease.release(),
      (isFree) => {
        this.#env.log.info({ isFree }, 'released the downing lease')
      },
    )
  }

  /** Calls `then` in the actor's turn with the outcome, false if the request fails. */
  #callLeaseAndPipe(call: () => Promise<boolean>, then: (isYes: boolean) => void): void {
    this.#env.context.pipeToSelf(
      callLease(call),
      (isYes) => ({ type: 'LeaseAnswered', resume: () => then(isYes) }),
      () => ({ type: 'LeaseAnswered', resume: () => then(false) }),
    )
  }
}

/** How long an overdue decision insists on fresh heartbeats, as a fraction of `stableAfterMs`. */
const HEARTBEAT_WAIT_SHARE = 0.5
