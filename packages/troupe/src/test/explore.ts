import { reasonOf } from '@troupe/actor/spi'
import { TestKitError } from '@troupe/testkit'
import { type FaultPoint, matcherOf } from '@troupe/testkit/spi'
import type { App } from '../api/app.ts'
import { printable } from '../terminal.ts'
import { BlindSpots } from './blind-spots.ts'
import {
  type ExploredFault,
  checkedFaults,
  type ExploreOptions,
  invalid,
} from './explore-options.ts'
import { type RunResult, runScenario } from './explored-run.ts'
import { Coverage } from './invariants.ts'
import { PairSample } from './pair-sample.ts'
import {
  faultsAt,
  further,
  type PlannedFault,
  reportOf,
  sentenceOf,
  STAGES,
  wasLate,
} from './planned-faults.ts'
import { randomRun } from './random-runs.ts'
import { searchProgress } from './search-progress.ts'
import { TestRecord } from './test-record.ts'
import type { Harness } from './types.ts'

type Run = readonly PlannedFault[]

interface Outcome {
  readonly error: Error | undefined
  /** Whether the run's last fault was an `overtake` that timed out (see `wasLate`). */
  readonly isLate: boolean
  /**
   * The faults possible up to and including the run's last injected fault. `later` lists those possible afterwards.
   * Both are empty unless `findsFaults` was set.
   */
  readonly earlier: readonly PlannedFault[]
  readonly later: readonly PlannedFault[]
}

export async function explore(
  app: App,
  options: ExploreOptions,
  scenario: (t: Harness) => unknown,
): Promise<{ readonly runs: number; readonly untried?: number }> {
  const search = new Search(app, options, scenario)
  const singles = await search.plan()
  const { only, depth } = options
  const untried =
    typeof only === 'string' ? await search.repeat(only, singles) : await search.tryAll(singles)
  return { runs: search.runs + search.randomRuns, ...(depth !== undefined && { untried }) }
}

class Search {
  runs = 0
  randomRuns = 0
  readonly #app: App
  readonly #options: ExploreOptions
  readonly #scenario: (t: Harness) => unknown
  readonly #faults: readonly ExploredFault[]
  readonly #isSpread: boolean
  readonly #runsMax: number
  readonly #coverage = new Coverage()
  readonly #blindSpots = new BlindSpots()
  readonly #showProgress = searchProgress()
  readonly #received: string[] = []
  /** The virtual time that the run without a fault took. */
  #tookMs = Infinity
  #total = 1

  constructor(app: App, options: ExploreOptions, scenario: (t: Harness) => unknown) {
    this.#faults = checkedFaults(options)
    if (typeof scenario !== 'function')
      throw invalid('expected exploreApp(app, options, async (t) => …)')
    this.#app = app
    this.#options = options
    this.#scenario = scenario
    this.#isSpread = options.faults === 'all'
    this.#runsMax = options.runsMax ?? 500
  }

  /** Returns the single faults possible in a fault-free run, in the order to try them. */
  async plan(): Promise<readonly PlannedFault[]> {
    const { error, later } = await this.#run([], true)
    if (error !== undefined) throw error
    const { randomRuns = 0, only } = this.#options
    if (later.length === 0 && randomRuns === 0 && !RANDOM_ID.test(only ?? ''))
      throw invalid(
        `no message matched, so no fault was tried. Check \`messages\` and \`faults\`, and await a reply or t.clock.advance after a tell. The actors received: ${mostFrequent(this.#received) || 'nothing'}`,
      )
    const rank = ({ fault }: PlannedFault): number => PHASES[fault] ?? 0
    return later.toSorted((a, b) => rank(a) - rank(b))
  }

