/** The parts of `simulator.ts` that need Vitest. */
import * as testkit from '@troupe/testkit/simulation'
import { onTestFinished, vi } from 'vitest'
import { fromFirstSeed } from '../simulation/seeds.ts'
import { asInProduction } from './simulator.ts'

export const simulation: typeof testkit.simulation = (name, options, body) => {
  using _ = fromFirstSeed(options.seeds)
  testkit.simulation(name, asInProduction(options), body)
}

/** Starts the current test's simulations at seed 1, because other seeds need not detect its mutant. */
export function useFixedSeeds(): void {
  for (const name of ['TROUPE_FIRST_SEED', 'TROUPE_SEED', 'TROUPE_SEEDS'])
    vi.stubEnv(name, undefined)
  onTestFinished(() => void vi.unstubAllEnvs())
}
