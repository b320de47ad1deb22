import { describe, expect, it } from 'vitest'
import { type DowningSettings, downingRules } from './settings.ts'
import { decideOnPartition } from './strategies.ts'
import { Downing } from './downing.ts'
import { letters, member, node, split } from './downing.test-support.ts'
import { type Member, type MemberStatus, UP_NUMBER_NONE } from '../membership/member.ts'

/**
 * Every cluster of up to seven members, every cut, with members that join and leave. The two sides of a
 * cut need not have the same view: the last step of the leader, and the wish of a member to leave, may
 * have reached one side only. Whatever the views, at most one side stays; and with equal views it is the
 * one that a second, simpler reckoning expects (`expected`, which knows nothing of the code under test).
 *
 * TROUPE_EXHAUSTIVE=1 has any number of members join or leave at a time, also of six and seven.
 */

/** One letter for each of the members a, b, c, …: Up, Leaving, Joining, Exiting, or N for just come Up. */
type Statuses = string

const NAMES = 'abcdefg'
const STATUS: Readonly<Record<string, MemberStatus>> = {
  U: 'Up',
  N: 'Up',
  L: 'Leaving',
  J: 'Joining',
  E: 'Exiting',
}

// ---- all cases ----

function statusesOf(size: number, changingMax: number): Statuses[] {
  const all: Statuses[] = []
  const extend = (text: string): void => {
    if (text.replaceAll('U', '').length > changingMax) return
    if (text.length < size) for (const status of 'ULJ') extend(text + status)
    else if (text.includes('U') || text.includes('L')) all.push(text)
  }
  extend('')
  return all
}

/** All ways to cut `size` members into so many sides; each as the number of the side of each member. */
function cutsOf(size: number, sides: number): number[][] {
  const all: number[][] = []
  const extend = (cut: number[], used: number): void => {
    if (cut.length === size) {
      if (used === sides) all.push(cut)
      return
    }
    for (let side = 0; side <= Math.min(used, sides - 1); side++) {
      extend([...cut, side], Math.max(used, side + 1))
    }
  }
  extend([], 0)
  return all
}

/** What one side may see when the last change has reached it alone. The first: nothing has changed. */
function stepsFrom(before: Statuses, cut: readonly number[], side: number): Statuses[] {
  const steps = [before]
  const led = [
    before.replaceAll('J', 'N'),
    before.replaceAll('L', 'E'),
    before.replaceAll('J', 'N').replaceAll('L', 'E'),
  ]
  for (const step of led) if (!steps.includes(step)) steps.push(step)
  // Each may have said that it leaves, to its own side.
  if (before.length > WISHES_SIZE_MAX) return steps
  for (let i = 0; i < before.length; i++) {
    if (cut[i] === side && before[i] === 'U') {
      steps.push(`${before.slice(0, i)}L${before.slice(i + 1)}`)
    }
  }
  return steps
}

interface Rules {
  readonly name: string
  readonly settings: (size: number) => DowningSettings
  /** Whether the oldest is the last one instead of the first one. */
  readonly isReversed?: boolean
  /** What is expected for `here`, from one view, by a reckoning of its own. */
  readonly expected: (here: Side, there: Side, size: number) => string
}

/** Names by status, of one side. */
interface Side {
  readonly U: readonly string[]
  readonly L: readonly string[]
  readonly J: readonly string[]
}

