import { shrink } from '@troupe/testkit/spi'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { carefulAccount, carelessAccount, everyTransferCountsOnce } from './bank.ts'

const BANK = { nodes: ['branch', 'headoffice'] }

simulation(
  'every bank transfer is counted exactly once under network faults',
  { ...BANK, seeds: 10 },
  everyTransferCountsOnce(carefulAccount),
)

it('the bank simulation fails if accounts do not deduplicate transfers, and the failure shrinks to at most 2 faults and 2 transfers', async () => {
  const play = everyTransferCountsOnce(carelessAccount)
  const seeds = [1, 2, 3, 4, 5]
  for (const seed of seeds) {
    const found = await runSimulation(seed, BANK, play)
    if (found.error === undefined) continue
    const { story } = await shrink(
      found.story,
      async (each) => (await runSimulation(seed, BANK, play, false, each)).error !== undefined,
      60,
    )
    expect(story.plans.flatMap((plan) => plan.faults).length).toBeLessThanOrEqual(2)
    expect(story.workloads['transfers']?.length).toBeLessThanOrEqual(2)
    return
  }
  expect.fail(`not found in seeds ${seeds.join()}`)
})
