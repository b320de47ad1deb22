/**
 * Seeded simulations for any test runner. `@troupe/testkit/simulation` adds the vitest integration.
 *
 * @module
 */
export type { Fault, FaultKind, FaultOptions, FaultPlan } from './fault-plan.ts'
export { faults, type Stage } from './faults.ts'
export {
  runSimulation,
  type RunResult,
  type Simulation,
  type SimulationBody,
  type SimulationOptions,
} from './run-simulation.ts'
export { readReplay, type Replay, writeReplay } from './replay-file.ts'
export type { Story } from './story-book.ts'
export { checkSimulation, type PlayOptions } from './check-simulation.ts'
