import {
  runSimulation,
  type SimulationBody,
  type SimulationOptions,
} from '@troupe/testkit/simulation'

/** Plays one seed of a simulation, by default with seed nodes and downing, and throws what it throws. */
export async function playSeed(
  seed: number,
  options: SimulationOptions,
  body: SimulationBody,
): Promise<{ readonly seeds: number; readonly virtualMs: number }> {
  const { error, virtualMs } = await runSimulation(seed, { arbiter: false, ...options }, body)
  if (error !== undefined) throw error
  return { seeds: 1, virtualMs }
}
