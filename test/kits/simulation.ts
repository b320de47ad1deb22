/** The parts of `simulator.ts` that need Vitest. */
import * as testkit from '@troupe/testkit/simulation'
import { it, onTestFinished, vi } from 'vitest'
import { fromFirstSeed } from '../simulation/seeds.ts'
import { asInProduction, runSimulation } from './simulator.ts'

type Options = Parameters<typeof testkit.simulation>[1] & {
  /** Seeds that have failed before. Each is a test of its own in every run. */
  readonly failedSeeds?: readonly number[]
}

export function simulation(
  name: string,
  { failedSeeds = [], ...options }: Options,
  body: Parameters<typeof testkit.simulation>[2],
): void {
  const { seeds, replays: _replays, shrinkRunsMax: _shrinkRunsMax, ...world } = options
  using _ = fromFirstSeed(seeds)
  testkit.simulation(name, asInProduction(options), body)
  for (const seed of failedSeeds)
    it(`${name}: seed ${seed}`, async () => {
      const { error } = await runSimulation(seed, world, body)
      if (error !== undefined) throw error
    })
}

/** Starts the current test's simulations at seed 1, because other seeds need not detect its mutant. */
export function useFixedSeeds(): void {
  for (const name of ['TROUPE_FIRST_SEED', 'TROUPE_SEED', 'TROUPE_SEEDS'])
    vi.stubEnv(name, undefined)
  onTestFinished(() => void vi.unstubAllEnvs())
}

/** Runs the current test's simulations on one seed, such as one that has failed before. */
export function useSeed(seed: number): void {
  useFixedSeeds()
  vi.stubEnv('TROUPE_SEED', String(seed))
}
