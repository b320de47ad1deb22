import { it } from 'vitest'
import { seedsOf } from '../../packages/testkit/src/simulation/seeds.ts'
import { adsOutlastOutage, journalChargesLostNodes, reportEqualsCharges } from './ad-outage.ts'
import { seeds as countOf } from './seeds.ts'

const seeds = (count: number) => [...seedsOf(process.env, count).seeds]

it.each(seeds(countOf(2)))(
  'ads are still served during a five-minute store outage, seed %i',
  adsOutlastOutage,
)

it.each(seeds(countOf(6)))(
  'the spend report equals the amounts charged despite store faults and crashes, seed %i',
  reportEqualsCharges,
)

it.each(seeds(countOf(8)))(
  'ads served by nodes that then crash or are evicted are all charged from the spend journal, seed %i',
  journalChargesLostNodes,
)
