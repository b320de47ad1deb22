import { describe, expect, it } from 'vitest'
import type { DowningReport } from './report.ts'
import { type DowningSettings, downingRules } from './settings.ts'
import { Downing } from './downing.ts'
import { keyOf, letters, node, split, view } from './downing.test-support.ts'
import type { Gossip } from '../membership/gossip.ts'
import type { MemberStatus } from '../membership/member.ts'

const STABLE_MS = 1_000
const newDowning = (self: string, settings: DowningSettings = {}): Downing =>
  new Downing(node(self), downingRules(settings, STABLE_MS))

/** What `self` decides about a view that stays as it is. */
function decided(
  self: string,
  gossip: Gossip,
  settings: DowningSettings = {},
  confirmed: ReadonlySet<string> = new Set(),
): DowningReport | undefined {
  const downing = newDowning(self, settings)
  downing.tick(gossip, 0, confirmed)
  return downing.tick(gossip, STABLE_MS, confirmed)
}

/** Whom the side `here` downs. */
function downed(
  here: string,
  there: string,
  statuses?: Record<string, MemberStatus>,
  settings?: DowningSettings,
): string {
  return letters(decided(here[0] ?? '', split(here, there, statuses), settings)?.nodes ?? [])
}

describe('a decision', () => {
  it('is made when nothing has changed for long enough, and not before', () => {
    const downing = newDowning('a')
    const gossip = split('abc', 'de')

    expect(downing.tick(gossip, 5_000)).toBeUndefined()
    expect(downing.tick(gossip, 5_999)).toBeUndefined()
    expect(downing.tick(gossip, 6_000)?.nodes).toEqual([node('d'), node('e')])
  })

  it.each<[string, Gossip]>([
    ['somebody else becomes unreachable', split('ab', 'cde')],
    ['one more says so of the same', view('abc', 'de', ['ad', 'ae', 'bd'])],
    ['somebody is reachable again', split('abcd', 'e')],
    ['a member comes Up', split('abcf', 'de')],
    ['a member is Exiting', split('abc', 'de', { b: 'Exiting' })],
    ['a member is downed', split('abc', 'de', { e: 'Down' })],
  ])('waits anew when %s', (_, after) => {
    const downing = newDowning('a', { strategy: 'DownAll' })
    downing.tick(
      after.members.has(keyOf('f'))
        ? split('abcf', 'de', { f: 'Joining' })
        : view('abc', 'de', ['ad', 'ae']),
      0,
    )
    downing.tick(after, 900)

    expect(downing.tick(after, 1_899)).toBeUndefined()
    expect(downing.tick(after, 1_900)).toBeDefined()
  })

  it.each<[string, Gossip]>([
    ['joins', view('abcfg', 'de', ['ad', 'be'], { f: 'Joining', g: 'Exiting' })],
    ['leaves', view('abcg', 'de', ['ad', 'be'], { b: 'Leaving', g: 'Exiting' })],
    ['that was Exiting is removed', view('abc', 'de', ['ad', 'be'])],
  ])('does not wait anew because a member %s', (_, after) => {
    const downing = newDowning('a')
    downing.tick(view('abcg', 'de', ['ad', 'be'], { g: 'Exiting' }), 0)
    downing.tick(after, 900)

    expect(letters(downing.tick(after, 1_000)?.nodes ?? [])).toBe('de')
  })

  it('is never made while everybody is reachable, whatever the strategy', () => {
    for (const settings of [
      {},
      { strategy: 'StaticQuorum', quorumSize: 9 },
      { strategy: 'KeepOldest' },
      { strategy: 'DownAll' },
      { role: 'nobody has' },
    ] as const) {
      const downing = newDowning('a', settings)

      for (let now = 0; now < 1_000_000; now += 1_000) {
        expect(
          downing.tick(split('abcde'.slice(0, 1 + ((now / 1_000) % 5)), ''), now),
        ).toBeUndefined()
      }
    }
  })

  it('is made by the first member of its side that is Up, and nobody else', () => {
    const deciders = 'abcde'
      .split('')
      .filter(
        (self) => decided(self, split('abc', 'de', { a: 'Joining', b: 'Leaving' })) !== undefined,
      )

    expect(deciders).toEqual(['c'])
  })

  it('is made by a member that leaves if no other is there', () => {
    expect(decided('b', split('ab', 'c', { a: 'Joining', b: 'Leaving' }))?.decider).toBe('b:1')
  })

  it('is made by one that is WeaklyUp only if nobody else is there', () => {
    const weak = { a: 'WeaklyUp', b: 'Joining' } as const

    expect(decided('a', split('ab', 'cde', weak))).toMatchObject({ verdict: 'Go', decider: 'a:1' })
    expect(decided('c', split('abc', 'de', weak))?.decider).toBe('c:1')
  })

  it('is about all at once, not about one after the other (actor-ts #839, #1343)', () => {
    const downing = newDowning('c')
    for (const [at, gone] of [
      [0, 'a'],
      [400, 'ab'],
      [800, 'abd'],
    ] as const) {
      const here = 'abcde'.split('').filter((name) => !gone.includes(name))
      expect(downing.tick(split(here.join(''), gone), at)).toBeUndefined()
    }

    const report = downing.tick(split('ce', 'abd'), 1_800)

    expect(report?.verdict).toBe('Go')
    expect(letters(report?.nodes ?? [])).toBe('ce')
  })

  it('is made by nobody where all are Joining', () => {
    const gossip = split('ab', 'cde', { a: 'Joining', b: 'Joining' })

    expect([decided('a', gossip), decided('b', gossip)]).toEqual([undefined, undefined])
  })

  it('is none about members that are Down or Exiting already', () => {
    expect(decided('a', split('ab', 'c', { c: 'Down' }))).toBeUndefined()
    expect(decided('a', split('ab', 'c', { c: 'Exiting' }))).toBeUndefined()
  })

  it('is made again about the next split', () => {
    const downing = newDowning('a')
    for (const [at, gone] of [
      [0, 'd'],
      [10_000, 'e'],
    ] as const) {
      downing.tick(split('abc', gone), at)
      expect(letters(downing.tick(split('abc', gone), at + STABLE_MS)?.nodes ?? [])).toBe(gone)
      downing.tick(split('abc', ''), at + 2_000)
    }
  })

  it('says why, and names ourselves last', () => {
    const report = decided('a', split('ab', 'cde'))

    expect(report?.nodes.map(({ address }) => address)).toEqual(['b:1', 'a:1'])
    expect(report?.reason).toBe('this side is downed: 2 of 5 voting members are on this side')
    expect(report).toMatchObject({ verdict: 'Go', rule: 'Majority', isSelfDowned: true })
  })

  it('is never made by itself with the strategy Manual', () => {
    const downing = newDowning('a', { strategy: 'Manual' })
    for (let now = 0; now < 1_000_000; now += 500) {
      expect(
        downing.tick(now % 1_000 === 0 ? split('ab', 'c') : split('a', 'bc'), now),
      ).toBeUndefined()
    }
  })
})

