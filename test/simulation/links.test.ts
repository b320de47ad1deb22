import { simulation } from '@troupe/testkit/simulation'
import { eachEndOnce, inOrder, LINK_WORLD } from './link-stories.ts'
import { seeds } from './seeds.ts'

simulation(
  'over links that break, stall and come back each receiver hears each sender in order, nothing twice',
  { ...LINK_WORLD, seeds: seeds(10, 3) },
  inOrder(600),
)

simulation(
  'the end of a watched actor is heard once, and last, however often links break',
  { ...LINK_WORLD, seeds: seeds(10, 3) },
  eachEndOnce(20),
)
