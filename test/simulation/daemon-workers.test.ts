import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { dividedWork } from './daemon-workers.ts'
import { seeds } from './seeds.ts'

simulation(
  'under faults and rescaling, no daemon worker runs twice or beside a worker of the previous scale, and all run in the end',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(30) },
  dividedWork,
)
