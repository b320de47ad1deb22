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

describe('Downing.tick', () => {
  it('decides once the membership view has been unchanged for stableAfterMs, and not before', () => {
    const downing = newDowning('a')
    const gossip = split('abc', 'de')

    expect(downing.tick(gossip, 5_000)).toBeUndefined()
    expect(downing.tick(gossip, 5_999)).toBeUndefined()
    expect(downing.tick(gossip, 6_000)?.nodes).toEqual([node('d'), node('e')])
  })

  it.each<[string, Gossip]>([
    ['another member becomes unreachable', split('ab', 'cde')],
    [
      'a second observer reports the same unreachable member',
      view('abc', 'de', ['ad', 'ae', 'bd']),
    ],
    ['a member becomes reachable again', split('abcd', 'e')],
    ['a member becomes Up', split('abcf', 'de')],
    ['a member becomes Exiting', split('abc', 'de', { b: 'Exiting' })],
    ['a member is downed', split('abc', 'de', { e: 'Down' })],
  ])('restarts the stableAfterMs wait after a change: %s', (_, after) => {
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
    ['starts Leaving', view('abcg', 'de', ['ad', 'be'], { b: 'Leaving', g: 'Exiting' })],
    ['that was Exiting is removed', view('abc', 'de', ['ad', 'be'])],
  ])('does not restart the stableAfterMs wait when a member %s', (_, after) => {
    const downing = newDowning('a')
    downing.tick(view('abcg', 'de', ['ad', 'be'], { g: 'Exiting' }), 0)
    downing.tick(after, 900)

    expect(letters(downing.tick(after, 1_000)?.nodes ?? [])).toBe('de')
  })

  it('decides nothing while all members are reachable, regardless of the strategy', () => {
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

  it('returns a downing decision only on one node: the first Up member of the reachable side', () => {
    const deciders = 'abcde'
      .split('')
      .filter(
        (self) => decided(self, split('abc', 'de', { a: 'Joining', b: 'Leaving' })) !== undefined,
      )

    expect(deciders).toEqual(['c'])
  })

  it('lets a Leaving member make the decision if its side has no Up member', () => {
    expect(decided('b', split('ab', 'c', { a: 'Joining', b: 'Leaving' }))?.decider).toBe('b:1')
  })

  it('lets a WeaklyUp member make the decision only if its side has no Up member', () => {
    const weak = { a: 'WeaklyUp', b: 'Joining' } as const

    expect(decided('a', split('ab', 'cde', weak))).toMatchObject({ verdict: 'Go', decider: 'a:1' })
    expect(decided('c', split('abc', 'de', weak))?.decider).toBe('c:1')
  })

  it('makes a single downing decision when several members become unreachable in quick succession (actor-ts #839, #1343)', () => {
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

  it('decides nothing on a side where all members are Joining', () => {
    const gossip = split('ab', 'cde', { a: 'Joining', b: 'Joining' })

    expect([decided('a', gossip), decided('b', gossip)]).toEqual([undefined, undefined])
  })

  it('decides nothing if the only unreachable member is already Down or Exiting', () => {
    expect(decided('a', split('ab', 'c', { c: 'Down' }))).toBeUndefined()
    expect(decided('a', split('ab', 'c', { c: 'Exiting' }))).toBeUndefined()
  })

  it('decides again when a second partition follows the first', () => {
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

  it('gives a reason when it downs its own side of a partition, and lists this node last among the nodes to down', () => {
    const report = decided('a', split('ab', 'cde'))

    expect(report?.nodes.map(({ address }) => address)).toEqual(['b:1', 'a:1'])
    expect(report?.reason).toBe('this side is downed: 2 of 5 voting members are on this side')
    expect(report).toMatchObject({ verdict: 'Go', rule: 'Majority', isSelfDowned: true })
  })

  it('decides nothing with the Manual strategy', () => {
    const downing = newDowning('a', { strategy: 'Manual' })
    for (let now = 0; now < 1_000_000; now += 500) {
      expect(
        downing.tick(now % 1_000 === 0 ? split('ab', 'c') : split('a', 'bc'), now),
      ).toBeUndefined()
    }
  })
})

describe('Downing with a Leaving member that is unreachable', () => {
  // b has crashed. c wanted to leave, could not be let go meanwhile, said so, and went.
  const gossip = split('a', 'bc', { c: 'Leaving' })

  it('does not count that member as a vote for the unreachable side if its exit was confirmed', () => {
    const report = decided('a', gossip, {}, new Set([keyOf('c')]))

    expect(letters(report?.nodes ?? [])).toBe('b')
    expect(report?.votes).toEqual({ here: 1, there: 1 })
  })

  it('counts that member as a vote for the unreachable side if its exit was not confirmed', () => {
    expect(letters(decided('a', gossip)?.nodes ?? [])).toBe('a')
  })

  it("keeps the side with the lowest address when that member's exit leaves one voting member on each side", () => {
    const last = split('c', 'ab', { b: 'Leaving' })
    const first = split('a', 'bc', { b: 'Exiting' })

    expect(letters(decided('c', last, {}, new Set([keyOf('b')]))?.nodes ?? [])).toBe('c')
    expect(letters(decided('a', first)?.nodes ?? [])).toBe('c')
  })

  it("decides nothing if the member's exit was confirmed and no other member is unreachable", () => {
    const left = split('ab', 'c', { c: 'Leaving' })

    expect(decided('a', left, {}, new Set([keyOf('c')]))).toBeUndefined()
  })
})

describe('Downing with a broken link between two members', () => {
  it('selects the members at both ends of the link for downing, whichever member evaluates the view', () => {
    const gossip = view('abc', '', ['ab', 'ba'])

    for (const self of ['a', 'b', 'c']) {
      const report = newDowning(self)
      report.onGossip(gossip, 0)
      expect(letters(report.explain(gossip, STABLE_MS).nodes)).toBe('ab')
    }
    expect(decided('c', gossip)?.reason).toBe(
      'this side survives: no member is partitioned away; only links within this side are broken; 2 reach each other only through others',
    )
  })

  it('leaves the downing decision to a third member that is not on the broken link', () => {
    expect(decided('c', view('abc', '', ['ab', 'ba']))?.decider).toBe('c:1')
  })

  it('downs both members even if only one of them reports the other as unreachable', () => {
    expect(letters(decided('c', view('abc', '', ['ab']))?.nodes ?? [])).toBe('ab')
  })

  it('downs only the Joining member if the link is between a Joining member and an Up member', () => {
    for (const complaint of ['aj', 'ja']) {
      const report = decided('a', view('abcj', '', [complaint], { j: 'Joining' }))
      expect(letters(report?.nodes ?? [])).toBe('j')
    }
  })

  it("downs both members during a simultaneous partition, but still counts them toward their side's majority", () => {
    const report = decided('a', view('abc', 'de', ['ad', 'be', 'bc', 'cb']))

    expect(report?.verdict).toBe('Stay')
    expect(letters(report?.nodes ?? [])).toBe('bcde')
  })

  it('does not mistake stale unreachability reports from the far side of a partition for a broken link', () => {
    const report = decided('a', view('ab', 'cde', ['ac', 'bd', 'ae', 'de', 'da']))

    expect(letters(report?.indirect ?? [])).toBe('')
    expect(letters(report?.nodes ?? [])).toBe('ab')
  })

  it('downs both members even if only the deciding node has seen the latest gossip', () => {
    const downing = newDowning('c')
    downing.tick(view('abc', '', ['ab', 'ba']), 0)
    // A newcomer: a new view, which nobody but c has seen so far.
    const later = view('c', 'abj', ['ab', 'ba'], { j: 'Joining' })

    expect(letters(downing.tick(later, STABLE_MS)?.nodes ?? [])).toBe('ab')
  })

  it('downs only the minority side if the broken link later grows into a full partition', () => {
    const downing = newDowning('a')
    downing.tick(view('abcde', '', ['ae']), 0)
    const later = split('abc', 'de')
    downing.tick(later, 500)

    const report = downing.tick(later, 500 + STABLE_MS)

    expect(letters(report?.indirect ?? [])).toBe('')
    expect(letters(report?.nodes ?? [])).toBe('de')
  })

  it('ignores an unreachability report from a member that is Down', () => {
    expect(decided('b', view('abc', '', ['ab'], { a: 'Down' }))).toBeUndefined()
  })
})

describe('Downing with reachability that keeps changing', () => {
  /** A second of peace and a change, for so long; the last decision anybody made. */
  function flapping(self: string, forMs: number, settings: DowningSettings = {}) {
    const downing = newDowning(self, settings)
    for (let now = 0; now <= forMs; now += 500) {
      const report = downing.tick(now % 1_000 === 0 ? split('abc', 'd') : split('abc', 'de'), now)
      if (report !== undefined) return { report, at: now }
    }
    return undefined
  }

  it('downs all members after stableAfterMs plus downAllWhenUnstableMs', () => {
    for (const self of ['a', 'c']) {
      const outcome = flapping(self, 60_000)
      expect(outcome?.at).toBe(STABLE_MS + 4_000 + 500)
      expect(outcome?.report).toMatchObject({ verdict: 'DownAll', rule: 'Unstable' })
      expect(letters(outcome?.report.nodes ?? [])).toBe('abcde')
    }
  })

  it('downs no member if downAllWhenUnstableMs is 0', () => {
    expect(flapping('a', 600_000, { downAllWhenUnstableMs: 0 })).toBeUndefined()
  })

  it('does not down any member as long as all members become reachable again between the failures', () => {
    const downing = newDowning('a')
    for (let now = 0; now < 600_000; now += 500) {
      const gossip = now % 1_000 === 0 ? split('abc', 'de') : split('abcde', '')
      expect(downing.tick(gossip, now)).toBeUndefined()
    }
  })

  it('downs only the unreachable members if just one more member fails shortly before the decision is due', () => {
    const downing = newDowning('a', { downAllWhenUnstableMs: 750 })
    downing.tick(split('abcd', 'e'), 0)
    downing.tick(split('abc', 'de'), 900)

    expect(downing.tick(split('abc', 'de'), 1_899)).toBeUndefined()
    expect(letters(downing.tick(split('abc', 'de'), 1_900)?.nodes ?? [])).toBe('de')
  })
})

describe('Downing.explain', () => {
  it('reports the pending verdict, the members and votes on each side of the partition, and the time until the decision', () => {
    const downing = newDowning('d')
    const gossip = split('cde', 'ab', { e: 'Leaving' })
    downing.onGossip(gossip, 0)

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

  it('formats the pending decision as readable text', () => {
    const downing = newDowning('a')
    const gossip = view('abc', 'de', ['ad', 'be', 'bc'])
    downing.onGossip(gossip, 0)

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

  it('reports the verdict Nothing while all members are reachable', () => {
    const downing = newDowning('a')
    downing.onGossip(split('abc', ''), 0)

    expect(downing.explain(split('abc', ''), 400)).toMatchObject({
      verdict: 'Nothing',
      rule: 'NothingUnreachable',
      dueInMs: undefined,
      text: 'a:1 (KeepMajority): all members are reachable',
    })
  })

  it('reports the unreachable members but no pending decision with the Manual strategy', () => {
    const downing = newDowning('a', { strategy: 'Manual' })
    downing.onGossip(split('ab', 'c'), 0)

    expect(downing.explain(split('ab', 'c'), 9_999)).toMatchObject({
      verdict: 'Nothing',
      rule: 'Manual',
      there: ['c:1'],
      dueInMs: undefined,
    })
  })

  it('has no side effect on the decision of a later tick()', () => {
    const downing = newDowning('a')
    downing.tick(split('abc', 'de'), 0)
    downing.explain(split('ab', 'cde'), 500)

    expect(downing.tick(split('abc', 'de'), 1_000)?.verdict).toBe('Stay')
  })
})

it('Downing downs the Joining members of the losing side together with its Up members', () => {
  expect(downed('abc', 'dj', { j: 'Joining' })).toBe('dj')
  expect(downed('d', 'abc')).toBe('d')
  expect(downed('dj', 'abc', { j: 'Joining' })).toBe('dj')
})
