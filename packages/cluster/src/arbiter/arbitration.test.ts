import { expect, it } from 'vitest'
import type { Member, MemberStatus } from '../membership/member.ts'
import { Arbitration } from './arbitration.ts'
import type { Entry, Roster } from './roster.ts'

const nodeOf = (uid: string) => ({ address: `${uid}:1`, uid })
const member = (uid: string, status: MemberStatus = 'Up'): Member => ({
  node: nodeOf(uid),
  status,
  roles: [],
  upNumber: 1,
  isReplaced: false,
})
const entry = (uid: string, changes: Partial<Entry> = {}): Entry => ({
  ...nodeOf(uid),
  slot: uid,
  leaseMs: 4_000,
  isMember: true,
  suspectedIn: 0,
  refutations: 0,
  isExpelled: false,
  cutFrom: [],
  ...changes,
})

/** Node a, beside b. Both are members, and have been healthy until time 0. */
function pair() {
  const machine = new Arbitration(nodeOf('a'), 4_000)
  const round = (now: number, { commits = true, b = entry('b') } = {}) => {
    const read: Roster = { version: 1, founder: 'a', nodes: [entry('a'), b], vacant: [] }
    const started = { startedAt: now, members: [] }
    machine.proposeRoster(read, started, now)
    if (commits) machine.onRoundCompleted(read, true, started, now)
  }
  const beat = (...times: number[]) =>
    times.forEach((at) => machine.onHeartbeat(nodeOf('b'), true, at))
  round(0)
  beat(0)
  return { machine, round, beat }
}

type Pair = ReturnType<typeof pair>

it.each<[string, (pair: Pair) => void, number, boolean]>([
  ['false after one second without contact', () => {}, 1_000, false],
  ['true once both have been silent for over a second', () => {}, 1_001, true],
  ['false if only the peer is silent', ({ round }) => round(2_500), 3_000, false],
  [
    'false if only the store is silent',
    ({ beat }) => beat(1_000, 2_000, 3_000, 4_000, 5_000),
    5_000,
    false,
  ],
  [
    'false if the store is read-only but the node lease is still valid',
    ({ round }) => round(3_500, { commits: false }),
    3_999,
    false,
  ],
  [
    'true if the store is read-only and the node lease has expired',
    ({ round }) => round(3_500, { commits: false }),
    4_000,
    true,
  ],
  [
    'true if a healed link has delivered only delayed heartbeats',
    ({ beat }) => beat(9_000, 9_001, 9_002),
    9_100,
    true,
  ],
  [
    'false once a healed link delivers a fresh heartbeat',
    ({ beat }) => beat(9_000, 9_001, 9_500),
    9_600,
    false,
  ],
])(
  'Arbitration.isCutOff reports whether this node has lost contact with its peer and the store: %s',
  (_, prepare, now, isCutOff) => {
    const nodes = pair()
    prepare(nodes)
    expect(nodes.machine.isCutOff([member('a'), member('b')], now)).toBe(isCutOff)
  },
)

it('Arbitration.isCutOff returns false if the only silent peer is Joining, WeaklyUp, Exiting or Down', () => {
  for (const status of ['Joining', 'WeaklyUp', 'Exiting', 'Down'] as const)
    expect(pair().machine.isCutOff([member('a'), member('b', status)], 5_000)).toBe(false)
})

it('Arbitration.isCutOff treats a member as silent if the node list in the store does not include it', () => {
  expect(pair().machine.isCutOff([member('a'), member('c')], 5_000)).toBe(true)
})

it.each<[string, number, Partial<Entry>, string[]]>([
  ['running, and silent for no longer than the node lease', 4_000, { refutations: 1 }, []],
  ['running, and silent for longer than the node lease', 4_001, { refutations: 1 }, ['b']],
  ['silent, with no sign in the store that it is running', 4_001, {}, []],
  ['sending heartbeats, but missing those of this node', 100, { cutFrom: ['a'] }, ['b']],
])(
  'Arbitration.peersToRedial decides whether to reconnect to a peer that is %s',
  (_, now, changes, uids) => {
    const { machine, round } = pair()
    round(now, { b: entry('b', changes) })
    expect(machine.peersToRedial(now).map(({ uid }) => uid)).toEqual(uids)
  },
)
