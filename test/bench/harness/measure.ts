import type { Also, BenchCase, Contender, Rounds } from './bench-case.ts'

/** The lowest and the highest round. */
export type Range = readonly [lowest: number, highest: number]

/** One case measured: medians of all rounds, ratios as medians of the ratios within each round. */
export interface Measured {
  readonly name: string
  readonly unit: string
  readonly value: number
  readonly rounds: number
  readonly range: Range
  /** Medians of what our rounds measured beside their value. */
  readonly also: Also
  readonly alsoRanges: Readonly<Record<string, Range>>
  readonly raw: number | undefined
  readonly rawName: string
  readonly ratioToRaw: number | undefined
  readonly ratioRange: Range | undefined
  readonly goals: readonly MeasuredGoal[]
}

/** `actual` and `met` are undefined when this run did not measure what the goal is about. */
export interface MeasuredGoal {
  readonly text: string
  readonly actual: number | undefined
  readonly met: boolean | undefined
}

/**
 * Runs all contenders of a case in turn, round after round, so that whatever else the machine does
 * hits all of them alike. Warm-up rounds come first and do not count.
 */
export async function measure(
  benchCase: BenchCase,
  { rounds, warmUps }: Rounds,
): Promise<Measured> {
  const { ours, raw, rawName = 'trampoline', goals = [] } = benchCase
  try {
    await benchCase.open?.()
    const measured: { readonly ours: number[]; readonly raw: number[]; readonly also: Also[] } = {
      ours: [],
      raw: [],
      also: [],
    }
    for (let round = -warmUps; round < rounds; round++) {
      const rawRound = raw === undefined ? undefined : await oneRound(raw)
      const ourRound = await oneRound(ours)
      if (round < 0) continue
      measured.ours.push(ourRound.value)
      measured.also.push(ourRound.also)
      if (rawRound !== undefined) measured.raw.push(rawRound.value)
    }
    const ratios = measured.raw.map((base, i) => (measured.ours[i] ?? Number.NaN) / base)
    const figures: Measured = {
      name: benchCase.name,
      unit: benchCase.unit,
      value: median(measured.ours),
      rounds,
      range: rangeOf(measured.ours),
      also: byName(measured.also, median),
      alsoRanges: byName(measured.also, rangeOf),
      raw: raw === undefined ? undefined : median(measured.raw),
      rawName,
      ratioToRaw: raw === undefined ? undefined : median(ratios),
      ratioRange: raw === undefined ? undefined : rangeOf(ratios),
      goals: [],
    }
    return {
      ...figures,
      goals: goals.map(({ text, actual, isMet }) => {
        const figure = actual(figures)
        return { text, actual: figure, met: figure === undefined ? undefined : isMet(figure) }
      }),
    }
  } finally {
    await benchCase.close?.()
  }
}

async function oneRound(
  contender: Contender,
): Promise<{ readonly value: number; readonly also: Also }> {
  globalThis.gc?.()
  const figure = await contender()
  const { value, also } = typeof figure === 'number' ? { value: figure, also: {} } : figure
  if (!Number.isFinite(value) || value < 0) throw new Error(`a round measured ${value}`)
  return { value, also }
}

function byName<T>(all: readonly Also[], summary: (values: number[]) => T): Record<string, T> {
  return Object.fromEntries(
    Object.keys(all[0] ?? {}).map((name) => [name, summary(all.map((also) => also[name] ?? NaN))]),
  )
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  const upper = sorted[middle] ?? Number.NaN
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2
}

function rangeOf(values: readonly number[]): Range {
  return [Math.min(...values), Math.max(...values)]
}

/** Nanoseconds for each of `operations` that `work` does. */
export async function nsPer(operations: number, work: () => Promise<void> | void): Promise<number> {
  const startedAt = nowMs()
  await work()
  return ((nowMs() - startedAt) * 1e6) / operations
}

/**
 * The milliseconds that everything is measured in. With `--cpu-time` those that the process itself was
 * given of the processors: on a busy machine the only clock that says something about the code. It does
 * not see waiting, and it counts what the garbage collector does on the other cores.
 */
export const nowMs: () => number = process.argv.includes('--cpu-time')
  ? processorMs
  : () => performance.now()

function processorMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** Nanoseconds for each of `operations` that take place between `begin` and its call of `done`. */
export function nsUntil(operations: number, begin: (done: () => void) => void): Promise<number> {
  return nsPer(operations, () => new Promise<void>(begin))
}

/** The value below which `share` (0 to 1) of `values` lie. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = Float64Array.from(values).sort()
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN
}

/** Ends the round with an error when something did not happen as often as it should have. */
export function verify(what: string, actual: unknown, expected: unknown): void {
  if (actual === expected) return
  throw new Error(
    `${what}: expected ${String(expected)}, got ${String(actual)}; nothing was measured`,
  )
}
