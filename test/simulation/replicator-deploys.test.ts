import { simulation } from '../kits/simulation.ts'
import { DEPLOYS, replaceProcesses } from './replicator-deploys.ts'
import { seeds } from './seeds.ts'

simulation(
  'replicated data survives deploys that replace every process',
  { ...DEPLOYS, seeds: seeds(8), failedSeeds: [76, 134] },
  replaceProcesses,
)
