import { checkKnownOptions } from '@troupe/actor/spi'
import { FilterCoverage } from '../cluster/filter-coverage.ts'
import { CLUSTER_OPTIONS } from '../cluster/test-cluster.ts'
import { showShort } from '../matching.ts'
import { laneTrace } from './lanes.ts'
import { type ReplayCommand, replayCommand } from './replay-command.ts'
import { readReplay, type Replay, writeReplay } from './replay-file.ts'
import {
  runSimulation,
  type RunResult,
  type SimulationBody,
  type SimulationOptions,
} from './run-simulation.ts'
import { seedsOf } from './seeds.ts'
import { kindOfFailure, shrink, type Shrunk } from './shrink.ts'
import type { Story } from './story-book.ts'
import { TestKitError } from '../errors.ts'

/** The options for repeating a simulation and shrinking its failures. */
export interface PlayOptions {
  /** How many seeds to run, starting at 1. Default 20. */
  readonly seeds?: number
  /** Replay files of earlier failures, each run as a separate regression test. */
  readonly replays?: readonly (string | URL)[]
  /** The maximum reruns for minimizing a failing seed's faults. Default 60; 0 disables shrinking. */
  readonly shrinkRunsMax?: number
}

const OPTIONS: Readonly<Record<keyof (SimulationOptions & PlayOptions), true>> = {
  ...CLUSTER_OPTIONS,
  virtualTimeMax: true,
  seeds: true,
  replays: true,
  shrinkRunsMax: true,
}

/**
 * Runs `body` once per replay file and once per seed, in any test runner. Rejects at the first failure
 * with its seed, the shrunk faults and workloads, the trace and a replay file. TROUPE_SEED, TROUPE_SEEDS,
 * TROUPE_TRACE, TROUPE_TWICE and TROUPE_REPLAY in the environment select what runs.
 */
export async function checkSimulation(
  name: string,
  options: SimulationOptions & PlayOptions,
  body: SimulationBody,
): Promise<void> {
  for (const { run, isSkipped } of checksOf(name, options, body, replayCommand)) {
    if (isSkipped !== true) await run()
  }
}

/** A part of a simulation that a test runner can report separately. */
export interface Check {
  readonly title: string
  readonly isSkipped?: boolean
  readonly run: () => Promise<void>
}

/** Creates one check per replay file, and one for all seeds. */
export function checksOf(
  name: string,
  options: SimulationOptions & PlayOptions,
  body: SimulationBody,
  command: ReplayCommand,
): readonly Check[] {
  checkKnownOptions(options, OPTIONS)
  const { seeds: count = SEEDS, replays = [], shrinkRunsMax = SHRINK_RUNS, ...world } = options
  const {
    seeds,
    isTraced,
    isTwice,
    isBrief,
    replay: named,
  } = seedsOf(globalThis.process.env, count)
  const report = async (first: RunResult, script?: Story): Promise<Error> => {
    const shrunk = await shrunkStory(first, world, body, script === undefined ? shrinkRunsMax : 0)
    // Rerun with tracing, so that the report shows the events before the failure.
    const again = await runSimulation(first.seed, world, body, true, shrunk?.story ?? script)
    if (shrunk === undefined) return failureReport(command, again, first)
    const failure = first.error instanceof Error ? first.error.message : String(first.error)
    const replay: Replay = { simulation: name, seed: first.seed, failure, story: shrunk.story }
    return failureReport(command, again, again, { shrunk, file: kept(replay) })
  }
  const coverage = new FilterCoverage()
  const play = async (seed: number, script?: Story): Promise<void> => {
    const result = await runSimulation(seed, world, body, isTraced, script)
    if (isTraced) globalThis.console.log(laneTrace(result.nodes, result.lines).join('\n'))
    if (result.error !== undefined) {
      throw isBrief ? failureReport(command, result) : await report(result, script)
    }
    coverage.add(result.filters)
    if (!isTwice) return
    const { traceHash } = await runSimulation(seed, world, body, false, script)
    if (traceHash !== result.traceHash) {
      throw differentFailure(command, seed, result.traceHash, traceHash)
    }
  }
  if (named !== undefined) {
    const { simulation, seed, story } = readReplay(named)
    return [{ title: name, isSkipped: simulation !== name, run: () => play(seed, story) }]
  }
  const replayed = replays.map((file): Check => ({
    title: `${name}: ${String(file).split(/[\\/]/).at(-1)}`,
    run: () => {
      const { seed, story } = readReplay(file)
      return play(seed, story)
    },
  }))
  const run = async (): Promise<void> => {
    for (const seed of seeds) await play(seed)
    // A seed that was picked to be looked at need not send every message.
    const isPicked = Boolean(globalThis.process.env['TROUPE_SEED']) || seeds.length === 0
    const failure = isPicked ? undefined : coverage.failure('any seed')
    if (failure !== undefined) throw failure
  }
  return [...replayed, { title: name, run }]
}

