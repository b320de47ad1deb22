import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { isFullyConnected, mayDecide, type Partition, partitionOf } from './partition.ts'
import { type DowningReport, reportOf } from './report.ts'
import type { DowningRules } from './settings.ts'
import { PartitionStability } from './stability.ts'
import { decideOnPartition, type Ruling } from './strategies.ts'
import type { Gossip } from '../membership/gossip.ts'

/**
 * The split brain resolver: decides which members to down when some are unreachable.
 *
 * Each side of a partition decides independently, by the same rule on the same membership, so at most one survives. One
 * member per side decides, after the view has been stable for a while. If it never stabilizes, every node downs all
 * members.
 *
 * Pure. Invariants: nothing is decided while all members are reachable; the same view, seen by the same members, gives
 * the same decision on every node.
 */
export class Downing {
  readonly #self: UniqueAddress
  readonly #rules: DowningRules
  readonly #stability = new PartitionStability()

  constructor(self: UniqueAddress, rules: DowningRules) {
    this.#self = self
    this.#rules = rules
  }

  /** Records a membership view. Call this or `tick` for every new view. */
  onGossip(gossip: Gossip, now: number): void {
    this.#stability.onGossip(gossip, now)
  }

  /**
   * Returns a decision if one is due and this node must make it. `confirmed` holds the members that have confirmed
   * their exit.
   */
  tick(
    gossip: Gossip,
    now: number,
    confirmed: ReadonlySet<string> = NO_KEYS,
  ): DowningReport | undefined {
    this.#stability.onGossip(gossip, now)
    if (gossip.reachability.isAllReachable) return undefined
    const isStable = this.#stability.stableForMs(now) >= this.#rules.stableAfterMs
    if (!isStable && !this.#isUnstable) return undefined
    const partition = partitionOf(gossip, this.#stability.seenBy, confirmed)
    if (isFullyConnected(partition) || this.#rules.strategy === 'Manual') return undefined
    const report = this.#buildReport(partition, now)
    if (report.rule === 'Unstable') return this.#mayDecide(gossip) ? report : undefined
    return report.isDecider && isStable ? report : undefined
  }

  /** Reports the decision that this view would lead to, without side effects. */
  explain(gossip: Gossip, now: number, confirmed: ReadonlySet<string> = NO_KEYS): DowningReport {
    return this.#buildReport(partitionOf(gossip, this.#stability.seenBy, confirmed), now)
  }

  #buildReport(partition: Partition, now: number): DowningReport {
    const isNothing = isFullyConnected(partition) || this.#rules.strategy === 'Manual'
    return reportOf({
      self: this.#self,
      rules: this.#rules,
      partition,
      seenBy: this.#stability.seenBy,
      ruling: isNothing
        ? undefined
        : (this.#rulingIfUnstable() ?? decideOnPartition(partition, this.#rules)),
      stableForMs: Math.round(this.#stability.stableForMs(now)),
      unstableForMs: Math.round(this.#stability.unstableForMs),
    })
  }

  /** Whether reachability has kept changing for too long. */
  get #isUnstable(): boolean {
    const { downAllWhenUnstableMs } = this.#rules
    return downAllWhenUnstableMs > 0 && this.#stability.unstableForMs > this.#unstableAfterMs
  }

  get #unstableAfterMs(): number {
    return this.#rules.stableAfterMs + this.#rules.downAllWhenUnstableMs
  }

  #rulingIfUnstable(): Ruling | undefined {
    if (!this.#isUnstable) return undefined
    const forMs = Math.round(this.#stability.unstableForMs)
    const reason = `reachability has been unstable for ${forMs} ms, more than ${this.#unstableAfterMs}`
    return { verdict: 'DownAll', rule: 'Unstable', reason }
  }

  /** Whether this node may decide: it is not Joining, Exiting or Down. */
  #mayDecide(gossip: Gossip): boolean {
    const self = gossip.members.get(nodeKey(this.#self))
    return self !== undefined && mayDecide(self)
  }
}

const NO_KEYS: ReadonlySet<string> = new Set()
