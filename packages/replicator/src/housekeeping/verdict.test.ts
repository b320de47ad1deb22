import { expect, it } from 'vitest'
import { voteOnStep } from './verdict.ts'

const KEYS = [
  { key: undefined, isIdle: false },
  { key: { isDeleted: true }, isIdle: false },
  { key: { isDeleted: false }, isIdle: false },
  { key: { isDeleted: false }, isIdle: true },
]

it.each([
  ['Ask', true, ['Agree', 'Agree', 'Refuse', 'Refuse']],
  ['Ask', false, ['Agree', 'Agree', 'Refuse', 'Refuse']],
  ['Retire', true, ['Retire', 'Retire', 'Refuse', 'Refuse']],
  ['Release', true, ['Release', 'Release', 'Refuse', 'Refuse']],
  ['Idle', true, ['Agree', 'Refuse', 'Refuse', 'Agree']],
  ['Idle', false, ['Refuse', 'Refuse', 'Refuse', 'Refuse']],
  ['Expire', true, ['Agree', 'Refuse', 'Refuse', 'Expire']],
  ['Expire', false, ['Refuse', 'Refuse', 'Refuse', 'Refuse']],
] as const)(
  "voteOnStep returns a member's vote on the leader's cleanup step %s for absent, deleted, used and idle keys (initial sync done: %s)",
  (step, isComplete, expected) => {
    expect(KEYS.map(({ key, isIdle }) => voteOnStep(step, key, isIdle, isComplete))).toEqual(
      expected,
    )
  },
)

it.each([
  [true, true, 'Agree'],
  [false, true, 'Refuse'],
  [true, false, 'Refuse'],
])(
  'voteOnStep confirms a departed replica as inactive only if it is idle and this node has synced (idle: %s, synced: %s, vote: %s)',
  (isIdle, isComplete, expected) => {
    expect(voteOnStep('Inactive', undefined, isIdle, isComplete)).toBe(expected)
  },
)
