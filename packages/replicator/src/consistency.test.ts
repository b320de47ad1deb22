import { describe, expect, it } from 'vitest'
import {
  isUntimed,
  requiredReplies,
  readAll,
  readFrom,
  readLocal,
  readMajority,
  readMajorityPlus,
  writeAll,
  writeLocal,
  writeMajority,
  writeMajorityPlus,
  writeTo,
} from './consistency.ts'

const timeoutMs = 800

describe('requiredReplies', () => {
  it.each([
    [0, 0],
    [1, 1],
    [2, 1],
    [3, 2],
    [4, 2],
    [5, 3],
    [6, 3],
  ])(
    'counts the local replica toward a majority: with %i other members, needs %i replies',
    (others, needed) => {
      const replicas = { others, isMember: true, hasOwnAnswer: true, kept: 0 }

      expect(requiredReplies(writeMajority({ timeoutMs }), replicas)).toBe(needed)
      expect(requiredReplies(readMajority({ timeoutMs }), replicas)).toBe(needed)
    },
  )

  it.each([
    [2, 2],
    [3, 3],
    [4, 3],
  ])(
    'needs one more reply for a majority if the local replica does not count: with %i other members, %i replies',
    (others, needed) => {
      const replicas = { others, isMember: true, hasOwnAnswer: false, kept: 0 }

      expect(requiredReplies(readMajority({ timeoutMs }), replicas)).toBe(needed)
    },
  )

  it.each([
    [0, 1],
    [2, 2],
    [3, 2],
    [5, 3],
  ])(
    'needs a majority of the members if this node has not joined yet: with %i members, %i replies',
    (others, needed) => {
      const replicas = { others, isMember: false, hasOwnAnswer: false, kept: 0 }

      expect(requiredReplies(writeMajority({ timeoutMs }), replicas)).toBe(needed)
    },
  )

  it.each([
    // others, additional, minCap: needed
    [2, 1, 0, 2],
    [2, 9, 0, 2],
    [6, 1, 0, 4],
    [6, 0, 5, 4],
    [6, 2, 5, 5],
    [4, 0, 9, 4],
    [0, 3, 3, 0],
  ])(
    'applies additional and minCap to a majority: with %i other members, additional %i and minCap %i, needs %i replies',
    (others, additional, minCap, needed) => {
      const replicas = { others, isMember: true, hasOwnAnswer: true, kept: 0 }
      const options = { timeoutMs, additional, minCap }

      expect(requiredReplies(writeMajorityPlus(options), replicas)).toBe(needed)
      expect(requiredReplies(readMajorityPlus(options), replicas)).toBe(needed)
    },
  )

  it.each([
    // others, kept, additional: needed
    [2, 2, 0, 2],
    [2, 1, 0, 2],
    [1, 1, 0, 1],
    [0, 1, 0, 1],
    [2, 2, 1, 2],
    [3, 1, 1, 3],
  ])(
    'counts restarting members toward the majority, but not toward `additional` (%i others, %i restarting, additional %i: %i replies)',
    (others, kept, additional, needed) => {
      const replicas = { others, isMember: true, hasOwnAnswer: true, kept }

      expect(requiredReplies(writeMajorityPlus({ timeoutMs, additional }), replicas)).toBe(needed)
      expect(requiredReplies(readMajorityPlus({ timeoutMs, additional }), replicas)).toBe(needed)
    },
  )

  it('needs no replies for writeLocal and readLocal, n - 1 for writeTo(n) and readFrom(n), and all for writeAll and readAll', () => {
    const replicas = { others: 4, isMember: true, hasOwnAnswer: true, kept: 0 }

    expect(requiredReplies(writeLocal, replicas)).toBe(0)
    expect(requiredReplies(readLocal, replicas)).toBe(0)
    expect(requiredReplies(writeTo(3, { timeoutMs }), replicas)).toBe(2)
    expect(requiredReplies(readFrom(3, { timeoutMs }), replicas)).toBe(2)
    expect(requiredReplies(writeAll({ timeoutMs }), replicas)).toBe(4)
    expect(requiredReplies(readAll({ timeoutMs }), replicas)).toBe(4)
  })
})

it('the consistency level factories throw INVALID_CONSISTENCY for an invalid timeout or replica count', () => {
  const invalid = expect.objectContaining({ code: 'INVALID_CONSISTENCY' })

  expect(() => writeMajority({ timeoutMs: 0 })).toThrow(invalid)
  expect(() => readAll({ timeoutMs: Number.NaN })).toThrow(invalid)
  expect(() => writeTo(1, { timeoutMs })).toThrow(invalid)
  expect(() => writeMajority({ timeoutMs, minCap: -1 })).toThrow(invalid)
  expect(() => readMajorityPlus({ timeoutMs, additional: 0.5 })).toThrow(invalid)
  expect(() => readFrom(2.5, { timeoutMs })).toThrow(invalid)
})

describe('writeMajority without timeoutMs', () => {
  it('is untimed, with or without other options', () => {
    const levels = [
      writeMajority(),
      writeMajority({ minCap: 3 }),
      writeMajorityPlus({ additional: 1 }),
    ]

    expect(levels.map(isUntimed)).toEqual([true, true, true])
    expect(isUntimed(writeMajority({ timeoutMs }))).toBe(false)
  })

  it.each([800, null, { timeout: 800 }, { timeoutMs: undefined }, { minCap: -1 }])(
    'does not take %o for a wish to wait without a limit',
    (options) => {
      expect(() => writeMajority(options as never)).toThrow(
        expect.objectContaining({ code: 'INVALID_CONSISTENCY' }),
      )
    },
  )
})
