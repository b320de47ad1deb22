import { simulation } from '@troupe/testkit/simulation'
import { powerCuts } from './durable-power-cuts.ts'
import { seeds } from './seeds.ts'

simulation(
  'what a durable key has acknowledged is there after a power cut',
  { nodes: 1, seeds: seeds(10, 3) },
  powerCuts(10, { writeBehindMs: 0, safeAfterMs: 0 }),
)

simulation(
  'with write-behind a power cut takes no more than its interval',
  { nodes: 1, seeds: seeds(10, 3) },
  powerCuts(10, { writeBehindMs: 20, safeAfterMs: 30 }),
)
