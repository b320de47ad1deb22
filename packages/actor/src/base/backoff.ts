import { outOfRange } from './errors.ts'

/** Exponential backoff settings. */
export interface Backoff {
  readonly minMs: number
  readonly maxMs: number
  readonly randomFactor?: number
}

/** Returns the delay that follows `earlier` previous delays. `random` is in [0, 1). */
export function backoffMs(
  { minMs, maxMs, randomFactor = 0.2 }: Backoff,
  earlier: number,
  random: number,
): number {
  return Math.min(maxMs, minMs * 2 ** earlier) * (1 + random * randomFactor)
}

/** Throws a RangeError for invalid backoff settings. */
export function checkBackoff({ minMs, maxMs, randomFactor = 0 }: Backoff): void {
  checkAtLeast('minMs', minMs, 1)
  checkAtLeast('maxMs', maxMs, minMs)
  checkAtLeast('randomFactor', randomFactor, 0)
}

/** Throws a RangeError unless `value` is a number >= `least`. */
export function checkAtLeast(name: string, value: number, least: number): void {
  if (!(value >= least)) throw outOfRange(`${name} must be at least ${least}, got ${value}`)
}
