import type { Retired } from '../../catalog/retired.ts'
import type { SpendInfo } from './campaign-protocol.ts'

/**
 * Tracks a campaign's spend under its former advertisers. The campaign has one entity per advertiser, and the current
 * entity asks the earlier ones for their spend. Only replies with the status `Ended` are used, because an ended entity
 * grants no more leases.
 */
export class FormerSpend {
  #formers: Former[] = []

  /** Whether the entities of all former advertisers have reported their spend. Until then, no lease may be granted. */
  get isKnown(): boolean {
    return this.#formers.every(({ info }) => info !== undefined)
  }

  get outstandingMicros(): number {
    return this.#formers.reduce((sum, { info }) => sum + (info?.outstandingMicros ?? 0), 0)
  }

  spentSince(day: number): number {
    return this.#formers
      .flatMap(({ info }) => (info ? [...info.history, info] : []))
      .reduce((sum, each) => sum + (each.day >= day ? each.spentMicros : 0), 0)
  }

  /**
   * Sets the entities to track. If the campaign has left the same advertiser a second time, that advertiser's entity
   * may have spent more, so its earlier reply is discarded.
   */
  follow(retired: readonly Retired[]): void {
    this.#formers = retired.map((each) => this.#find(each) ?? { retired: each })
  }

  unsettled(): Retired[] {
    return this.#formers
      .filter(({ info }) => info?.outstandingMicros !== 0)
      .map((each) => each.retired)
  }

  replied(retired: Retired, info: SpendInfo | undefined): void {
    const former = this.#find(retired)
    if (former !== undefined && info?.status === 'Ended') former.info = info
  }

  #find([id, atMs]: Retired): Former | undefined {
    return this.#formers.find(({ retired }) => retired[0] === id && retired[1] === atMs)
  }
}

interface Former {
  readonly retired: Retired
  info?: SpendInfo
}
