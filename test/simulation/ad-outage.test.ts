import { it } from 'vitest'
import { seedsOf } from '../../packages/testkit/src/simulation/seeds.ts'
import { adsOutlastOutage, journalChargesLostNodes, reportEqualsCharges } from './ad-outage.ts'
import { seeds as countOf } from './seeds.ts'

const seeds = (count: number) => [...seedsOf(process.env, count).seeds]

it.each(seeds(countOf(2)))(
  'ads are served through five minutes without the store, seed %i',
  adsOutlastOutage,
)

it.each(seeds(countOf(6)))(
  'the report equals the charges under store faults and crashes, seed %i',
  reportEqualsCharges,
)

it.each(seeds(countOf(8)))(
  'the journal charges every ad of crashed and evicted nodes, seed %i',
  journalChargesLostNodes,
)