describe('one who has left without being let go', () => {
  // b has crashed. c wanted to leave, could not be let go meanwhile, said so, and went.
  const gossip = split('a', 'bc', { c: 'Leaving' })

  it('is no silent vote against those that are left', () => {
    const report = decided('a', gossip, {}, new Set([keyOf('c')]))

    expect(letters(report?.nodes ?? [])).toBe('b')
    expect(report?.votes).toEqual({ here: 1, there: 1 })
  })

  it('counts for who did not hear of it', () => {
    expect(letters(decided('a', gossip)?.nodes ?? [])).toBe('a')
  })

  it('leaves two halves: the last one goes, for the first would stay if it were alive', () => {
    const last = split('c', 'ab', { b: 'Leaving' })
    const first = split('a', 'bc', { b: 'Exiting' })

    expect(letters(decided('c', last, {}, new Set([keyOf('b')]))?.nodes ?? [])).toBe('c')
    expect(letters(decided('a', first)?.nodes ?? [])).toBe('c')
  })

  it('is nothing to decide about by itself', () => {
    const left = split('ab', 'c', { c: 'Leaving' })

    expect(decided('a', left, {}, new Set([keyOf('c')]))).toBeUndefined()
  })
})

describe('a broken link', () => {
  it('costs both ends their place, whoever looks at it', () => {
    const gossip = view('abc', '', ['ab', 'ba'])

    for (const self of ['a', 'b', 'c']) {
      const report = newDowning(self)
      report.viewed(gossip, 0)
      expect(letters(report.explain(gossip, STABLE_MS).nodes)).toBe('ab')
    }
    expect(decided('c', gossip)?.reason).toBe(
      'this side survives: no member is partitioned away; only links within this side are broken; 2 reach each other only through others',
    )
  })

  it('is decided about by one that stays', () => {
    expect(decided('c', view('abc', '', ['ab', 'ba']))?.decider).toBe('c:1')
  })

  it('is noticed also when only one end complains', () => {
    expect(letters(decided('c', view('abc', '', ['ab']))?.nodes ?? [])).toBe('ab')
  })

  it('costs a newcomer its place, and not the member it cannot reach', () => {
    for (const complaint of ['aj', 'ja']) {
      const report = decided('a', view('abcj', '', [complaint], { j: 'Joining' }))
      expect(letters(report?.nodes ?? [])).toBe('j')
    }
  })

  it('counts its ends on the side they are on when there is a split besides', () => {
    const report = decided('a', view('abc', 'de', ['ad', 'be', 'bc', 'cb']))

    expect(report?.verdict).toBe('Stay')
    expect(letters(report?.nodes ?? [])).toBe('bcde')
  })

  it('is not an old complaint from the other side', () => {
    const report = decided('a', view('ab', 'cde', ['ac', 'bd', 'ae', 'de', 'da']))

    expect(letters(report?.indirect ?? [])).toBe('')
    expect(letters(report?.nodes ?? [])).toBe('ab')
  })

  it('is known by who has seen the complaint at any time since, not only by who has seen the last view', () => {
    const downing = newDowning('c')
    downing.tick(view('abc', '', ['ab', 'ba']), 0)
    // A newcomer: a new view, which nobody but c has seen so far.
    const later = view('c', 'abj', ['ab', 'ba'], { j: 'Joining' })

    expect(letters(downing.tick(later, STABLE_MS)?.nodes ?? [])).toBe('ab')
  })

  it('does not hide that both ends and others are cut off later', () => {
    const downing = newDowning('a')
    downing.tick(view('abcde', '', ['ae']), 0)
    const later = split('abc', 'de')
    downing.tick(later, 500)

    const report = downing.tick(later, 500 + STABLE_MS)

    expect(letters(report?.indirect ?? [])).toBe('')
    expect(letters(report?.nodes ?? [])).toBe('de')
  })

  it('counts for nothing when who complains is Down', () => {
    expect(decided('b', view('abc', '', ['ab'], { a: 'Down' }))).toBeUndefined()
  })
})

