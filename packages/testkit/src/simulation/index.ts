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
export type { PlayOptions } from './check-simulation.ts'
export { simulation } from './simulation.ts'
export type { Story } from './story-book.ts'
