import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '../kits/simulation.ts'
import { dividedWork } from './daemon-workers.ts'
import { seeds } from './seeds.ts'

simulation(
  'under faults and rescaling, no ShardedDaemonProcess worker runs twice or alongside a worker from before the rescale',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(30) },
  dividedWork,
)
