/** What runs on a device, in a page or in Node.js. */
import type { GCounter, ORSet, ReadonlyGCounter, ReadonlyORSet } from 'troupe/crdt'
import { type Edge, GCounterKey, type Key, ORSetKey } from 'troupe/edge'
import type { Round } from './round.ts'

/** The ids of the ads that have a contract and are below their limit. */
export function activeAdsOf({ name }: Round): Key<ORSet<string>, ReadonlyORSet<string>> {
  return ORSetKey.create(`${name}/active`)
}

export function viewsOf({ name }: Round, adId: string): Key<GCounter, ReadonlyGCounter> {
  return GCounterKey.create(`${name}/views/${adId}`)
}

/** The active ads as of the device's last sync. It must be subscribed to them. */
export function activeAds(edge: Edge, round: Round): string[] {
  const active = edge.read(activeAdsOf(round))
  return round.adIds.filter((adId) => active?.has(adId))
}

/** The views of an ad that only this device knows of. */
export function unsyncedViews(edge: Edge, round: Round, adId: string): number {
  return edge.unsynced(viewsOf(round, adId))
}

/** Resolves when the device has stored the view. Show the ad only then. */
export function countView(edge: Edge, round: Round, adId: string): Promise<void> {
  return edge.update(viewsOf(round, adId), (views) => views.increment())
}
