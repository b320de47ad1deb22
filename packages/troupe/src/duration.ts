import { TroupeError } from './errors.ts'

/** Milliseconds, or a number with a unit: `'250ms'`, `'10s'`, `'30m'`, `'2h'`, `'7d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

/** Converts a duration to whole milliseconds, rounding up. `name` identifies the setting in the error. */
export function durationMs(duration: Duration, name: string, minMs = 0): number {
  const ms = typeof duration === 'number' ? duration : parseDuration(duration)
  if (ms >= minMs && ms <= DURATION_MS_MAX) return Math.ceil(ms)
  throw new TroupeError(
    'INVALID_SETTING',
    `${name} must be a duration from ${minMs} ms to 1,000 years, such as 500, '10s', '30m' or '7d'; got ${String(duration)}`,
  )
}

/** Returns the milliseconds, or NaN if `text` is not a number with a unit. */
export function parseDuration(text: string): number {
  const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? []
  return Number(amount) * (UNIT_MS[unit] ?? Number.NaN)
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 }
const DURATION_MS_MAX = 365_000 * 864e5
