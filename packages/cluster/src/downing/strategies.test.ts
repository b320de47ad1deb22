import { describe, expect, it } from 'vitest'
import { type DowningSettings, downingRules } from './settings.ts'
import { decideOnPartition, type Ruling } from './strategies.ts'
import { member } from './downing.test-support.ts'
import type { Member, MemberStatus } from '../membership/member.ts'

/** `a b< c~ d@`: Up, Leaving, Joining, Up with the role that votes. */
function side(text: string): Member[] {
  const STATUS: Record<string, MemberStatus> = { '<': 'Leaving', '~': 'Joining' }
  return text
    .split(' ')
    .filter((word) => word !== '')
    .sort()
    .map(([name = '', mark = '']) => member(name, STATUS[mark], mark === '@' ? ['voter'] : []))
}

/** `there`: who is cut off, and behind a bar who was downed before and is not removed yet. */
function ruled(here: string, there: string, settings: DowningSettings = {}): Ruling {
  const [cutOff = '', downed = ''] = there.split('|')
  const partition = { here: side(here), there: side(cutOff), indirect: [], downed: side(downed) }
  return decideOnPartition(partition, downingRules(settings, 1_000))
}

const outcome = (here: string, there: string, settings?: DowningSettings): string => {
  const { verdict, rule } = ruled(here, there, settings)
  return `${verdict} ${rule}`
}

describe('the KeepMajority strategy', () => {
  it.each([
    ['a b c', 'd e', 'Stay Majority'],
    ['d e', 'a b c', 'Go Majority'],
    ['a d', 'b c', 'Stay LowestAddress'],
    ['b c', 'a d', 'Go LowestAddress'],
    ['a', 'b', 'Stay LowestAddress'],
    ['b', 'a', 'Go LowestAddress'],
    // Who joins does not vote, but may have come Up for the other side.
    ['a b c', 'd e j~', 'Stay Majority'],
    ['b c d', 'e f a~', 'DownAll EdgeCheck'],
    ['a b', 'c j~ k~', 'DownAll EdgeCheck'],
    ['a b j~ k~', 'c d e', 'Go Majority'],
    // Who leaves votes, but may be gone for the other side.
    // Without c two against two, and the lowest address is here.
    ['a b c<', 'd e', 'Stay Majority'],
    ['a b c d<', 'e f', 'Stay Majority'],
    ['d e f<', 'a b', 'DownAll EdgeCheck'],
    ['a< b', 'c d', 'DownAll EdgeCheck'],
    ['a b', 'c d<', 'Stay LowestAddress'],
  ])(
    'returns the expected verdict and rule for a partition (reachable: %s; unreachable: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there)).toBe(expected)
    },
  )

  it.each([
    // Who is cut off may be with those who were downed, and not know it.
    ['a e', 'd | b c', 'DownAll EdgeCheck'],
    ['a b c', 'd | e', 'Stay Majority'],
    ['a b c', 'd | e f', 'Stay Majority'],
    ['d e f', 'a | b c', 'DownAll EdgeCheck'],
    ['b c', 'd | a', 'DownAll EdgeCheck'],
  ])(
    'still counts members that are downed but not yet removed (reachable: %s; unreachable | downed: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there)).toBe(expected)
    },
  )

  it.each([
    ['a@', 'b c d', 'Stay Majority'],
    ['b c d', 'a@', 'Go Majority'],
    ['a b', 'c d', 'DownAll NoVoters'],
    ['b@ x', 'a c@', 'Stay LowestAddress'],
  ])(
    'counts only members with the configured role (reachable: %s; unreachable: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there, { role: 'voter' })).toBe(expected)
    },
  )
})

