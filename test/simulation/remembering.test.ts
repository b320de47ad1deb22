import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { staysRemembered } from './remembered-entities.ts'
import { seeds } from './seeds.ts'

simulation(
  'remembered entities run again when all is well, and those that have ended do not',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(15, 3) },
  (world) => staysRemembered(world),
)

simulation(
  'remembered entities run again when disks are well again, too',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(5, 2) },
  (world) => staysRemembered(world, { kinds: ['Crash', 'Disk', 'BreakLinks'] }),
)
