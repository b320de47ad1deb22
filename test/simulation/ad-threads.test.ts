import { it } from 'vitest'
import { seedsOf } from '../../packages/testkit/src/simulation/seeds.ts'
import { threadsChargeWhatTheyServe } from './ad-threads.ts'
import { seeds } from './seeds.ts'

it.each([...seedsOf(process.env, seeds(40, 20)).seeds])(
  'two serving threads charge for every ad they serve, and serve no ad after its takedown is confirmed, seed %i',
  threadsChargeWhatTheyServe,
)
