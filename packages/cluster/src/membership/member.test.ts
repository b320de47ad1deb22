import { describe, expect, it } from 'vitest'
import {
  compareAge,
  compareMembers,
  mergeMembers,
  mayBecome,
  type Member,
  UP_NUMBER_NONE,
} from './member.ts'

const member = (changes: Partial<Member> = {}): Member => ({
  node: { address: 'a:1', uid: 'u' },
  status: 'Up',
  roles: [],
  upNumber: 1,
  isReplaced: false,
  ...changes,
})

describe('mayBecome', () => {
  it.each([
    ['Joining', 'Up', true],
    ['Joining', 'Exiting', false],
    ['Up', 'Leaving', true],
    ['Up', 'Exiting', false],
    ['Up', 'Joining', false],
    ['Leaving', 'Exiting', true],
    ['Leaving', 'Up', false],
    ['Exiting', 'Removed', true],
    ['Exiting', 'Up', false],
    ['Down', 'Removed', true],
    ['Down', 'Up', false],
    ['Removed', 'Joining', false],
    ['Up', 'Up', true],
  ] as const)(
    'returns whether a member status transition is allowed: from %s to %s is %s',
    (from, to, may) => {
      expect(mayBecome(from, to)).toBe(may)
    },
  )

  it.each(['Joining', 'Up', 'Leaving', 'Exiting'] as const)(
    'allows the transition from %s to Down',
    (from) => {
      expect(mayBecome(from, 'Down')).toBe(true)
    },
  )
})

describe('mergeMembers, given two records of the same member', () => {
  it('returns the record with the later status', () => {
    expect(mergeMembers(member(), member({ status: 'Down' })).status).toBe('Down')
    expect(mergeMembers(member({ status: 'Leaving' }), member({ status: 'Up' })).status).toBe(
      'Leaving',
    )
  })

  it('prefers the record marked isReplaced if the statuses are equal, and then the record with the lower upNumber', () => {
    const down = member({ status: 'Down', upNumber: 5 })
    const replaced = { ...down, isReplaced: true, upNumber: 9 }

    expect(mergeMembers(down, replaced)).toBe(replaced)
    expect(mergeMembers(replaced, down)).toBe(replaced)
    expect(mergeMembers(member({ upNumber: 3 }), member({ upNumber: 2 })).upNumber).toBe(2)
  })
})

it('compareMembers orders members by address and uid, and compareAge by upNumber', () => {
  const a = member({ node: { address: 'a:1', uid: '2' }, upNumber: 7 })
  const older = member({ node: { address: 'b:1', uid: '1' }, upNumber: 2 })
  const joining = member({ node: { address: 'a:1', uid: '1' }, upNumber: UP_NUMBER_NONE })

  expect([older, a, joining].sort(compareMembers)).toEqual([joining, a, older])
  expect([joining, a, older].sort(compareAge)).toEqual([older, a, joining])
})
