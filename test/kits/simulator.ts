/** Simulations that run half of their seeds on the arbiter, and new seeds in a deep run. */
import * as simulator from '@troupe/testkit/simulator'
import * as apps from 'troupe/test'
import { arbiter, fromFirstSeed } from '../simulation/seeds.ts'

/** A simulation of downing passes `arbiter: false`. */
export function asInProduction<Options extends simulator.SimulationOptions>(
  options: Options,
): Options {
  return { arbiter, ...options }
}

export const runSimulation: typeof simulator.runSimulation = (seed, options, ...rest) =>
  simulator.runSimulation(seed, asInProduction(options), ...rest)

export const checkSimulation: typeof simulator.checkSimulation = async (name, options, body) => {
  using _ = fromFirstSeed(options.seeds)
  await simulator.checkSimulation(name, asInProduction(options), body)
}

export const simulateApp: typeof apps.simulateApp = async (app, options, scenario) => {
  using _ = fromFirstSeed(options.seeds)
  await apps.simulateApp(app, options, scenario)
}