  /**
   * Repeats the run `id`. For a pair of faults, the first fault is run alone beforehand, to locate the second fault.
   */
  async repeat(id: string, singles: readonly PlannedFault[]): Promise<0> {
    const [, number] = RANDOM_ID.exec(id) ?? []
    const { randomRuns = Number.MAX_SAFE_INTEGER } = this.#options
    if (Number(number) <= randomRuns) return await this.#tryRandom(Number(number)).then(() => 0)
    const parts = id.split('+')
    let run: Run = []
    let possible = singles
    this.runs = 1
    for (const part of parts) {
      const next = possible.flatMap(withFurther).find((each) => each.id === part)
      if (next === undefined || parts.length > 2) {
        const ids = possible.slice(0, 12).map((each) => idOf([...run, each]))
        if (this.#options.randomRuns) ids.push(`random-1 to random-${randomRuns}`)
        throw invalid(
          `there is no run ${JSON.stringify(id)}; an id is valid only for the same app, scenario and options. The ids begin with: ${ids.join(', ')}`,
        )
      }
      run = [...run, next]
      const { error, later } = await this.#run(run, run.length < parts.length)
      if (error !== undefined) throw error
      possible = later
    }
    return 0
  }

  /** Returns the number of fault pairs left untried. */
  async tryAll(singles: readonly PlannedFault[]): Promise<number> {
    const { depth, seed = 1, randomRuns = 0 } = this.#options
    const tooMany = (count: string): Error =>
      invalid(
        `the scenario needs ${count} runs, and runsMax is ${this.#runsMax}. Narrow it, as with messages: ({ isDefault, message }) => isDefault && message.type !== 'Tick'. Or list fewer faults, shorten the scenario, or raise runsMax. Runs by message type: ${mostFrequent(singles.map(({ type }) => type))}`,
      )
    if (singles.length > this.#runsMax) throw tooMany(`${singles.length}`)
    const sample = depth === 2 ? new PairSample(seed, this.#runsMax, singles) : undefined
    const left = await this.#tryEach(
      singles.map((each) => [each]),
      sample,
    )
    if (left > 0) throw tooMany(`at least ${this.runs + left}`)
    for (let number = 1; number <= randomRuns; number++) await this.#tryRandom(number)
    this.#blindSpots.warn(this.#app.name)
    const pairs = sample?.take() ?? []
    const untried = (sample?.count ?? 0) - pairs.length + (await this.#tryEach(pairs))
    const unreached = this.#coverage.failure('any run')
    if (unreached !== undefined) throw unreached
    return untried
  }

  async #tryRandom(number: number): Promise<void> {
    const options = this.#options
    const { delayMs = 15_000, seed: firstSeed = 1, randomRuns = number } = options
    const isSelected = (point: FaultPoint): boolean => this.#isSelected(point)
    const found = await randomRun(firstSeed, number, isSelected, this.#blindSpots, (seed, plan) =>
      runScenario(this.#app, { ...options, seed }, this.#scenario, {
        ...plan,
        onRequest: options.delaySockets === true ? plan.onRequest : undefined,
        deepDeps: options.deepDeps ?? false,
        record: new TestRecord(options, undefined),
        coverage: this.#coverage,
        delayMs,
        limitMs: this.#tookMs + STUCK_MS,
        isSpread: this.#isSpread,
      }),
    )
    this.randomRuns++
    this.#showProgress(`exploreApp(${this.#app.name}): random run ${number} of ${randomRuns}`)
    if (found === undefined) return
    const id = `random-${number}`
    const head = `${found.event}, and the scenario failed (random run ${number})`
    throw failed(`${head}. Repeat it with { only: '${id}' }. ${found.advice}`, found.failure, id)
  }

  /**
   * Tries `runs`, and returns how many were left out because of `runsMax`. An `overtake` fault first holds a message
   * until one other message passes it. Further runs let two messages pass, then three, up to `PASSES_MAX` or until the
   * fault times out.
   */
  async #tryEach(runs: readonly Run[], sample?: PairSample): Promise<number> {
    const stack = runs.toReversed()
    /** The ids of `delay` runs to skip, because a timed-out `overtake` already caused the same delay. */
    const covered = new Set<string>()
    // If a run fails after its `overtake` timed out, the report can only blame a delay. Defer that error, because a
    // later run often exposes the underlying race.
    let lateError: Error | undefined
    while (stack.length > 0 && this.runs + 1 <= this.#runsMax) {
      const run = stack.pop() as Run
      const [before, last] = [run.slice(0, -1), run.at(-1) as PlannedFault]
      if (lateError !== undefined && last.fault !== 'overtake') break
      if (covered.has(idOf(run))) continue
      this.#total = Math.min(++this.runs + stack.length, this.#runsMax)
      const { error, isLate, earlier, later } = await this.#run(run, sample !== undefined)
      if (error !== undefined && !isLate) throw error
      lateError ??= error
      sample?.offer(last, earlier, later)
      const next = further(last)
      if (isLate) covered.add(idOf([...before, { id: `delay-${last.number}` }]))
      else if (next !== undefined) stack.push([...before, next])
      this.#showProgress(
        `exploreApp(${this.#app.name}): run ${this.runs} of about ${this.#total}${before.length > 0 ? ', trying pairs' : ''}`,
      )
    }
    if (lateError !== undefined) throw lateError
    return stack.filter((run) => !covered.has(idOf(run))).length
  }

  async #run(run: Run, findsFaults: boolean): Promise<Outcome> {
    const options = this.#options
    const { delayMs = 15_000, nodes = 3 } = options
    // Faults make correct actors fail too, so only the fault-free run prints actor errors immediately.
    const record = new TestRecord(options, run.length === 0 ? new Set() : undefined)
    const reached: FaultPoint[] = []
    const earlier: FaultPoint[] = []
    const later: FaultPoint[] = []
    let filterProblem: string | undefined
    const { failure, tookMs } = await runScenario(this.#app, options, this.#scenario, {
      record,
      coverage: this.#coverage,
      delayMs,
      limitMs: this.#tookMs + run.length * delayMs + STUCK_MS,
      isSpread: this.#isSpread,
      choose: (point) => {
        const name = (): string => `${point.traced.type} to ${point.traced.to}`
        const next = run[reached.length]
        if (run.length === 0 && point.stage === 'Received') this.#received.push(name())
        try {
          if (findsFaults && this.#isSelected(point)) (next ? earlier : later).push(point)
        } catch (error) {
          filterProblem ??= `\`messages\` failed for ${name()}: ${reasonOf(error)}`
        }
        if (point.stage !== next?.stage || point.number !== next.number) return undefined
        reached.push(point)
        record.fault()
        return next
      },
    })
    if (filterProblem !== undefined) throw invalid(filterProblem)
    if (run.length === 0) this.#tookMs = tookMs
    checkReached(run, reached, failure)
    const names = Array.from({ length: nodes }, (_, i) => String.fromCharCode(97 + i))
    const faultsOf = (points: readonly FaultPoint[]): PlannedFault[] =>
      points.flatMap((point) => this.#faults.flatMap((fault) => faultsAt(point, fault, names)))
    const last = run.at(-1)
    return {
      error: failure && this.#errorOf(run, reached, failure, delayMs),
      isLate: last !== undefined && wasLate(last, reached.at(-1) as FaultPoint),
      earlier: faultsOf(earlier),
      later: faultsOf(later),
    }
  }

  #isSelected({ stage, traced, isDefault }: FaultPoint): boolean {
    const { messages } = this.#options
    // Pass store writes, replicated writes and outgoing entity calls to the `messages` filter only if an enabled fault
    // applies to them.
    const isMessage = stage === 'Arriving' || stage === 'Received'
    if (!isMessage && !this.#faults.some((fault) => STAGES[fault].includes(stage))) return false
    if (typeof messages === 'function')
      return matcherOf((sent) => messages({ ...sent, isDefault }))(traced)
    return messages === undefined ? isDefault : matcherOf(messages)(traced)
  }

  #errorOf(
    run: Run,
    reached: readonly FaultPoint[],
    failure: RunResult['failure'],
    delayMs: number,
  ): Error {
    if (run.length === 0) return failed('the scenario fails without any fault', failure)
    const reports = run.map((each, i) => reportOf(each, reached[i] as FaultPoint, delayMs))
    const sentences = [
      `${reports.map(({ event }) => event).join('; then ')}, and the scenario failed (run ${this.runs} of ${this.#total})`,
      `Repeat it with { only: '${idOf(run)}' }`,
      ...new Set(reports.flatMap(({ advice }) => advice)),
    ]
    return failed(sentences.join('. '), failure, idOf(run))
  }
}

