import type { Cost, Timed } from './timing.ts'

export interface Ranked extends Timed {
  /** The cost at the largest size over that at a smaller one, divided by what the job requires. The worst counts. */
  readonly growth: number
  readonly elapsedGrowth: number
  /** The cost over the baseline's, at the size where that is highest. */
  readonly ratio: number
}

export function rank(timed: Timed): Ranked {
  const { job, sizes, costs, baselineCosts } = timed
  const growthOf = (clock: keyof Cost): number => {
    const shares = costs.map((cost, i) => cost[clock] / (job === 'linear' ? sizes[i]! : 1))
    return shares.at(-1)! / Math.min(...shares.slice(0, -1))
  }
  return {
    ...timed,
    growth: growthOf('cpuNs'),
    elapsedGrowth: growthOf('elapsedNs'),
    ratio: Math.max(...costs.map(({ cpuNs }, i) => cpuNs / baselineCosts[i]!.cpuNs)),
  }
}

/** Returns the cells of a table with a header, with the highest figure first. */
export function rankingBy(figure: 'growth' | 'ratio', all: readonly Ranked[]): string[][] {
  const rows = all
    .toSorted((a, b) => b[figure] - a[figure])
    .map((row) => [
      row.name,
      row.job,
      row.sizes.join(' / '),
      row.costs.map(({ cpuNs }) => text(cpuNs / 1_000)).join(' / '),
      ...[row.growth, row.elapsedGrowth, row.ratio].map(text),
      row.baseline,
    ])
  const figures = ['CPU µs', 'growth', 'elapsed growth', 'ratio']
  return [[`by ${figure}`, 'job', 'sizes', ...figures, 'baseline'], ...rows]
}

const text = (value: number): string => String(Number(value.toPrecision(3)))
