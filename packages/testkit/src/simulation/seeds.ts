import { outOfRange } from '@troupe/actor/spi'

export interface Seeds {
  readonly seeds: readonly number[]
  /** Print what happened. */
  readonly isTraced: boolean
  /** Play every seed twice, and fail when the second run takes other steps. */
  readonly isTwice: boolean
  /** Of a seed that fails, say so and no more: neither look for what matters in it, nor keep it. */
  readonly isBrief: boolean
  /** The file to play instead of seeds. */
  readonly replay?: string
}

/**
 * Which seeds to run. TROUPE_SEED runs that one, TROUPE_SEEDS so many (from TROUPE_SEED on, default 1);
 * TROUPE_TRACE=1 shows what happened, TROUPE_TWICE=1 plays each twice; TROUPE_REPLAY names a file to play
 * instead; TROUPE_BRIEF=1 is for who only counts the seeds until one fails. Without them: seeds 1 to `count`.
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
