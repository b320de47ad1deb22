import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { repliesAreTrue, worldOf } from './replicator-replies.ts'
import { seeds } from './seeds.ts'

for (const defaults of ['0.11', '0.10'] as const)
  simulation(
    `each reply of the replicator is true from a node's first instruction to its last, with defaults ${defaults}`,
    { ...worldOf(defaults), seeds: seeds(40) },
    async (world) => void (await repliesAreTrue(world, defaults)),
  )

it('the simulation of replies checks quorums before a join, writes during a stop, refusals and reads', async () => {
  let reached = {}
  await runSimulation(1, worldOf('0.11'), async (world) => {
    reached = await repliesAreTrue(world, '0.11')
  })

  expect(Object.keys(reached)).toHaveLength(4)
  for (const count of Object.values(reached)) expect(count).toBeGreaterThan(5)
})
