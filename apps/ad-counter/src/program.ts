/** The server-side code. Source: "Programming Models, Part 3: Ad Counter" (Meiklejohn, 2014). */
import { type App, defineApp } from 'troupe'
import type { ORSet, ReadonlyORSet } from 'troupe/crdt'
import { Derive, type Derived, type DistributedData, type Key, ORSetKey } from 'troupe/replicator'
import { activeAdsOf, viewsOf } from './device.ts'
import type { Round } from './round.ts'

type SetKey<E> = Key<ORSet<E>, ReadonlyORSet<E>>

const adsOf = ({ name }: Round): SetKey<{ id: string }> => ORSetKey.create(`${name}/ads`)
const contractsOf = ({ name }: Round): SetKey<{ adId: string }> =>
  ORSetKey.create(`${name}/contracts`)

export function adCounterApp(rounds: readonly Round[]): App {
  const counters = rounds.map((round) => viewsOf(round, '*'))
  const active = rounds.map((round) => ({ key: activeAdsOf(round), from: adsWithContracts(round) }))
  return defineApp({
    name: 'ad-counter',
    entities: {},
    edge: { read: [...active, ...counters], write: counters, authorize: () => true },
    setup: ({ data }) => rounds.forEach((round) => enforceLimit(data, round)),
  })
}

function adsWithContracts(round: Round): Derived<ReadonlyORSet<string>> {
  const pairs = Derive.join(
    adsOf(round),
    contractsOf(round),
    (ad) => ad.id,
    (contract) => contract.adId,
  )
  return Derive.map(pairs, ([ad]) => ad.id)
}

/**
 * Withdraws each ad once its view count on this node reaches the limit. Every node does this, which is safe because
 * removal is idempotent.
 */
function enforceLimit(data: DistributedData, round: Round): void {
  for (const id of round.adIds) {
    data.invariant(
      viewsOf(round, id),
      (views) => views.value >= round.limit,
      () => data.update(adsOf(round), (ads) => ads.remove({ id })),
    )
  }
}

export async function publish(data: DistributedData, round: Round): Promise<void> {
  await data.update(adsOf(round), (ads) => round.adIds.forEach((id) => ads.add({ id })))
  await data.update(contractsOf(round), (contracts) =>
    round.adIds.forEach((adId) => contracts.add({ adId })),
  )
}
