import { writeLocal } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { AddingCounter } from './planted-types.ts'
import { impressionsLast, type ImpressionOptions } from './replicator-impressions.ts'
import { seeds } from './seeds.ts'

// Without the arbiter, no node is downed here: members change by crashes and restarts only.
const WORLD = { nodes: 5, settings: { stableAfterMs: 3_600_000 } }

simulation(
  'impressions acknowledged by a majority are neither lost nor counted twice when nodes crash and restart',
  { ...WORLD, seeds: seeds(100) },
  (world) => impressionsLast(world),
)

it('the impression simulation fails with a faulty counter whose merge adds the two values', async () => {
  expect(await failuresWith({ counterType: AddingCounter })).toBeGreaterThan(0)
})

it('the impression simulation fails when writes use writeLocal instead of a majority', async () => {
  expect(await failuresWith({ consistency: writeLocal })).toBeGreaterThan(0)
})

/** How many of a few seeds fail. */
async function failuresWith(options: ImpressionOptions): Promise<number> {
  let failures = 0
  for (let seed = 1; seed <= 5; seed++) {
    const { error } = await runSimulation(seed, WORLD, (world) => impressionsLast(world, options))
    if (error !== undefined) failures++
  }
  return failures
}
