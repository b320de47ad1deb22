import { it } from 'vitest'
import { indexFollowsCatalog } from './ad-auctions.ts'
import { seedList, seeds } from './seeds.ts'

it.each(seedList(seeds(4, 2)))(
  "each node's serve index catches up with catalog edits despite late bids, crashes and shard handoffs, seed %i",
  indexFollowsCatalog,
)
