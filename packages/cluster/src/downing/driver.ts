import type { Logger } from '@troupe/actor'
import { isLeaseHeld, type Lease, leaseAnswer } from '../lease.ts'
import type { UniqueAddress } from '../node-address.ts'
import { LeaseKeeper } from './lease-keeper.ts'
import type { DowningReport } from './report.ts'
import type { DowningRules } from './settings.ts'
import { Downing } from './downing.ts'
import type { Gossip } from '../membership/gossip.ts'

/** What the resolver needs of the actor it lives in. */
export interface DowningHost {
  readonly self: UniqueAddress
  readonly log: Logger
  now(): number
  /** False before joining and after the end. */
  isMember(): boolean
  /** The present view. */
  gossip(): Gossip
  /** Members that have said that they have finished leaving. */
  confirmedExits(): ReadonlySet<string>
  /** Whether nobody who counts as reachable is silent at present, or has been for longer than `silenceMaxMs`. */
  hasHeardAll(silenceMaxMs: number): boolean
  /** In one step, so that who learns of the end of one learns of that of all. */
  down(nodes: readonly UniqueAddress[]): void
  /** A decision, before anybody is downed by it. */
  decided(report: DowningReport): void
  /** Calls back in the actor's turn with the outcome, false when it fails. */
  answer(question: Promise<boolean>, then: (isYes: boolean) => void): void
}

/** Gives the resolver time, the present view and its lease, and does what it decides. */
export class DowningDriver {
  readonly #host: DowningHost
  readonly #downing: Downing
  readonly #lease: Lease | undefined
  readonly #keeper: LeaseKeeper

  constructor(host: DowningHost, rules: DowningRules) {
    this.#host = host
    this.#downing = new Downing(host.self, rules)
    this.#lease = rules.strategy === 'LeaseMajority' ? rules.lease?.(host.self) : undefined
    this.#keeper = new LeaseKeeper(rules.leaseTimeoutMs, rules.leaseReleaseAfterMs)
  }

  /** The view has changed. */
  viewed(gossip: Gossip): void {
    this.#downing.viewed(gossip, this.#host.now())
  }

  /** What would be decided now, and when it would be due. */
  explain(): DowningReport {
    const host = this.#host
    return this.#downing.explain(host.gossip(), host.now(), host.confirmedExits())
  }

  tick(): void {
    const host = this.#host
    if (!host.isMember()) return
    const now = host.now()
    const report = this.#downing.tick(host.gossip(), now, host.confirmedExits())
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
   * Whether the net may have changed since: who has fallen silent on this side may be on the other one by now.
   * It answers soon, or becomes unreachable, and the picture is another one. In that one we may need whom we
   * would down now for a broken link: without them all could go. Who goes is right whatever has changed.
   * Nobody waits for ever for one that is always late: after a while it is enough that each has answered since
   * the decision was due.
   */
  #isOutdated({ verdict, stableForMs, stableAfterMs }: DowningReport): boolean {
    const lateMs = stableForMs - stableAfterMs
    const silenceMaxMs = lateMs > stableAfterMs * PATIENCE ? lateMs : 0
    return verdict === 'Stay' && !this.#host.hasHeardAll(silenceMaxMs)
  }

  #perform(report: DowningReport): void {
    const { strategy, verdict, rule, reason, here, there, indirect, votes, nodes } = report
    const downed = nodes.map(({ address }) => address)
    const why = { strategy, verdict, rule, reason, votes, here, there, indirect }
    this.#host.log.warn({ downed, ...why }, 'downing members')
    this.#host.decided(report)
    this.#host.down(nodes)
  }

  // ---- the lease ----

  #acquire(lease: Lease): void {
    const { question } = this.#keeper
    this.#host.log.info({}, 'acquiring the downing lease')
    this.#host.answer(
      leaseAnswer(() => lease.acquire()),
      (isOurs) => {
        const isLate = this.#keeper.answered(question, isOurs)
        this.#host.log.info({ isOurs, isLate }, 'downing lease request completed')
        if (isLate) this.#release(lease)
        else this.tick()
      },
    )
  }

  #leaseUnused(now: number): void {
    const isQuiet = this.#host.gossip().reachability.isAllReachable
    if (this.#keeper.unused(now, isQuiet) && this.#lease !== undefined) this.#release(this.#lease)
  }

  #release(lease: Lease): void {
    this.#host.answer(
      leaseAnswer(() => lease.release()),
      (isFree) => {
        this.#host.log.info({ isFree }, 'released the downing lease')
      },
    )
  }
}

/** As a part of `stableAfterMs`. */
const PATIENCE = 0.5
