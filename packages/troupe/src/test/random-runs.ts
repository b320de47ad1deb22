import { type FaultPoint, KeyedRandom, kindOfFailure, shrink } from '@troupe/testkit/spi'
import type { BlindSpots } from './blind-spots.ts'
import type { RunPlan, RunResult } from './explored-run.ts'
import { RandomHolds } from './random-holds.ts'

export interface RandomFailure {
  /** What caused the failure, as the start of a sentence. */
  readonly event: string
  readonly advice: string
  readonly failure: RunResult['failure']
}

type Play = (
  seed: number,
  plan: Pick<RunPlan, 'choose' | 'onCall' | 'onMissed' | 'onRequest' | 'skipsIdleTime'>,
) => Promise<RunResult>

/** Executes one random run. If the run fails, finds the delays that cause the failure. */
export async function randomRun(
  firstSeed: number,
  number: number,
  isSelected: (point: FaultPoint) => boolean,
  spots: BlindSpots,
  play: Play,
): Promise<RandomFailure | undefined> {
  const seed = new KeyedRandom(`${firstSeed} random run ${number}`).below(2 ** 31)
  const run = async (skipsIdleTime: boolean, kept?: ReadonlySet<string>, hasProxies = true) => {
    const random = new RandomHolds(seed, kept)
    const { failure } = await play(seed, {
      skipsIdleTime,
      choose: (point) =>
        point.stage === 'Arriving' && isSelected(point) ? random.message(point) : undefined,
      onCall: hasProxies ? (call) => random.call(call, spots) : undefined,
      onRequest: (request) => random.request(request, spots),
      onMissed: (path, kind) => spots.missed(path, kind),
    })
    return { failure, holds: random.holds }
  }
  if ((await run(true)).failure === undefined) return undefined
  // Rerun without skipping idle time: skipping postpones periodic work, which can cause false failures.
  let failed = await run(false)
  if (failed.failure === undefined) return undefined
  const [keys, kind] = [failed.holds.map(({ key }) => key), kindOfFailure(failed.failure.cause)]
  await shrink(
    { plans: [], workloads: { holds: keys.map((_, i) => i) } },
    async ({ workloads }) => {
      const smaller = await run(false, new Set(workloads['holds']?.map((i) => keys[i] as string)))
      const fails = smaller.failure !== undefined && kindOfFailure(smaller.failure.cause) === kind
      if (fails) failed = smaller
      return fails
    },
    SHRINK_RUNS_MAX,
  )
  const { failure, holds } = failed
  if (holds.length === 0 && (await run(false, new Set(), false)).failure === undefined)
    return {
      event: 'the app got proxies of its dependencies, and no fault',
      advice: PROXY,
      failure,
    }
  if (holds.length === 0)
    return { event: `the run had the seed ${seed} and no fault`, advice: CHANCE, failure }
  const more = holds.length > EVENTS_MAX ? [`${holds.length - EVENTS_MAX} more were late`] : []
  const event = [...holds.slice(0, EVENTS_MAX).map((hold) => hold.event()), ...more].join('; then ')
  if (event.includes(' reached its server ')) return { event, advice: SOCKET, failure }
  return { event, advice: event.includes('` returned to ') ? DEPENDENCY : RACE, failure }
}

const SHRINK_RUNS_MAX = 60
const EVENTS_MAX = 6
const CHANCE =
  'The failure depends on a random choice, such as `Math.random()`, or on the latency of a link'
const PROXY =
  'It passes without the proxies, so the app may be correct. Pass a dependency whose async functions call the real one, and leave out deepDeps'
const RACE = 'This is a race: only the messages of one sender keep their order'
const SOCKET =
  'Other requests can reach a server between two statements, also within a transaction. Use one statement, a row lock or a constraint. If the app needs its replies within 50 ms, pass delaySockets: false'
const DEPENDENCY =
  'This is a race on a dependency: other code runs while a call is awaited, and results arrive in any order. Make the steps one statement or transaction, or check again after the `await`'
