import type { HeartbeatsDriver } from '../failure-detection/heartbeats-driver.ts'
import { isLeaseHeld, type Lease, leaseAnswer } from '../lease.ts'
import type { MembershipEnvironment } from '../membership/environment.ts'
import { LeaseKeeper } from './lease-keeper.ts'
import type { DowningReport } from './report.ts'
import { downingRules } from './settings.ts'
import { downingSuspended } from './suspension.ts'
import { Downing } from './downing.ts'
import type { Gossip } from '../membership/gossip.ts'

/** Runs the split brain resolver, manages its lease, and executes its decisions. */
export class DowningDriver {
  readonly #env: MembershipEnvironment
  readonly #heartbeats: HeartbeatsDriver
  readonly #downing: Downing
  readonly #lease: Lease | undefined
  readonly #keeper: LeaseKeeper

  constructor(env: MembershipEnvironment, heartbeats: HeartbeatsDriver) {
    const rules = downingRules(env.settings.downing, env.settings.stableAfterMs)
    this.#env = env
    this.#heartbeats = heartbeats
    this.#downing = new Downing(env.self, rules)
    this.#lease = rules.strategy === 'LeaseMajority' ? rules.lease?.(env.self) : undefined
    this.#keeper = new LeaseKeeper(rules.leaseTimeoutMs, rules.leaseReleaseAfterMs)
  }

  viewed(gossip: Gossip): void {
    this.#downing.viewed(gossip, this.#env.now())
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
    if (downingSuspended.has(this.#env.remoting)) return this.#downing.postpone(gossip, now)
    const report = this.#downing.tick(gossip, now, confirmedExits)
    if (report !== undefined && this.#isOutdated(report)) return
    if (report?.lease === undefined || this.#lease === undefined) {
      this.#leaseUnused(now)
      if (report !== undefined) this.#perform(report)
      return
    }
    const lease = this.#lease
    const { delayMs, nodesIfRefused } = report.lease
    const step = this.#keeper.wanted(now, delayMs, () => isLeaseHeld(lease))
    switch (step) {
      case 'Wait':
        return
      case 'Acquire':
        this.#acquire(lease)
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
  #isOutdated({ verdict, stableForMs, stableAfterMs }: DowningReport): boolean {
    const lateMs = stableForMs - stableAfterMs
    const silenceMaxMs = lateMs > stableAfterMs * PATIENCE ? lateMs : 0
    return verdict === 'Stay' && !this.#heartbeats.hasHeardAll(silenceMaxMs)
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

  #acquire(lease: Lease): void {
    const { question } = this.#keeper
    this.#env.log.info({}, 'acquiring the downing lease')
    this.#request(
      () => lease.acquire(),
      (isOurs) => {
        const isLate = this.#keeper.answered(question, isOurs)
        this.#env.log.info({ isOurs, isLate }, 'downing lease request completed')
        if (isLate) this.#release(lease)
        else this.tick()
      },
    )
  }

  #leaseUnused(now: number): void {
    const isQuiet = this.#env.membership.gossip.reachability.isAllReachable
    if (this.#keeper.unused(now, isQuiet) && this.#lease !== undefined) this.#release(this.#lease)
  }

  #release(lease: Lease): void {
    this.#request(
      () => lease.release(),
      (isFree) => {
        this.#env.log.info({ isFree }, 'released the downing lease')
      },
    )
  }

  /** Calls `then` in the actor's turn with the outcome, false if the request fails. */
  #request(call: () => Promise<boolean>, then: (isYes: boolean) => void): void {
    this.#env.context.pipeToSelf(
      leaseAnswer(call),
      (isYes) => ({ type: 'LeaseAnswered', resume: () => then(isYes) }),
      () => ({ type: 'LeaseAnswered', resume: () => then(false) }),
    )
  }
}

/** How long an overdue decision insists on fresh heartbeats, as a fraction of `stableAfterMs`. */
const PATIENCE = 0.5
