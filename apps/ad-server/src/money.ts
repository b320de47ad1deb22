/**
 * Money is counted in whole micro-dollars ("micros"), so sums are exact, and equal on every node.
 *
 * A CPM is the price of 1,000 impressions. One impression at a CPM of 5 dollars costs 5,000 micros.
 */
export const MICROS_PER_DOLLAR = 1_000_000

/** The lowest allowed CPM. Below it, an impression's cost rounds to zero. */
export const CPM_MICROS_MIN = 1_000
/** The highest allowed CPM, $1,000. This value times a million is still a safe integer. */
export const CPM_MICROS_MAX = 1_000_000_000

/** Returns one impression's cost, rounded down so that it never exceeds the price. */
export function impressionMicros(cpmMicros: number): number {
  return Math.floor(cpmMicros / 1_000)
}

/** Converts a configured or recorded dollar amount, rounding away fractions of a micro. */
export function microsOfDollars(dollars: number): number {
  return Math.round(dollars * MICROS_PER_DOLLAR)
}

export function isMoney(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}
