import { BetaSampler } from './beta-sampler.ts'
import type { Random } from './random.ts'
import type { ScoreFormula } from './score-formula.ts'
import { powerScore } from './score-formula.ts'

/**
 * Chooses a creative by Thompson sampling, which balances proven creatives against new ones.
 *
 * Each candidate's click rate is sampled from Beta(clicks + 1, unclicked impressions + 1), and the highest `rate *
 * price weight` wins. A new creative's samples vary widely, so it can win before its rate is known. Without
 * impressions, the rate is sampled around the category score, which measures how well the page fits the ad's category.
 *
 * Candidates are numbered from 0 after each `clear`. Use one instance per thread.
 */
export class ThompsonSampling {
  readonly #settings: SamplingSettings
  readonly #random: Random
  readonly #sampler: BetaSampler
  #scores = new Float64Array(64)
  #means = new Float64Array(64)
  #weights = new Float64Array(64)
  #count = 0

  constructor(random: Random, settings: SamplingSettings = defaultSamplingSettings) {
    this.#random = random
    this.#settings = settings
    this.#sampler = new BetaSampler(random)
  }

  get count(): number {
    return this.#count
  }

  clear(): void {
    this.#count = 0
  }

  /** Adds a candidate, samples its score, and returns its position. */
  draw(impressions: number, clicks: number, categoryScore: number, cpmMicros: number): number {
    if (this.#count === this.#scores.length) this.#grow()
    const position = this.#count++
    const weight = this.#settings.formula.weightOf(cpmMicros)
    this.#weights[position] = weight
    this.#means[position] = meanRate(impressions, clicks, categoryScore)
    this.#scores[position] = this.#engagement(impressions, clicks, categoryScore) * weight
    return position
  }

  /** Returns the position of the best candidate not yet excluded, or -1. */
  best(): number {
    let best = -1
    let highest = EXCLUDED
    for (let i = 0; i < this.#count; i++) {
      const score = this.#scores[i] ?? EXCLUDED
      if (score > highest) {
        highest = score
        best = i
      }
    }
    return best
  }

  exclude(position: number): void {
    this.#scores[position] = EXCLUDED
  }

  meanEngagement(position: number): number {
    return this.#means[position] ?? 0
  }

  /** Returns a candidate's expected score. An excluded candidate scores 0, so that it cannot set the clearing price. */
  meanScore(position: number): number {
    if ((this.#scores[position] ?? EXCLUDED) === EXCLUDED) return 0
    return (this.#means[position] ?? 0) * (this.#weights[position] ?? 0)
  }

  #engagement(impressions: number, clicks: number, categoryScore: number): number {
    const { coldSpread, newcomerBonus, newcomerImpressions } = this.#settings
    const bonus = newcomerBonus * Math.max(0, 1 - impressions / newcomerImpressions)
    if (impressions === 0) {
      const guess = categoryScore + (2 * this.#random.next() - 1) * coldSpread
      return Math.max(COLD_RATE_MIN, guess) + bonus
    }
    // Clamp unclicked impressions at zero, since a click can stay in the one-hour window longer than its impression.
    return this.#sampler.beta(clicks + 1, Math.max(0, impressions - clicks) + 1) + bonus
  }

  #grow(): void {
    const doubled = (values: Float64Array) => Float64Array.of(...values, ...values)
    this.#scores = doubled(this.#scores)
    this.#means = doubled(this.#means)
    this.#weights = doubled(this.#weights)
  }
}

/**
 * Returns the expected click rate: the mean of the Beta distribution, or `categoryScore` if there are no impressions.
 */
export function meanRate(impressions: number, clicks: number, categoryScore: number): number {
  return impressions === 0 ? categoryScore : (clicks + 1) / (Math.max(impressions, clicks) + 2)
}

export interface SamplingSettings {
  readonly formula: ScoreFormula
  /**
   * For a creative without impressions, the largest difference between the sampled click rate and the category score,
   * before `newcomerBonus` is added. Default: 0.15.
   */
  readonly coldSpread: number
  /** Added to a new creative's click rate, fading to 0 at `newcomerImpressions`. Default: 0. */
  readonly newcomerBonus: number
  readonly newcomerImpressions: number
}

export const defaultSamplingSettings: SamplingSettings = {
  formula: powerScore(0.5),
  coldSpread: 0.15,
  newcomerBonus: 0,
  newcomerImpressions: 50,
}

const COLD_RATE_MIN = 0.001
/** Marks an excluded candidate. Real scores are never negative. */
const EXCLUDED = -1