const RULES: readonly Rules[] = [
  {
    name: 'KeepMajority',
    settings: () => ({ strategy: 'KeepMajority' }),
    expected: (here, there) => {
      const wins = (ours: readonly string[], theirs: readonly string[]): boolean =>
        ours.length === theirs.length
          ? ours.length > 0 && [...ours, ...theirs].sort()[0] === [...ours].sort()[0]
          : ours.length > theirs.length
      if (!wins([...here.U, ...here.L], [...there.U, ...there.L])) return 'Go'
      return wins(here.U, [...there.U, ...there.L, ...there.J]) ? 'Stay' : 'DownAll'
    },
  },
  {
    name: 'StaticQuorum',
    settings: (size) => ({ strategy: 'StaticQuorum', quorumSize: Math.floor(size / 2) + 1 }),
    expected: (here, _, size) => {
      const needed = Math.floor(size / 2) + 1
      if (here.U.length + here.L.length < needed) return 'Go'
      return here.U.length >= needed ? 'Stay' : 'DownAll'
    },
  },
  {
    name: 'StaticQuorum, too small',
    settings: (size) => ({
      strategy: 'StaticQuorum',
      quorumSize: Math.max(1, Math.floor(size / 2)),
    }),
    expected: (here, there, size) => {
      const needed = Math.max(1, Math.floor(size / 2))
      const ours = here.U.length + here.L.length
      const theirs = there.U.length + there.L.length
      if (ours + theirs >= 2 * needed) return 'DownAll'
      if (ours < needed) return 'Go'
      const isCertain = here.U.length >= needed && ours + theirs + there.J.length < 2 * needed
      return isCertain ? 'Stay' : 'DownAll'
    },
  },
  ...[false, true].flatMap((isReversed) =>
    [false, true].map((downIfAlone) => ({
      name: `KeepOldest${downIfAlone ? ', down if alone' : ''}${isReversed ? ', last' : ''}`,
      settings: () => ({ strategy: 'KeepOldest', downIfAlone }) as const,
      isReversed,
      expected: (here: Side, there: Side) => {
        /** Newcomers are on the other side, if anywhere, and younger than all others. */
        const stays = (
          ours: readonly string[],
          theirs: readonly string[],
          joined: number,
        ): boolean => {
          const byAge = [...ours, ...theirs].sort()
          const first = isReversed ? byAge.at(-1) : byAge[0]
          const isOurs = first !== undefined && ours.includes(first)
          const others = theirs.length + joined
          const [its, against] = isOurs ? [ours.length, others] : [others, ours.length]
          return downIfAlone && its === 1 && against > 1 ? !isOurs : isOurs
        }
        if (!stays([...here.U, ...here.L], [...there.U, ...there.L], 0)) return 'Go'
        const isCertain =
          stays(here.U, there.U, 0) && stays(here.U, [...there.U, ...there.L], there.J.length)
        return isCertain ? 'Stay' : 'DownAll'
      },
    })),
  ),
]

// ---- what the code says ----

const cache = new Map<string, Member>()

/** Ages follow the names, or run against them; who has just come Up is younger than all others. */
function memberOf(i: number, now: string, isReversed: boolean): Member {
  const id = `${i}${now}${isReversed}`
  const known = cache.get(id)
  if (known !== undefined) return known
  const age = isReversed ? 10 - i : i + 1
  const upNumber = now === 'J' ? UP_NUMBER_NONE : now === 'N' ? 100 + i : age
  const made = { ...member(NAMES[i] ?? '', STATUS[now]), upNumber }
  cache.set(id, made)
  return made
}

interface Table {
  readonly rules: Rules
  readonly parsed: ReturnType<typeof downingRules>
  readonly cut: readonly number[]
}

/** The verdict of one side, which sees `view`; undefined when nobody there may decide. */
function verdictOf(
  { rules, parsed, cut }: Table,
  side: number,
  view: Statuses,
): string | undefined {
  const here: Member[] = []
  const there: Member[] = []
  let mayDecide = false
  for (let i = 0; i < view.length; i++) {
    const now = view[i] ?? ''
    if (now === 'E') continue
    const each = memberOf(i, now, rules.isReversed ?? false)
    if (cut[i] !== side) there.push(each)
    else {
      here.push(each)
      mayDecide ||= now !== 'J'
    }
  }
  return mayDecide
    ? decideOnPartition({ here, there, indirect: [], downed: [] }, parsed).verdict
    : undefined
}

/** Shows the first few cases that should not be. */
function report(failures: readonly string[]): readonly string[] {
  return failures.slice(0, 5)
}

const describeCase = (
  name: string,
  { cut }: { readonly cut: readonly number[] },
  views: readonly string[],
): string => `${name}: sides ${cut.join('')} see ${views.join(' and ')}`

const IS_EXHAUSTIVE = process.env['TROUPE_EXHAUSTIVE'] === '1'
const WISHES_SIZE_MAX = IS_EXHAUSTIVE ? 7 : 5
/** How many members join or leave at a time. */
const changingMax = (size: number): number => (IS_EXHAUSTIVE ? size : size <= 4 ? size : 8 - size)

