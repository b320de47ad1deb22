import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '../kits/simulation.ts'
import { staysRemembered } from './remembered-entities.ts'
import { seeds } from './seeds.ts'

simulation(
  'with rememberEntities, entities restart after partitions and crashes, unless they had stopped themselves',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(15, 3) },
  (world) => staysRemembered(world),
)

simulation(
  'with rememberEntities, entities restart after disk faults, crashes and broken links',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(5, 2) },
  (world) => staysRemembered(world, { kinds: ['Crash', 'Disk', 'BreakLinks'] }),
)
