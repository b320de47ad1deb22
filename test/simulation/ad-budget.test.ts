import { localClusterSettings } from '@troupe/cluster'
import type { SimulationBody } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import {
  budgetHolds,
  budgetHoldsThroughIsolation,
  budgetHoldsWhateverClocksSay,
} from './ad-budget.ts'
import { RUNS_MUTANTS, seeds } from './seeds.ts'

// Without the arbiter no node is downed here: members change by crashes and restarts only, so there is always a majority.
const STABLE = { nodes: 3, settings: { stableAfterMs: 3_600_000 } }
const DOWNING = { nodes: 3, settings: localClusterSettings() }

simulation(
  "a campaign's budget is never overspent under link failures and node crashes",
  { ...STABLE, seeds: seeds(100), failedSeeds: [270040019] },
  (world) => budgetHolds(world),
)

simulation(
  "a campaign's budget is never overspent, even while the campaign runs on both an isolated node and its replacement",
  { ...DOWNING, seeds: seeds(30) },
  (world) => budgetHoldsThroughIsolation(world),
)

simulation(
  "a campaign's budget is never overspent while wall clocks jump or freeze",
  { ...STABLE, seeds: seeds(30) },
  (world) => budgetHoldsWhateverClocksSay(world),
)

if (RUNS_MUTANTS)
  it('the budget simulation fails if each node keeps budgets in its own store instead of a shared store', async () => {
    const story: SimulationBody = (world) =>
      budgetHoldsThroughIsolation(world, { hasOwnStores: true })
    let failures = 0
    for (let seed = 1; seed <= 10; seed++)
      if ((await runSimulation(seed, DOWNING, story)).error !== undefined) failures++

    expect(failures).toBeGreaterThan(0)
  })
