import type { GCounter, ORSet, ReadonlyGCounter, ReadonlyORSet } from '@troupe/crdt'
import {
  Derive,
  type Derived,
  type DistributedData,
  GCounterKey,
  type Key,
  ORSetKey,
} from '@troupe/replicator'
import type { Round } from './round.ts'

/** What may be shown, if there is a contract for it. */
export interface Ad {
  readonly id: string
}
export interface Contract {
  readonly adId: string
}

/** The replicated values of one round, and what follows from them. */
export interface Program {
  readonly ads: Key<ORSet<Ad>, ReadonlyORSet<Ad>>
  readonly contracts: Key<ORSet<Contract>, ReadonlyORSet<Contract>>
  /** Ads with their contracts: what clients choose from. */
  readonly offers: Derived<ReadonlyORSet<readonly [Ad, Contract]>>
  /** How often an ad was shown. */
  readonly viewsOf: (adId: string) => Key<GCounter, ReadonlyGCounter>
}

export function programOf({ name }: Round): Program {
  const ads = ORSetKey.create<Ad>(`${name}/ads`)
  const contracts = ORSetKey.create<Contract>(`${name}/contracts`)
  return {
    ads,
    contracts,
    offers: Derive.join(
      ads,
      contracts,
      (ad) => ad.id,
      (contract) => contract.adId,
    ),
    viewsOf: (adId) => GCounterKey.create(`${name}/views of ${adId}`),
  }
}

/** Offers all ads of the round. To be said on one node: the others hear of it. */
export async function publish(
  data: DistributedData,
  { ads, contracts }: Program,
  { adIds }: Round,
): Promise<void> {
  await data.update(ads, (all) => {
    for (const id of adIds) all.add({ id })
  })
  await data.update(contracts, (all) => {
    for (const adId of adIds) all.add({ adId })
  })
}

/**
 * No ad is offered that was shown often enough. To be said on every node: each takes the ad back as soon
 * as it knows, and does not wait for the others. Taking it back twice does no harm.
 */
export function enforceLimit(
  data: DistributedData,
  { ads, viewsOf }: Program,
  { adIds, limit }: Round,
): void {
  for (const id of adIds) {
    data.invariant(
      viewsOf(id),
      (views) => views.value >= limit,
      () => data.update(ads, (all) => all.remove({ id })),
    )
  }
}
