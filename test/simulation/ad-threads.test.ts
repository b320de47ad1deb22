import { it } from 'vitest'
import { threadsChargeWhatTheyServe } from './ad-threads.ts'
import { seedList, seeds } from './seeds.ts'

it.each(seedList(seeds(40, 20)))(
  'two serving threads charge for every ad they serve, and serve no ad after its takedown is confirmed, seed %i',
  threadsChargeWhatTheyServe,
)
