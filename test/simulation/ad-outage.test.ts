import { it } from 'vitest'
import { adsOutlastOutage, journalChargesLostNodes, reportEqualsCharges } from './ad-outage.ts'
import { seedList, seeds } from './seeds.ts'

it.each(seedList(seeds(2)))(
  'ads are still served during a five-minute store outage, seed %i',
  adsOutlastOutage,
)

it.each(seedList(seeds(6)))(
  'the spend report equals the amounts charged despite store faults and crashes, seed %i',
  reportEqualsCharges,
)

it.each(seedList(seeds(8)))(
  'ads served by nodes that then crash or are evicted are all charged from the spend journal, seed %i',
  journalChargesLostNodes,
)
