import { describe, expect, it } from 'vitest'
import { seedsOf } from './seeds.ts'

describe('seedsOf', () => {
  it.each([
    ['as many as the test says', {}, [1, 2, 3]],
    ['the one that TROUPE_SEED names', { TROUPE_SEED: '17' }, [17]],
    ['as many as TROUPE_SEEDS says', { TROUPE_SEEDS: '2' }, [1, 2]],
    ['so many from one on', { TROUPE_SEED: '17', TROUPE_SEEDS: '2' }, [17, 18]],
    ['as many as the test says when a variable is empty', { TROUPE_SEED: '' }, [1, 2, 3]],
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