function checkReached(
  run: Run,
  reached: readonly FaultPoint[],
  failure: RunResult['failure'],
): void {
  for (const [i, planned] of run.entries()) {
    const point = reached[i]
    const instead = point === undefined ? 'the scenario ended earlier' : sentenceOf(planned, point)
    if (instead !== planned.sentence)
      throw failed(
        `run ${idOf(run)} did not reach its message. Planned: ${planned.sentence}. Instead: ${instead}. The scenario must do the same in each run: reset the state that it keeps outside the cluster, and use no real time or randomness`,
        failure,
        idOf(run),
      )
  }
}

function idOf(run: readonly Pick<PlannedFault, 'id'>[]): string {
  return run.map(({ id }) => id).join('+')
}

function withFurther(planned: PlannedFault | undefined): PlannedFault[] {
  return planned === undefined ? [] : [planned, ...withFurther(further(planned))]
}

function mostFrequent(names: readonly string[]): string {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  const top = [...counts].sort(([, a], [, b]) => b - a).slice(0, 8)
  return top.map(([name, count]) => `${name} (${count})`).join(', ')
}

function failed(head: string, failure: RunResult['failure'], id?: string): Error {
  const text = `exploreApp: ${printable(head)}.\n${failure?.text ?? ''}`.trim()
  return Object.assign(new TestKitError('EXPECTATION_FAILED', text, failure), { id })
}

/**
 * The rank of each fault kind (default 0); lower ranks are tried first. Faults that reorder messages come first, so
 * that a race is not reported as a delay.
 */
const PHASES: Partial<Record<ExploredFault, number>> = {
  overtake: -2,
  lag: -1,
  'lag-one': -1,
  'early-crash': 1,
  'late-crash': 1,
}
const RANDOM_ID = /^random-([1-9]\d*)$/
const STUCK_MS = 600_000