describe('reachability that does not become stable', () => {
  /** A second of peace and a change, for so long; the last decision anybody made. */
  function flapping(self: string, forMs: number, settings: DowningSettings = {}) {
    const downing = newDowning(self, settings)
    for (let now = 0; now <= forMs; now += 500) {
      const report = downing.tick(now % 1_000 === 0 ? split('abc', 'd') : split('abc', 'de'), now)
      if (report !== undefined) return { report, at: now }
    }
    return undefined
  }

  it('has every node down all, after stableAfterMs and the margin', () => {
    for (const self of ['a', 'c']) {
      const outcome = flapping(self, 60_000)
      expect(outcome?.at).toBe(STABLE_MS + 4_000 + 500)
      expect(outcome?.report).toMatchObject({ verdict: 'DownAll', rule: 'Unstable' })
      expect(letters(outcome?.report.nodes ?? [])).toBe('abcde')
    }
  })

  it('has nobody down anybody when that is switched off', () => {
    expect(flapping('a', 600_000, { downAllWhenUnstableMs: 0 })).toBeUndefined()
  })

  it('begins anew when all have been reachable in between', () => {
    const downing = newDowning('a')
    for (let now = 0; now < 600_000; now += 500) {
      const gossip = now % 1_000 === 0 ? split('abc', 'de') : split('abcde', '')
      expect(downing.tick(gossip, now)).toBeUndefined()
    }
  })

  it('is not a second failure at a bad moment', () => {
    const downing = newDowning('a', { downAllWhenUnstableMs: 750 })
    downing.tick(split('abcd', 'e'), 0)
    downing.tick(split('abc', 'de'), 900)

    expect(downing.tick(split('abc', 'de'), 1_899)).toBeUndefined()
    expect(letters(downing.tick(split('abc', 'de'), 1_900)?.nodes ?? [])).toBe('de')
  })
})

