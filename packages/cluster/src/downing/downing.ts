import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { isWhole, mayDecide, type Picture, pictureOf } from './picture.ts'
import { type DowningReport, reportOf } from './report.ts'
import type { DowningRules } from './settings.ts'
import { Stability } from './stability.ts'
import { ruleOn, type Ruling } from './strategies.ts'
import type { Gossip } from '../membership/gossip.ts'

/**
 * Who goes when members cannot reach each other.
 *
 * Every side of a split sees the others as unreachable and decides alone, by the same rule on the
 * same membership, so at most one side stays. Nobody decides before the picture has been stable for a
 * while, and of each side only one member; when it does not become stable, every node downs all.
 *
 * Pure. Invariants: no decision while everybody is reachable; the same view, seen by the same members,
 * gives the same decision whoever looks.
 */
export class Downing {
  readonly #self: UniqueAddress
  readonly #rules: DowningRules
  #stability = new Stability()

  constructor(self: UniqueAddress, rules: DowningRules) {
    this.#self = self
    this.#rules = rules
  }

  /** Every view should be shown, or looked at by `tick`, when it becomes the present one. */
  viewed(gossip: Gossip, now: number): void {
    this.#stability.viewed(gossip, now)
  }

  /** In place of `tick`: decides nothing, and counts the view as new. */
  postpone(gossip: Gossip, now: number): void {
    this.#stability = new Stability()
    this.viewed(gossip, now)
  }

  /**
   * Looks at the present view; a decision when it is time for one and it is ours to make. `confirmed`:
   * members that have said that they have finished leaving.
   */
  tick(
    gossip: Gossip,
    now: number,
    confirmed: ReadonlySet<string> = NOBODY,
  ): DowningReport | undefined {
    this.#stability.viewed(gossip, now)
    if (gossip.reachability.isAllReachable) return undefined
    const isStable = this.#stability.stableForMs(now) >= this.#rules.stableAfterMs
    if (!isStable && !this.#isUnstable) return undefined
    const picture = pictureOf(gossip, this.#stability.heard, confirmed)
    if (isWhole(picture) || this.#rules.strategy === 'Manual') return undefined
    const report = this.#reportOn(picture, now)
    if (report.rule === 'Unstable') return this.#mayAct(gossip) ? report : undefined
    return report.isDecider && isStable ? report : undefined
  }

  /** What would be decided about this view if it stayed as it is, why, and when. Changes nothing. */
  explain(gossip: Gossip, now: number, confirmed: ReadonlySet<string> = NOBODY): DowningReport {
    return this.#reportOn(pictureOf(gossip, this.#stability.heard, confirmed), now)
  }

  #reportOn(picture: Picture, now: number): DowningReport {
    const isNothing = isWhole(picture) || this.#rules.strategy === 'Manual'
    return reportOf({
      self: this.#self,
      rules: this.#rules,
      picture,
      heard: this.#stability.heard,
      ruling: isNothing ? undefined : (this.#unstable() ?? ruleOn(picture, this.#rules)),
      stableForMs: Math.round(this.#stability.stableForMs(now)),
      unstableForMs: Math.round(this.#stability.unstableForMs),
    })
  }

  /** Reachability has gone on changing for too long. */
  get #isUnstable(): boolean {
    const { downAllWhenUnstableMs } = this.#rules
    return downAllWhenUnstableMs > 0 && this.#stability.unstableForMs > this.#unstableAfterMs
  }

  get #unstableAfterMs(): number {
    return this.#rules.stableAfterMs + this.#rules.downAllWhenUnstableMs
  }

  #unstable(): Ruling | undefined {
    if (!this.#isUnstable) return undefined
    const forMs = Math.round(this.#stability.unstableForMs)
    const reason = `reachability has been unstable for ${forMs} ms, more than ${this.#unstableAfterMs}`
    return { verdict: 'DownAll', rule: 'Unstable', reason }
  }

  /** Members that are still Joining, or on their way out, decide nothing. */
  #mayAct(gossip: Gossip): boolean {
    const self = gossip.members.get(nodeKey(this.#self))
    return self !== undefined && mayDecide(self)
  }
}

const NOBODY: ReadonlySet<string> = new Set()