describe.each(RULES)('the downing strategy $name', { timeout: 600_000 }, (rules) => {
  it(
    'keeps at most one side of a two-way partition, even if only one side saw the last membership change',
    { tags: 'long' },
    () => {
      const failures: string[] = []
      let count = 0
      for (let size = 2; size <= 7; size++) {
        const parsed = downingRules(rules.settings(size), 1_000)
        const cuts = cutsOf(size, 2)
        for (const before of statusesOf(size, changingMax(size))) {
          for (const cut of cuts) {
            const table = { rules, parsed, cut }
            const [one, other] = [0, 1].map((side) =>
              stepsFrom(before, cut, side).map((view) => ({
                view,
                stays: verdictOf(table, side, view) === 'Stay',
              })),
            )
            count++
            for (const a of one ?? []) {
              if (!a.stays) continue
              for (const b of other ?? []) {
                // The leader was on one of both sides.
                const isBothLed = isLed(before, a.view) && isLed(before, b.view)
                if (b.stays && !isBothLed)
                  failures.push(describeCase(rules.name, table, [a.view, b.view]))
              }
            }
          }
        }
      }

      expect(report(failures)).toEqual([])
      expect(count).toBeGreaterThan(5_000)
    },
  )

  it(
    'gives the same verdict as a simple reference model for two-way partitions',
    { tags: 'long' },
    () => {
      const failures: string[] = []
      const verdicts = new Set<string>()
      for (let size = 2; size <= 7; size++) {
        const parsed = downingRules(rules.settings(size), 1_000)
        const cuts = cutsOf(size, 2)
        for (const before of statusesOf(size, changingMax(size))) {
          for (const cut of cuts) {
            for (const side of [0, 1]) {
              const verdict = verdictOf({ rules, parsed, cut }, side, before)
              if (verdict === undefined) continue
              verdicts.add(verdict)
              const expected = rules.expected(
                sideOf(before, cut, (each) => each === side),
                sideOf(before, cut, (each) => each !== side),
                size,
              )
              if (verdict !== expected) {
                failures.push(
                  `${describeCase(rules.name, { cut }, [before])}, side ${side}: ${verdict}, not ${expected}`,
                )
              }
            }
          }
        }
      }

      expect(report(failures)).toEqual([])
      expect(verdicts.has('Stay') && verdicts.has('Go')).toBe(true)
    },
  )

  it('keeps at most one side of a three-way partition', { tags: 'long' }, () => {
    const failures: string[] = []
    for (let size = 3; size <= 7; size++) {
      const parsed = downingRules(rules.settings(size), 1_000)
      for (const before of statusesOf(size, size <= 4 ? 2 : size <= 6 ? 1 : 0)) {
        for (const cut of cutsOf(size, 3)) {
          const table = { rules, parsed, cut }
          for (const led of [0, 1, 2]) {
            for (const step of stepsFrom(before, cut, led)) {
              const views = [0, 1, 2].map((side) => (side === led ? step : before))
              const staying = views.filter((view, side) => verdictOf(table, side, view) === 'Stay')
              if (staying.length > 1) failures.push(describeCase(rules.name, table, views))
            }
          }
        }
      }
    }

    expect(report(failures)).toEqual([])
  })
})

/** Whether the step is one of a leader. */
function isLed(before: Statuses, view: Statuses): boolean {
  return (
    before !== view && before.split('').some((status, i) => status !== 'U' && view[i] !== status)
  )
}

function sideOf(view: Statuses, cut: readonly number[], isOn: (side: number) => boolean): Side {
  const named = (status: string): string[] =>
    NAMES.slice(0, view.length)
      .split('')
      .filter((_, i) => view[i] === status && isOn(cut[i] ?? 0))
  return { U: named('U'), L: named('L'), J: named('J') }
}

describe('KeepMajority on every two-way partition of up to seven Up members', () => {
  it('has exactly one deciding member on each side, and both deciders down the same side', () => {
    const failures: string[] = []
    for (let size = 2; size <= 7; size++) {
      for (const cut of cutsOf(size, 2)) {
        const sides = [0, 1].map((side) =>
          NAMES.slice(0, size)
            .split('')
            .filter((_, i) => cut[i] === side)
            .join(''),
        )
        const [one = '', other = ''] = sides
        const [winner, loser] =
          one.length > other.length || (one.length === other.length && one < other)
            ? [one, other]
            : [other, one]
        for (const [here, there] of [
          [one, other],
          [other, one],
        ] as const) {
          const downed = decidedBy(here, there)
          if (downed !== loser)
            failures.push(`${here} | ${there}: downs ${downed}, ${winner} should stay`)
        }
      }
    }

    expect(report(failures)).toEqual([])
  })
})

/** Whom the members of a side down, all of them asked: only its leader answers. */
function decidedBy(here: string, there: string): string {
  const gossip = split(here, there)
  const decisions = here.split('').flatMap((self) => {
    const downing = new Downing(node(self), downingRules({}, 1_000))
    downing.onGossip(gossip, 0)
    const decision = downing.tick(gossip, 1_000)
    return decision === undefined ? [] : [letters(decision.nodes)]
  })
  return decisions.join(' and ')
}
