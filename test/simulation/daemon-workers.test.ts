import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
import { dividedWork } from './daemon-workers.ts'
import { seeds } from './seeds.ts'

simulation(
  'work is never divided in two ways at once, nor one part done twice, and in the end all of it is done',
  { nodes: 5, settings: localClusterSettings(), seeds: seeds(30) },
  dividedWork,
)
