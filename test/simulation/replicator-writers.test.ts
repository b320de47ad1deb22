import { localClusterSettings } from '@troupe/cluster'
import { writeLocal } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { ordersOutliveTheirWriter } from './replicator-writers.ts'
import { seeds } from './seeds.ts'

// Links are open again before what was lost with them is sent again.
const WORLD = { nodes: 3, settings: localClusterSettings() }

simulation(
  'a write acknowledged by a majority survives the loss of the writing node, even if all its links broke just before',
  { ...WORLD, seeds: seeds(20) },
  (world) => ordersOutliveTheirWriter(world),
)

it('the simulation of a lost writing node detects missing data when writes use writeLocal instead of a majority', async () => {
  const options = { consistency: writeLocal }
  const { error } = await runSimulation(1, WORLD, (world) =>
    ordersOutliveTheirWriter(world, options),
  )

  expect(String(error)).toContain('is gone, and with it')
})
