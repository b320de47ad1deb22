import { outOfRange } from '@troupe/actor/spi'

export interface Seeds {
  readonly seeds: readonly number[]
  /** Whether to print the trace. */
  readonly isTraced: boolean
  /** Whether to run each seed twice, and fail if the runs differ. */
  readonly isTwice: boolean
  /** Whether to report failures without shrinking them or writing a replay file. */
  readonly isBrief: boolean
  /** The replay file to run instead of seeds. */
  readonly replay?: string
}

/**
 * Selects seeds from the environment, by default 1 to `count`. TROUPE_SEED runs one seed. TROUPE_SEEDS runs that many,
 * from TROUPE_SEED or 1. TROUPE_TRACE=1, TROUPE_TWICE=1, TROUPE_BRIEF=1 and TROUPE_REPLAY set the other fields of
 * `Seeds`.
 */
export function seedsOf(env: Readonly<Record<string, string | undefined>>, count: number): Seeds {
  const first = wholeNumber(env, 'TROUPE_SEED')
  const many = wholeNumber(env, 'TROUPE_SEEDS') ?? (first === undefined ? count : 1)
  if (Number.isNaN(many))
    throw outOfRange('seeds is NaN, so no seed would run; pass a whole number, or leave it out')
  const seeds = Array.from({ length: many }, (_, i) => (first ?? 1) + i)
  const replay = env['TROUPE_REPLAY']
  return {
    seeds,
    isTraced: env['TROUPE_TRACE'] === '1',
    isTwice: env['TROUPE_TWICE'] === '1',
    isBrief: env['TROUPE_BRIEF'] === '1',
    ...(replay === undefined || replay === '' ? {} : { replay }),
  }
}

function wholeNumber(
  env: Readonly<Record<string, string | undefined>>,
  name: string,
): number | undefined {
  const text = env[name]
  if (text === undefined || text === '') return undefined
  const value = Number(text)
  if (Number.isSafeInteger(value) && value >= 1) return value
  throw outOfRange(`${name} must be a whole number >= 1, got ${JSON.stringify(text)}`)
}
