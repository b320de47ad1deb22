import type { ActorContext } from 'troupe'
import type { Retired } from '../../catalog/retired.ts'
import type { SpendInfo } from './campaign-protocol.ts'

/** The spend of a campaign's entity under a former advertiser. `info` is absent if the request to it failed. */
export interface FormerReplied {
  readonly type: 'FormerReplied'
  readonly retired: Retired
  readonly info?: SpendInfo
}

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

  /** Requests the spend of each entity that has not replied yet, or still has open leases. */
  askUnsettled(
    context: Pick<ActorContext<FormerReplied>, 'pipeToSelf'>,
    spendInfoOf: (entityId: string) => Promise<SpendInfo>,
  ): void {
    for (const { retired } of this.#formers.filter(({ info }) => info?.outstandingMicros !== 0))
      context.pipeToSelf(
        spendInfoOf(retired[0]),
        (info) => ({ type: 'FormerReplied', retired, info }),
        () => ({ type: 'FormerReplied', retired }),
      )
  }

  onReplied({ retired, info }: FormerReplied): void {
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
