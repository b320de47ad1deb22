import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { pausedEntities } from './paused-entities.ts'
import { pausedSingleton } from './paused-singleton.ts'
import { seeds } from './seeds.ts'

simulation(
  'entities of a node that stood still do nothing before it is known to be a member still',
  { nodes: 3, seeds: seeds(3, 2), settings: localClusterSettings() },
  pausedEntities,
)

simulation(
  'a singleton whose node stood still does nothing before that one is known to be a member still',
  { nodes: 3, seeds: seeds(10, 3), settings: localClusterSettings() },
  pausedSingleton,
)
