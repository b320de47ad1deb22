/** The device-side code, for browsers and Node.js. */
import type { GCounter, ORSet, ReadonlyGCounter, ReadonlyORSet } from 'troupe/crdt'
import { type Edge, GCounterKey, type Key, ORSetKey } from 'troupe/edge'
import type { Round } from './round.ts'

/** Returns the key of the set of ads that have a contract and are below their view limit. */
export function activeAdsOf({ name }: Round): Key<ORSet<string>, ReadonlyORSet<string>> {
  return ORSetKey.create(`${name}/active`)
}

export function viewsOf({ name }: Round, adId: string): Key<GCounter, ReadonlyGCounter> {
  return GCounterKey.create(`${name}/views/${adId}`)
}

/** Returns the active ads as of the device's last sync. The device must subscribe to `activeAdsOf(round)`. */
export function activeAds(edge: Edge, round: Round): string[] {
  const active = edge.read(activeAdsOf(round))
  return round.adIds.filter((adId) => active?.has(adId))
}

export function unsyncedViews(edge: Edge, round: Round, adId: string): number {
  return edge.unsynced(viewsOf(round, adId))
}

/** Records one view of an ad. Resolves once the device has stored the view; show the ad only then. */
export function countView(edge: Edge, round: Round, adId: string): Promise<void> {
  return edge.update(viewsOf(round, adId), (views) => views.increment())
}