describe('the StaticQuorum strategy', () => {
  const two = { strategy: 'StaticQuorum', quorumSize: 2 } as const

  it.each([
    ['a b', 'c', 'Stay Quorum'],
    ['c', 'a b', 'Go Quorum'],
    ['a', 'b', 'Go Quorum'],
    ['a', 'b c', 'Go Quorum'],
    ['a b', 'c d', 'DownAll TooManyMembers'],
    ['a b', 'c d~', 'DownAll EdgeCheck'],
    ['a b c~', 'd', 'Stay Quorum'],
    ['a b< c', 'd', 'DownAll TooManyMembers'],
    ['a b<', 'c', 'DownAll EdgeCheck'],
    ['a b', 'c<', 'Stay Quorum'],
  ])(
    'returns the expected verdict and rule for a quorumSize of 2 (reachable: %s; unreachable: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there, two)).toBe(expected)
    },
  )

  it('reports that both sides could reach the quorum when the cluster has too many members for its quorumSize', () => {
    expect(ruled('a b', 'c d', two).reason).toBe(
      '4 members vote, and with more than 3 two sides could have 2',
    )
  })
})

describe('the KeepOldest strategy', () => {
  const oldest = { strategy: 'KeepOldest' } as const

  it.each([
    ['a b', 'c d e', 'Stay Oldest'],
    ['c d e', 'a b', 'Go Oldest'],
    ['a', 'b c', 'Go OldestAlone'],
    ['b c', 'a', 'Stay OldestAlone'],
    // Of two the oldest stays.
    ['a', 'b', 'Stay Oldest'],
    ['b', 'a', 'Go Oldest'],
    // Alone, if somebody came Up there.
    ['a', 'b j~', 'DownAll EdgeCheck'],
    // Not alone any more, if somebody came Up there.
    ['b c', 'a j~', 'DownAll EdgeCheck'],
    ['a b<', 'c d', 'DownAll EdgeCheck'],
    ['a< b', 'c d', 'DownAll EdgeCheck'],
    ['a b', 'c< d', 'Stay Oldest'],
    // The oldest was downed, and who is cut off may be with it and not know it.
    ['b c', 'd | a', 'DownAll EdgeCheck'],
  ])(
    'returns the expected verdict and rule for a partition (reachable: %s; unreachable: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there, oldest)).toBe(expected)
    },
  )

  it.each(['b c', 'b c d', 'b c d e'])(
    'keeps the side of the younger members (%s) when only the oldest member is unreachable (actor-ts #932)',
    (others) => {
      expect(outcome(others, 'a', oldest)).toBe('Stay OldestAlone')
    },
  )

  it.each([
    ['a', 'b c', 'Stay Oldest'],
    ['b c', 'a', 'Go Oldest'],
  ])(
    'keeps an isolated oldest member if downIfAlone is false (reachable: %s; unreachable: %s; expected: %s)',
    (here, there, expected) => {
      expect(outcome(here, there, { ...oldest, downIfAlone: false })).toBe(expected)
    },
  )

  it('keeps the side of the oldest member that has the configured role', () => {
    expect(outcome('c@ d@', 'a b e@', { ...oldest, role: 'voter' })).toBe('Stay Oldest')
  })
})

describe('the DownAll and LeaseMajority strategies', () => {
  const lease = {
    strategy: 'LeaseMajority',
    lease: () => ({
      acquire: () => Promise.resolve(true),
      release: () => Promise.resolve(true),
      check: () => true,
    }),
    leaseMinorityDelayMs: 700,
  } as const

  it('DownAll downs all members, even on the majority side', () => {
    expect(outcome('a b c', 'd', { strategy: 'DownAll' })).toBe('DownAll DownAll')
  })

  it.each([
    ['a b', 'c', 0],
    ['c', 'a b', 700],
    ['a', 'b', 0],
    ['b', 'a', 700],
  ])(
    'LeaseMajority delays the lease request only on the minority side (reachable: %s; unreachable: %s; delay: %i ms)',
    (here, there, delay) => {
      expect(ruled(here, there, lease)).toMatchObject({
        verdict: 'Stay',
        rule: 'Lease',
        leaseDelayMs: delay,
      })
    },
  )

  it('LeaseMajority downs all members if no member has the configured role', () => {
    expect(outcome('a b', 'c', { ...lease, role: 'voter' })).toBe('DownAll NoVoters')
  })
})
