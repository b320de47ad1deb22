import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { repliesAreTrue, WORLD } from './replicator-replies.ts'
import { seeds } from './seeds.ts'

simulation(
  "each reply of the replicator is true from a node's first instruction to its last",
  { ...WORLD, seeds: seeds(40) },
  async (world) => void (await repliesAreTrue(world)),
)

it('the simulation of replies checks quorums before a join, writes during a stop, refusals, reads, and untimed writes that wait or fail', async () => {
  let reached = {}
  await runSimulation(1, WORLD, async (world) => {
    reached = await repliesAreTrue(world)
  })

  expect(Object.keys(reached)).toHaveLength(6)
  for (const count of Object.values(reached)) expect(count).toBeGreaterThan(5)
})
