import { outOfRange } from '@troupe/actor/spi'

/** A span of time: milliseconds, a number with its unit (`'150ms'`, `'10s'`, `'5m'`, `'7d'`), or a `Temporal.Duration`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}` | TemporalDuration

/**
 * A `Temporal.Duration`, described by its shape so that a project needs no types for `Temporal`.
 *
 * @inline
 */
interface TemporalDuration {
  /** Tells it from other objects. */
  readonly [Symbol.toStringTag]: 'Temporal.Duration'
  /** Returns its ISO 8601 form, such as `PT10S`. */
  toString(): string
}

export function durationMs(duration: Duration): number {
  const ms = typeof duration === 'number' ? duration : parsed(duration)
  if (ms >= 0) return ms
  throw outOfRange(
    `expected a duration >= 0 without months or years, like 150, '10s' or '5m', got ${String(duration)}`,
  )
}

function parsed(duration: string | TemporalDuration): number {
  if (typeof duration === 'string') {
    const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(duration)
    return Number(match?.[1]) * (UNITS_MS[match?.[2] ?? ''] ?? Number.NaN)
  }
  const span = duration as Temporal.Duration | undefined
  if (span?.years !== 0 || span.months !== 0) return Number.NaN
  // `total` takes a day as 24 hours, but refuses weeks.
  return span.weeks * 7 * 86_400_000 + span.with({ weeks: 0 }).total('millisecond')
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}
