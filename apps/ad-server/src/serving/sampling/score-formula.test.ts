import { describe, expect, it } from 'vitest'
import { clearingPrice, powerScore } from './score-formula.ts'

describe('auction pricing', () => {
  const input = {
    formula: powerScore(0.5),
    runnerUpMeanScore: 0.02,
    winnerMeanEngagement: 0.01,
    floorMicros: 500_000,
    bidMicros: 9_000_000,
  }

  it("clearingPrice returns the price at which the winner's score equals the runner-up's score", () => {
    // (0.02 / 0.01) squared is 4 dollars: at 4 dollars the winner scores 0.01 * 2 = 0.02.
    expect(clearingPrice(input)).toBe(4_000_000)
  })

  it.each([
    ['no runner-up', { runnerUpMeanScore: 0 }, 500_000],
    ['a winner with zero engagement', { winnerMeanEngagement: 0 }, 500_000],
    ['a score formula that ignores the price', { formula: powerScore(0) }, 500_000],
    ['a runner-up with a far lower score', { runnerUpMeanScore: 0.001 }, 500_000],
    ["a runner-up whose mean score exceeds the winner's", { runnerUpMeanScore: 5 }, 9_000_000],
    ['a runner-up score of NaN', { runnerUpMeanScore: NaN }, 500_000],
  ])(
    "clearingPrice returns the floor price or the winner's bid in an edge case: %s",
    (_, change, price) => {
      expect(clearingPrice({ ...input, ...change })).toBe(price)
    },
  )

  it("powerScore's cpmMicrosAt() is the inverse of its weightOf()", () => {
    for (const formula of [powerScore(0.3), powerScore(0.5), powerScore(0.7)])
      expect(formula.cpmMicrosAt(formula.weightOf(3_000_000))).toBeCloseTo(3_000_000, 3)
  })
})
