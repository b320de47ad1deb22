import type { Step } from './plan.ts'
import type { Round } from './round.ts'

export interface Visit {
  readonly client: string
  /** The ad shown, or undefined if none was active. */
  readonly adId: string | undefined
  readonly wasOffline: boolean
}

export interface AdReport {
  readonly ad: string
  readonly shown: number
  /** The part of `shown` that offline clients showed. */
  readonly shownOffline: number
  /** The lowest view count on any node. */
  readonly counted: number
  readonly beyondLimit: number
}

export interface RoundReport {
  readonly round: Round['name']
  readonly requests: number
  readonly shown: number
  readonly nothingToShow: number
  readonly counted: number
  /** Views shown that some replica has not counted. */
  readonly lost: number
  readonly countedTwice: number
  /** All replicas have the same digest and the same counts. */
  readonly replicasAgree: boolean
  /** All clients have stopped showing all ads that reached their limit. */
  readonly allStopped: boolean
  /** The time from the plan's last step until the replicas converged; undefined on timeout. */
  readonly agreedAfterMs: number | undefined
  readonly ads: readonly AdReport[]
  readonly offlineClients: readonly string[]
}

export interface AdCounterReport {
  readonly nodes: number
  readonly clients: number
  readonly limit: number
  readonly seed: number
  /** The views that were shown but not counted, in both rounds together. */
  readonly lost: number
  readonly replicasAgree: boolean
  /** The total messages sent between nodes, including membership traffic. */
  readonly linkMessages: number
  readonly linkBytes: number
  readonly rounds: readonly RoundReport[]
}

export interface NodeCounts {
  readonly digest: string
  /** The counted views, by ad id. */
  readonly counts: ReadonlyMap<string, number>
}

export interface Played {
  readonly plan: readonly Step[]
  readonly visits: readonly Visit[]
  readonly nodes: readonly NodeCounts[]
  readonly allStopped: boolean
  readonly agreedAfterMs: number | undefined
}

export function roundReport(round: Round, played: Played): RoundReport {
  const { visits, nodes, plan } = played
  const ads = round.adIds.map((ad) => adReport(ad, round, visits, nodes))
  const most = (ad: string): number => Math.max(...nodes.map(({ counts }) => counts.get(ad) ?? 0))
  const isCountedAlike = ads.every(({ ad, counted }) => counted === most(ad))
  return {
    round: round.name,
    requests: visits.length,
    shown: sum(ads, ({ shown }) => shown),
    nothingToShow: visits.filter(({ adId }) => adId === undefined).length,
    counted: sum(ads, ({ counted }) => counted),
    lost: sum(ads, ({ shown, counted }) => Math.max(0, shown - counted)),
    countedTwice: sum(ads, ({ ad, shown }) => Math.max(0, most(ad) - shown)),
    replicasAgree: isCountedAlike && new Set(nodes.map(({ digest }) => digest)).size === 1,
    allStopped: played.allStopped,
    agreedAfterMs: played.agreedAfterMs,
    ads,
    offlineClients: plan.flatMap((step) => (step.type === 'GoOffline' ? [step.client] : [])),
  }
}

function adReport(
  ad: string,
  round: Round,
  visits: readonly Visit[],
  nodes: readonly NodeCounts[],
): AdReport {
  const views = visits.filter(({ adId }) => adId === ad)
  return {
    ad,
    shown: views.length,
    shownOffline: views.filter(({ wasOffline }) => wasOffline).length,
    counted: Math.min(...nodes.map(({ counts }) => counts.get(ad) ?? 0)),
    beyondLimit: Math.max(0, views.length - round.limit),
  }
}

export function isAsPromised({ rounds }: AdCounterReport): boolean {
  return rounds.every(
    (round) =>
      round.lost === 0 && round.countedTwice === 0 && round.replicasAgree && round.allStopped,
  )
}

function sum(ads: readonly AdReport[], of: (ad: AdReport) => number): number {
  return ads.reduce((total, ad) => total + of(ad), 0)
}
