import { CPM_MICROS_MIN, MICROS_PER_DOLLAR } from '../../money.ts'

/**
 * Weighs price against click rate: `score = clickRate * weightOf(cpm)`. The inverse, `cpmMicrosAt`, is used for
 * second-price charging.
 */
export interface ScoreFormula {
  weightOf(cpmMicros: number): number
  /** Inverts `weightOf`: returns the unrounded CPM in micros, or 0 if price has no weight. */
  cpmMicrosAt(weight: number): number
}

/**
 * Creates the formula `clickRate * cpm ** alpha`. An `alpha` of 0.3 favors click rate, 0.7 favors revenue, and 0.5 is
 * balanced. With `alpha` 0 or less, the winner pays the floor price.
 */
export function powerScore(alpha: number = 0.5): ScoreFormula {
  return {
    // `weightOf` runs for every candidate, so keep it small enough for V8 to inline.
    weightOf:
      alpha === 0.5
        ? (cpmMicros) => Math.sqrt(dollarsOf(cpmMicros))
        : (cpmMicros) => dollarsOf(cpmMicros) ** alpha,
    cpmMicrosAt(weight) {
      return alpha > 0 ? MICROS_PER_DOLLAR * weight ** (1 / alpha) : 0
    },
  }
}

function dollarsOf(cpmMicros: number): number {
  return Math.max(cpmMicros, CPM_MICROS_MIN) / MICROS_PER_DOLLAR
}

export interface ClearingInput {
  readonly formula: ScoreFormula
  /** The runner-up's score at its expected click rate; 0 if there is no runner-up. */
  readonly runnerUpMeanScore: number
  readonly winnerMeanEngagement: number
  readonly floorMicros: number
  /** The winner's bid, which is at least the floor. */
  readonly bidMicros: number
}

/**
 * Returns the quality-adjusted second price: the CPM at which the winner's score equals the runner-up's, clamped
 * between the floor and the bid.
 *
 * It uses expected click rates, because sampled rates would add noise. Without a runner-up, the price is the floor.
 */
export function clearingPrice(input: ClearingInput): number {
  const { formula, runnerUpMeanScore, winnerMeanEngagement, floorMicros, bidMicros } = input
  if (!(runnerUpMeanScore > 0) || !(winnerMeanEngagement > 0)) return floorMicros
  const price = formula.cpmMicrosAt(runnerUpMeanScore / winnerMeanEngagement)
  return Math.max(floorMicros, Math.min(bidMicros, Math.round(price)))
}
