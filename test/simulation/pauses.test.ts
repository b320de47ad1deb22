import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '../kits/simulation.ts'
import { pausedEntities } from './paused-entities.ts'
import { pausedSingleton } from './paused-singleton.ts'
import { seeds } from './seeds.ts'

simulation(
  'after a process pause, entities handle no message until their node has confirmed that it is still a member',
  { nodes: 3, seeds: seeds(3, 2), settings: localClusterSettings() },
  pausedEntities,
)

simulation(
  'after a process pause, a singleton does no work until its node has confirmed that it is still a member',
  { nodes: 3, seeds: seeds(10, 3), settings: localClusterSettings() },
  pausedSingleton,
)
