import { relative } from 'node:path'
import { expect, it } from 'vitest'
import { checksOf, failureReport, type PlayOptions, type Remains } from './check-simulation.ts'
import type { RunResult, SimulationBody, SimulationOptions } from './run-simulation.ts'

/**
 * A test that plays `body` in many small worlds, one per seed; the same seed gives the same run, byte
 * for byte. A failing seed is played again with less and less in its plan of faults and its workloads,
 * and reported with its number, what is left of the plan, what happened, the command that replays it,
 * and a file that replays it for ever: see `replays`.
 *
 * The variables TROUPE_SEED, TROUPE_SEEDS, TROUPE_TRACE, TROUPE_TWICE and TROUPE_REPLAY choose from
 * outside what is played: see `seedsOf`.
 */
export function simulation(
  name: string,
  options: SimulationOptions & PlayOptions,
  body: SimulationBody,
): void {
  const checks = checksOf(name, options, body, (variables) => replayCommand(name, variables))
  for (const { title, isSkipped, run } of checks)
    it.skipIf(isSkipped)(title, { timeout: 600_000 }, run)
}

/** What a failing seed looks like in the report of the tests. */
export function simulationFailure(
  name: string,
  again: RunResult,
  first: RunResult = again,
  remains?: Remains,
): Error {
  return failureReport((variables) => replayCommand(name, variables), again, first, remains)
}

/** The command that runs the simulation `name` of the present test file again, with `variables` set. See `seedsOf`. */
function replayCommand(name: string, variables: string): string {
  const { testPath } = expect.getState()
  const file =
    testPath === undefined ? [] : [JSON.stringify(relative(globalThis.process.cwd(), testPath))]
  // What a shell or a pattern would take for something else matches itself this way, too.
  const pattern = JSON.stringify(name.replaceAll(/[^\w ]/g, '.'))
  return [variables, 'npx vitest run', ...file, '-t', pattern].join(' ')
}
