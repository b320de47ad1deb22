import { it } from 'vitest'
import { seedsOf } from '../../packages/testkit/src/simulation/seeds.ts'
import { indexFollowsCatalog } from './ad-auctions.ts'
import { seeds } from './seeds.ts'

it.each([...seedsOf(process.env, seeds(4, 2)).seeds])(
  "each node's serve index catches up with catalog edits despite late bids, crashes and shard handoffs, seed %i",
  indexFollowsCatalog,
)
