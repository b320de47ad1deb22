import { relative, sep } from 'node:path'
import { expect, it } from 'vitest'
import { checksOf, failureReport, type PlayOptions, type Remains } from './check-simulation.ts'
import { type ReplayCommand, replayCommand } from './replay-command.ts'
import type { RunResult, SimulationBody, SimulationOptions } from './run-simulation.ts'

/**
 * A vitest test that runs `body` once for each seed, on a new cluster. The same seed gives the same run. A failing run
 * is shrunk to the faults and operations that matter. Its report has the seed, the trace, a command that repeats the
 * run, and a file for the option `replays`.
 *
 * The variables TROUPE_SEED, TROUPE_SEEDS, TROUPE_TRACE, TROUPE_TWICE and TROUPE_REPLAY select what runs.
 */
export function simulation(
  name: string,
  options: SimulationOptions & PlayOptions,
  body: SimulationBody,
): void {
  const checks = checksOf(name, options, body, commandFor(name))
  for (const { title, isSkipped, run } of checks)
    it.skipIf(isSkipped)(title, { timeout: 600_000 }, run)
}

/** Builds the error that reports a failing seed. @internal */
export function simulationFailure(
  name: string,
  again: RunResult,
  first: RunResult = again,
  remains?: Remains,
): Error {
  return failureReport(commandFor(name), again, first, remains)
}

/** Returns the builder of commands that rerun simulation `name` in the current test file. */
function commandFor(name: string): ReplayCommand {
  return (variables) => {
    const { testPath } = expect.getState()
    const file = testPath && relative(globalThis.process.cwd(), testPath).replaceAll(sep, '/')
    // Replace characters special to shells or regular expressions with the wildcard `.`.
    return replayCommand(variables, { file, pattern: name.replaceAll(/[^\w ]/g, '.') })
  }
}
