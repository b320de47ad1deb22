import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { staysRemembered } from './remembered-entities.ts'
import { seeds } from './seeds.ts'

simulation(
  'remembered entities restart after partitions and crashes, and entities that stopped themselves stay stopped',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(15, 3) },
  (world) => staysRemembered(world),
)

simulation(
  'remembered entities restart after disk faults, crashes and broken links',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(5, 2) },
  (world) => staysRemembered(world, { kinds: ['Crash', 'Disk', 'BreakLinks'] }),
)
