import { localClusterSettings } from '@troupe/cluster'
import { runSimulation, simulation, type SimulationBody } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import {
  budgetHolds,
  budgetHoldsThroughIsolation,
  budgetHoldsWhateverClocksSay,
} from './ad-budget.ts'
import { IS_SHORT_RUN, arbiter, seeds } from './seeds.ts'

// Without the arbiter no node is downed here: members change by crashes and restarts only, so there is always a majority.
const STABLE = { nodes: 3, settings: { stableAfterMs: 3_600_000 } }
const DOWNING = { nodes: 3, settings: localClusterSettings() }

simulation(
  "a campaign's budget is never overspent under link failures and node crashes",
  { ...STABLE, arbiter, seeds: seeds(100) },
  (world) => budgetHolds(world),
)

simulation(
  "a campaign's budget is never overspent, even while the campaign runs on both an isolated node and its replacement",
  { ...DOWNING, arbiter, seeds: seeds(30) },
  (world) => budgetHoldsThroughIsolation(world),
)

simulation(
  "a campaign's budget is never overspent while wall clocks jump or freeze",
  { ...STABLE, arbiter, seeds: seeds(30) },
  (world) => budgetHoldsWhateverClocksSay(world),
)

if (!IS_SHORT_RUN)
  it('the budget simulation fails if each node keeps budgets in its own store instead of a shared store', async () => {
    const story: SimulationBody = (world) =>
      budgetHoldsThroughIsolation(world, { hasOwnStores: true })
    let failures = 0
    for (let seed = 1; seed <= 10; seed++)
      if ((await runSimulation(seed, DOWNING, story)).error !== undefined) failures++

    expect(failures).toBeGreaterThan(0)
  })