describe('what would be decided', () => {
  it('is told before it is due, with everything that matters', () => {
    const downing = newDowning('d')
    const gossip = split('cde', 'ab', { e: 'Leaving' })
    downing.viewed(gossip, 0)

    const report = downing.explain(gossip, 400)

    expect(report).toMatchObject({
      strategy: 'KeepMajority',
      verdict: 'DownAll',
      rule: 'EdgeCheck',
      here: ['c:1', 'd:1', 'e:1'],
      there: ['a:1', 'b:1'],
      votes: { here: 3, there: 2 },
      decider: 'c:1',
      isDecider: false,
      stableForMs: 400,
      dueInMs: 600,
      isSelfDowned: true,
    })
  })

  it('can be read', () => {
    const downing = newDowning('a')
    const gossip = view('abc', 'de', ['ad', 'be', 'bc'])
    downing.viewed(gossip, 0)

    expect(downing.explain(gossip, 400).text).toBe(
      [
        'a:1 (KeepMajority): this side survives: 3 of 5 voting members are on this side; 2 reach each other only through others',
        '  this side (3 votes): a:1 Up, b:1 Up, c:1 Up',
        '  cut off (2 votes): d:1 Up, e:1 Up',
        '  broken links: b:1 Up, c:1 Up',
        '  to be downed: b:1, c:1, d:1, e:1',
        '  decided by: a:1, this node',
        '  due: in 600 ms; nothing has changed for 400 of 1000 ms',
      ].join('\n'),
    )
  })

  it('is nothing while everybody is reachable', () => {
    const downing = newDowning('a')
    downing.viewed(split('abc', ''), 0)

    expect(downing.explain(split('abc', ''), 400)).toMatchObject({
      verdict: 'Nothing',
      rule: 'NothingUnreachable',
      dueInMs: undefined,
      text: 'a:1 (KeepMajority): all members are reachable',
    })
  })

  it('is left to people with the strategy Manual, and says so', () => {
    const downing = newDowning('a', { strategy: 'Manual' })
    downing.viewed(split('ab', 'c'), 0)

    expect(downing.explain(split('ab', 'c'), 9_999)).toMatchObject({
      verdict: 'Nothing',
      rule: 'Manual',
      there: ['c:1'],
      dueInMs: undefined,
    })
  })

  it('changes nothing', () => {
    const downing = newDowning('a')
    downing.tick(split('abc', 'de'), 0)
    downing.explain(split('ab', 'cde'), 500)

    expect(downing.tick(split('abc', 'de'), 1_000)?.verdict).toBe('Stay')
  })
})

it('goes with who is downed also who joins on that side', () => {
  expect(downed('abc', 'dj', { j: 'Joining' })).toBe('dj')
  expect(downed('d', 'abc')).toBe('d')
  expect(downed('dj', 'abc', { j: 'Joining' })).toBe('dj')
})
