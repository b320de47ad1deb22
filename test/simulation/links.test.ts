import { simulation } from '../kits/simulation.ts'
import { eachEndOnce, inOrder, LINK_WORLD } from './link-stories.ts'
import { seeds } from './seeds.ts'

simulation(
  "each receiver gets each sender's messages in order and without duplicates while links break, stall and reconnect",
  { ...LINK_WORLD, seeds: seeds(10, 3) },
  inOrder(600),
)

simulation(
  'a watcher gets Terminated exactly once, and no later message from the watched actor, while links break repeatedly',
  { ...LINK_WORLD, seeds: seeds(10, 3) },
  eachEndOnce(20),
)
