import { runSimulation } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import { DEPLOYS, replaceProcesses } from './replicator-deploys.ts'

// The quick suite has the first 8 seeds, and replays any seed that is given in TROUPE_SEED.
const count = process.env['TROUPE_FEWER_SEEDS'] === '1' ? 4 : 292
const seeds = Array.from({ length: count }, (_, i) => 9 + i)

it.each(seeds)(
  'replicated data survives deploys that replace every process, seed %i',
  { timeout: 120_000 },
  async (seed) => {
    const { error } = await runSimulation(seed, DEPLOYS, replaceProcesses)

    expect(error).toBeUndefined()
  },
)
