import { localClusterSettings } from '@troupe/cluster'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { noFalseDenials } from './asks.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 4, settings: localClusterSettings() }

simulation(
  'under faults, an ask is never reported as not handled if its request was handled',
  { ...WORLD, seeds: seeds(20) },
  noFalseDenials(),
)

it('some asks that fail with OUTCOME_UNKNOWN under faults were in fact handled', async () => {
  const play = noFalseDenials(({ code }) => code === 'OUTCOME_UNKNOWN')
  const found = await runSimulation(1, WORLD, play)
  expect(String(found.error)).toMatch(/was handled, but/)
})
