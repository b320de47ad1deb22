import { it } from 'vitest'
import { seedsOf } from '../../packages/testkit/src/simulation/seeds.ts'
import { indexFollowsCatalog } from './ad-auctions.ts'

it.each([...seedsOf(process.env, 4).seeds])(
  'every index follows the catalog through late bids, crashes and handoffs, seed %i',
  indexFollowsCatalog,
)
