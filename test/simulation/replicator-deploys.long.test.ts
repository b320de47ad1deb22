import { expect, it } from 'vitest'
import { runSimulation } from '../kits/simulator.ts'
import { DEPLOYS, replaceProcesses } from './replicator-deploys.ts'
import { IS_SHORT_RUN, seedList } from './seeds.ts'

// `replicator-deploys.test.ts` has the first 8 seeds.
it.each(seedList(IS_SHORT_RUN ? 4 : 292, 9))(
  'replicated data survives deploys that replace every process, seed %i',
  { timeout: 120_000 },
  async (seed) => {
    const { error } = await runSimulation(seed, DEPLOYS, replaceProcesses)

    expect(error).toBeUndefined()
  },
)
