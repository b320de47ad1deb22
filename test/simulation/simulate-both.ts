import { simulateApp } from '../kits/simulator.ts'

/** `simulateApp` with half as many seeds, once with downing and once on the arbiter. */
export const simulateBoth: typeof simulateApp = async (app, options, scenario) => {
  const { name = app.name, seeds = 20 } = options
  const half = { ...options, seeds: Math.ceil(seeds / 2) }
  await simulateApp(app, { ...half, arbiter: false }, scenario)
  await simulateApp(app, { ...half, name: `${name}, on the arbiter`, arbiter: true }, scenario)
}
