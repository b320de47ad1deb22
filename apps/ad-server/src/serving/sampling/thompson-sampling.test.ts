import { describe, expect, it } from 'vitest'
import { SeededRandom } from './random.ts'
import type { CreativeCounts, ServeView } from '../../shared/serve-view.ts'
import { powerScore } from './score-formula.ts'
import { defaultSamplingSettings, meanRate, ThompsonSampling } from './thompson-sampling.ts'

function view(
  creativeId: string,
  cpmMicros: number = 1_000_000,
  more: Partial<ServeView> = {},
): ServeView {
  return {
    creativeId,
    campaignId: `a|${creativeId}`,
    advertiserId: 'a',
    campaignEpoch: 0,
    assetUrl: '/a.svg',
    mime: 'image/svg+xml',
    width: 300,
    height: 250,
    category: 'sport',
    cpmMicros,
    floorMicros: 0,
    categoryScore: 0.5,
    ctrStats: { impressions: 0, clicks: 0 },
    landingUrl: '/l',
    expiresAtMs: 1,
    version: 1,
    ...more,
  }
}

function countsOf(
  counts: Readonly<Record<string, readonly [impressions: number, clicks: number]>>,
): {
  countsOf(creativeId: string): CreativeCounts
} {
  return {
    countsOf: (creativeId) => {
      const [impressions, clicks] = counts[creativeId] ?? [0, 0]
      return { impressions, clicks }
    },
  }
}

function draw(
  sampling: ThompsonSampling,
  views: readonly ServeView[],
  counts: ReturnType<typeof countsOf>,
) {
  sampling.clear()
  for (const { creativeId, categoryScore, cpmMicros } of views) {
    const { impressions, clicks } = counts.countsOf(creativeId)
    sampling.draw(impressions, clicks, categoryScore, cpmMicros)
  }
}

/** How often each position wins in `rounds` draws. */
function wins(
  views: readonly ServeView[],
  counts: Parameters<typeof countsOf>[0],
  rounds: number,
): number[] {
  const sampling = new ThompsonSampling(new SeededRandom(17))
  const won = views.map(() => 0)
  for (let i = 0; i < rounds; i++) {
    draw(sampling, views, countsOf(counts))
    const best = sampling.best()
    won[best] = (won[best] ?? 0) + 1
  }
  return won
}

describe('ThompsonSampling', () => {
  it('picks the creative with the clearly higher click rate when both have many impressions', () => {
    const [good = 0, bad = 0] = wins(
      [view('good'), view('bad')],
      { good: [10_000, 200], bad: [10_000, 50] },
      1_000,
    )

    expect(good).toBe(1_000)
    expect(bad).toBe(0)
  })

  it('sometimes picks a barely tested creative without clicks over a well-tested one with a 6% click rate', () => {
    const [known = 0, fresh = 0] = wins(
      [view('known'), view('fresh')],
      { known: [10_000, 600], fresh: [10, 0] },
      1_000,
    )

    expect(fresh).toBeGreaterThan(100)
    expect(known).toBeGreaterThan(100)
  })

  it('prefers a creative with half the click rate if it bids nine times as much', () => {
    const [cheap = 0, dear = 0] = wins(
      [view('cheap', 1_000_000), view('dear', 9_000_000)],
      { cheap: [50_000, 1_000], dear: [50_000, 500] },
      500,
    )

    expect(dear).toBe(500)
    expect(cheap).toBe(0)
  })

  it("uses a creative's categoryScore as its expected engagement while the creative has no impressions", () => {
    const sampling = new ThompsonSampling(new SeededRandom(1))
    const views = [
      view('hit', 1_000_000, { categoryScore: 0.9 }),
      view('miss', 1_000_000, { categoryScore: 0.2 }),
    ]
    for (let i = 0; i < 200; i++) {
      draw(sampling, views, countsOf({}))
      expect(sampling.best()).toBe(0)
    }
    expect(sampling.meanEngagement(0)).toBe(0.9)
  })

  it('returns all 100 candidates in turn when best() and exclude() are called alternately', () => {
    const sampling = new ThompsonSampling(new SeededRandom(1))
    const views = Array.from({ length: 100 }, (_, i) => view(`c${i}`))
    draw(sampling, views, countsOf({}))
    const seen = new Set<number>()
    for (let best = sampling.best(); best >= 0; best = sampling.best()) {
      seen.add(best)
      sampling.exclude(best)
    }

    expect(seen.size).toBe(100)
  })

  it('does not return an excluded candidate from best()', () => {
    const sampling = new ThompsonSampling(new SeededRandom(1))
    draw(sampling, [view('a')], countsOf({ a: [98, 1] }))
    expect(sampling.meanScore(0)).toBeCloseTo(0.02)

    sampling.exclude(0)

    expect(sampling.meanScore(0)).toBe(0)
    expect(sampling.best()).toBe(-1)
  })

  it('discards the previous candidates on clear()', () => {
    const sampling = new ThompsonSampling(new SeededRandom(1))
    draw(sampling, [view('a'), view('b', 900_000_000)], countsOf({}))
    draw(sampling, [view('c')], countsOf({}))

    expect(sampling.best()).toBe(0)
    draw(sampling, [], countsOf({}))
    expect(sampling.best()).toBe(-1)
  })

  it('with newcomerBonus, prefers a new creative over an older one with more clicks', () => {
    const settings = { ...defaultSamplingSettings, newcomerBonus: 0.5, formula: powerScore(0) }
    const sampling = new ThompsonSampling(new SeededRandom(1), settings)
    draw(sampling, [view('new'), view('old')], countsOf({ new: [25, 0], old: [50, 10] }))

    expect(sampling.best()).toBe(0)
  })
})

it('meanRate smooths the observed click rate, and returns the prior when there are no impressions', () => {
  expect(meanRate(98, 1, 0.9)).toBe(0.02)
  expect(meanRate(0, 0, 0.9)).toBe(0.9)
  expect(meanRate(1, 5, 0.9)).toBeLessThan(1)
})
