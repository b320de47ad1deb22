import { simulation } from '../kits/simulation.ts'
import { powerCuts } from './durable-power-cuts.ts'
import { seeds } from './seeds.ts'

simulation(
  'an acknowledged update of a durable key survives a power cut',
  { nodes: 1, seeds: seeds(10, 3) },
  powerCuts(10, { writeBehindMs: 0, safeAfterMs: 0 }),
)

simulation(
  'with writeBehindMs set, a power cut loses only the updates from about the last write-behind interval',
  { nodes: 1, seeds: seeds(10, 3) },
  powerCuts(10, { writeBehindMs: 20, safeAfterMs: 30 }),
)
