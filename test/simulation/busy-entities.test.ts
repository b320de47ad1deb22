import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { busyEntities } from './busy-entities.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 3, seeds: seeds(3, 2), settings: localClusterSettings() }

simulation('slow entities that ask each other lose no work when shards move', WORLD, (world) =>
  busyEntities(world, 1),
)

simulation(
  'slow entities that ask each other through a third entity lose no work when shards move',
  WORLD,
  (world) => busyEntities(world, 2),
)

simulation(
  'messages still queued for slow entities when their node leaves move with their shards',
  WORLD,
  (world) => busyEntities(world, 1, 25),
)