/** Minimizes a failing run. Returns undefined if shrinking is disabled or the run is nondeterministic. */
async function shrunkStory(
  first: RunResult,
  world: SimulationOptions,
  body: SimulationBody,
  runsMax: number,
): Promise<Shrunk | undefined> {
  if (runsMax === 0) return undefined
  const again = await runSimulation(first.seed, world, body)
  if (again.traceHash !== first.traceHash) return undefined
  const kind = kindOfFailure(first.error)
  return shrink(
    first.story,
    async (story) => {
      const { error } = await runSimulation(first.seed, world, body, false, story)
      return error !== undefined && kindOfFailure(error) === kind
    },
    runsMax,
  )
}

/** Writes the replay file and returns its path. Ignores write errors, which would hide the test's failure. */
function kept(replay: Replay): string | undefined {
  try {
    return writeReplay(replay, FOLDER)
  } catch {
    return undefined
  }
}

/** A minimized failure and its replay file. @internal */
export interface Remains {
  /** The smallest failing scenario found. */
  readonly shrunk: Shrunk
  /** The replay file's path, or undefined if none was written. */
  readonly file: string | undefined
}

/** Builds the error that reports a failing seed. */
export function failureReport(
  command: ReplayCommand,
  again: RunResult,
  first: RunResult = again,
  remains?: Remains,
): Error {
  const { seed, error: cause, traceHash, events, nodes, operations } = again
  const what = cause instanceof Error ? cause.message : String(cause)
  const isSame = traceHash === first.traceHash
  const error = new TestKitError(
    'EXPECTATION_FAILED',
    [
      `seed ${seed} fails: ${what}`,
      `replay: ${command({ TROUPE_SEED: seed, TROUPE_TRACE: 1 })}`,
      ...(remains === undefined ? [] : remainsIn(command, remains, operations)),
      isSame
        ? `trace ${traceHash}, the last of ${events.length} events:`
        : `NOT DETERMINISTIC: trace ${first.traceHash}, then ${traceHash} with the same seed; the last of ${events.length} events:`,
      ...shownOf(laneTrace(nodes, events)),
    ].join('\n'),
    { cause },
  )
  const at =
    cause instanceof Error
      ? cause.stack?.split('\n').filter((line) => /^\s+at /.test(line))
      : undefined
  if (at !== undefined) error.stack = `${error.name}: ${error.message}\n${at.join('\n')}`
  return error
}

function differentFailure(
  command: ReplayCommand,
  seed: number,
  first: string,
  second: string,
): Error {
  return new TestKitError(
    'EXPECTATION_FAILED',
    `seed ${seed} is NOT DETERMINISTIC: trace ${first}, then ${second}; something depends on more than the seed\n` +
      `replay: ${command({ TROUPE_SEED: seed, TROUPE_TWICE: 1 })}`,
  )
}

function remainsIn(
  command: ReplayCommand,
  { shrunk, file }: Remains,
  workloads: RunResult['operations'],
): readonly string[] {
  const faults = shrunk.story.plans.flatMap((plan) => plan.faults)
  const operations = Object.entries(workloads).flatMap(([workload, all]) =>
    all.map((operation) => `  ${workload}: ${showShort(operation)}`),
  )
  const left = `${counted(faults.length, 'fault')} and ${counted(operations.length, 'operation')}`
  const known = shrunk.isMinimal ? 'none of it can be left out' : 'perhaps more can be left out'
  return [
    faults.length + operations.length === 0
      ? 'it needs no fault and no operation to fail'
      : `it still fails with ${left} (rerun ${shrunk.runs} times; ${known}):`,
    ...faults.map((fault) => `  ${JSON.stringify(fault)}`),
    ...operations,
    ...(file === undefined
      ? []
      : [`kept in ${file}`, `  ${command({ TROUPE_REPLAY: file, TROUPE_TRACE: 1 })}`]),
  ]
}

function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`
}

/** Returns the header and last trace lines. Messages have a separate limit, so they cannot displace faults. */
function shownOf([heads = '', ...lines]: readonly string[]): readonly string[] {
  let [messages, others] = [MESSAGES_SHOWN, LINES_SHOWN]
  const last = lines
    .toReversed()
    .filter((line) => (line.includes(' ← ') ? messages-- > 0 : others-- > 0))
  return [heads, ...last.toReversed()]
}

const SEEDS = 20
const SHRINK_RUNS = 60
/** The folder for generated replay files. */
const FOLDER = 'node_modules/.troupe/simulations'
const LINES_SHOWN = 40
const MESSAGES_SHOWN = 20
