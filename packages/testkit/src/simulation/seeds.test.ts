import { describe, expect, it } from 'vitest'
import { seedsOf } from './seeds.ts'

describe('seedsOf', () => {
  it.each([
    ["seeds 1 to the test's count if no variable is set", {}, [1, 2, 3]],
    ['only the seed in TROUPE_SEED', { TROUPE_SEED: '17' }, [17]],
    ['seeds 1 to TROUPE_SEEDS', { TROUPE_SEEDS: '2' }, [1, 2]],
    [
      'TROUPE_SEEDS consecutive seeds, starting at TROUPE_SEED',
      { TROUPE_SEED: '17', TROUPE_SEEDS: '2' },
      [17, 18],
    ],
    ["seeds 1 to the test's count if TROUPE_SEED is empty", { TROUPE_SEED: '' }, [1, 2, 3]],
  ])('selects the simulation seeds from the environment: %s', (_, env, seeds) => {
    expect(seedsOf(env, 3).seeds).toEqual(seeds)
  })

  it.each(['0', '-1', '1.5', 'many'])(
    'rejects a TROUPE_SEED that is not a positive integer: %s',
    (text) => {
      expect(() => seedsOf({ TROUPE_SEED: text }, 3)).toThrow(
        `TROUPE_SEED must be a whole number >= 1, got "${text}"`,
      )
    },
  )

  it('reads the flags TROUPE_TRACE, TROUPE_TWICE and TROUPE_BRIEF, which default to false', () => {
    expect(seedsOf({ TROUPE_TRACE: '1' }, 1).isTraced).toBe(true)
    expect(seedsOf({ TROUPE_TWICE: '1' }, 1).isTwice).toBe(true)
    expect(seedsOf({ TROUPE_BRIEF: '1' }, 1).isBrief).toBe(true)
    expect(seedsOf({}, 1)).toEqual({ seeds: [1], isTraced: false, isTwice: false, isBrief: false })
  })
})
