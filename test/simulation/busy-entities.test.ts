import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '../kits/simulation.ts'
import { busyEntities } from './busy-entities.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 3, seeds: seeds(3, 2), settings: localClusterSettings() }

simulation(
  'slow entities that ask each other lose no message and fail no ask when shards move',
  WORLD,
  (world) => busyEntities(world, 1),
)

simulation(
  'slow entities that ask each other through a third entity lose no message and fail no ask when shards move',
  WORLD,
  (world) => busyEntities(world, 2),
)

simulation(
  'messages that are still queued for slow entities follow their shards to another node when their node leaves',
  WORLD,
  (world) => busyEntities(world, 1, 25),
)
