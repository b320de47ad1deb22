import { expect, it } from 'vitest'
import { callOf, MINUTE, START } from '../machines.test-support.ts'
import { SKEW_MS } from '../protocol.ts'
import { type Known, Sessions } from './sessions.ts'

const known = (value: string, isStored = true): Known => ({
  reply: { type: 'Result', value },
  isStored,
})
const END = START + MINUTE + SKEW_MS

it('Sessions keeps only unacknowledged replies, and find() returns Expired for an acknowledged call', () => {
  const sessions = new Sessions({})
  for (let sequence = 1; sequence <= 100; sequence++)
    sessions.add(callOf({ sequence, floor: sequence - 1 }), known('abc'), START)
  const find = (sequence: number, caller = 'a'): unknown =>
    sessions.find(callOf({ sequence, caller }), START)

  expect([find(98), find(99), find(101), find(98, 'b')]).toEqual([
    'Expired',
    known('abc'),
    undefined,
    undefined,
  ])
  expect(sessions.bytes).toBe(6)
})

it('Sessions.stored omits replies that are marked as memory-only', () => {
  const sessions = new Sessions({})
  sessions.add(callOf(), known('1'), START)
  sessions.add(callOf({ sequence: 2 }), known('2', false), START)
  sessions.add(callOf({ sequence: 3 }), { reply: undefined, isStored: true }, START)
  const stored = sessions.stored(START, true)

  expect(stored).toEqual([
    [
      'a',
      1,
      START + MINUTE,
      [
        [1, '1'],
        [3, null],
      ],
    ],
  ])
  expect(new Sessions({ sessions: stored }).stored(START, true)).toEqual(stored)
  expect(sessions.stored(START, false)).toEqual([['a', 1, START + MINUTE, [[1, '1']]]])
})

it("Sessions retains a session until the latest deadline of the session's calls plus the allowed clock skew", () => {
  const sessions = new Sessions({})
  sessions.add(callOf(), known('1'), START)
  sessions.add(callOf({ sequence: 2, deadline: START }), known('2'), START)

  expect(sessions.lastExpiry()).toBe(END)
  expect(sessions.stored(END, false)).toHaveLength(1)
  expect(sessions.stored(END + 1, false)).toEqual([])
  expect(sessions.find(callOf(), END + 1)).toBe('Expired')
})

it('Sessions.find returns Expired for a retry whose session was already dropped by a node with a fast clock', () => {
  const fast = new Sessions({})
  fast.add(callOf(), known('1'), START)
  const next = new Sessions({ sessions: fast.stored(END + 1, false), forgotten: fast.forgotten })

  expect(next.find(callOf({ isRetry: true }), START)).toBe('Expired')
  expect(next.find(callOf({ isRetry: true, deadline: END }), START)).toBeUndefined()
})

it.each([false, true])(
  "Sessions does not count a reply's bytes twice when the same call is added again (as a retry: %s)",
  (isRetry) => {
    const sessions = new Sessions({})
    sessions.add(callOf(), known('abc', false), START)
    sessions.add(callOf({ isRetry }), known('abc', isRetry), START)

    expect(sessions.bytes).toBe(3)
    sessions.expire(END + 1)
    expect(sessions.bytes).toBe(0)
  },
)
