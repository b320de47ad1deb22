import type { Member, MemberStatus, UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { readMajority } from '../consistency.ts'
import { MemberView } from './member-view.ts'

const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((name) => ({
  address: `${name}:1`,
  uid: name.toUpperCase(),
})) as [UniqueAddress, UniqueAddress, UniqueAddress, UniqueAddress]

function member(node: UniqueAddress, status: MemberStatus): Member {
  return { node, status, roles: [], upNumber: 1, isReplaced: false }
}

function viewOf(...members: readonly Member[]): MemberView {
  const view = new MemberView(a)
  view.update(members, [], 0)
  return view
}

describe('MemberView', () => {
  it.each([
    ['Joining', false],
    ['WeaklyUp', false],
    ['Up', true],
    ['PreparingForShutdown', true],
    ['ReadyForShutdown', true],
    ['Leaving', true],
    ['Exiting', false],
    ['Down', false],
  ] as const)(
    'decides by status whether a member counts toward quorums (%s: %s)',
    (status, counts) => {
      const view = viewOf(member(a, 'Up'), member(b, status))

      expect(view.otherVoters).toEqual(counts ? [nodeKey(b)] : [])
    },
  )

  it('accepts messages from Joining and Exiting members, but not from Down members or unknown nodes', () => {
    const view = viewOf(
      member(a, 'Up'),
      member(b, 'Joining'),
      member(c, 'Down'),
      member(d, 'Exiting'),
    )

    expect(view.acceptsMessagesFrom(nodeKey(b))).toBe(true)
    expect(view.acceptsMessagesFrom(nodeKey(d))).toBe(true)
    expect(view.acceptsMessagesFrom(nodeKey(c))).toBe(false)
    expect(view.acceptsMessagesFrom('x:1#X')).toBe(false)
  })

  it("reports a WeaklyUp member as joined, but completes the initial sync without that member's data", () => {
    const view = new MemberView(a)

    expect(view.update([member(a, 'Up'), member(b, 'WeaklyUp')], [], 0)).toEqual([
      { type: 'Joined', node: b, isNeighbour: true },
    ])
    expect(view.isSynced).toBe(true)
  })

  it('orders the members for a quorum at random, with unreachable members last', () => {
    const view = new MemberView(a)
    view.update(
      [a, b, c, d].map((node) => member(node, 'Up')),
      [member(c, 'Up')],
      0,
    )
    const drawn = (below: (bound: number) => number) =>
      view.quorumFor(readMajority({ timeoutMs: 1 }), below, 0).others

    expect(drawn(() => 0)).toEqual([d, b, c].map(nodeKey))
    expect(drawn((bound) => bound - 1)).toEqual([b, d, c].map(nodeKey))
  })

  it('treats a new incarnation at the same address as the removal of one node and the join of another', () => {
    const again = { ...b, uid: 'B2' }
    const view = viewOf(member(a, 'Up'), member(b, 'Up'))

    expect(view.update([member(a, 'Up'), member(again, 'Up')], [], 0)).toEqual([
      { type: 'Removed', node: nodeKey(b), uid: b.uid },
      { type: 'Joined', node: again, isNeighbour: true },
    ])
  })
})

describe('MemberView.isSynced', () => {
  it('is true as soon as the only member of the cluster is Up', () => {
    expect(viewOf(member(a, 'Joining')).isSynced).toBe(false)
    expect(viewOf(member(a, 'Up')).isSynced).toBe(true)
  })

  it('is false until every existing member has sent all its data', () => {
    const view = viewOf(member(a, 'Joining'), member(b, 'Up'), member(c, 'Leaving'))
    view.syncFinishedFrom(nodeKey(b))
    view.update([member(a, 'Up'), member(b, 'Up'), member(c, 'Leaving')], [], 0)

    expect(view.isSynced).toBe(false)
    expect(view.awaitedPeers).toEqual([nodeKey(c)])
    view.syncFinishedFrom(nodeKey(c))
    expect(view.isSynced).toBe(true)
  })

  it('becomes true when the only member whose data is awaited is downed', () => {
    const view = viewOf(member(a, 'Up'), member(b, 'Up'))
    expect(view.isSynced).toBe(false)
    view.update([member(a, 'Up'), member(b, 'Down')], [], 0)

    expect(view.isSynced).toBe(true)
  })

  it('stays true when another member joins later', () => {
    const view = viewOf(member(a, 'Up'))
    view.update([member(a, 'Up'), member(b, 'Up')], [], 0)

    expect(view.isSynced).toBe(true)
  })
})

describe('MemberView.isClockBehind', () => {
  const caughtUp = (...others: readonly UniqueAddress[]): MemberView => {
    const view = viewOf(member(a, 'Up'), ...others.map((other) => member(other, 'Up')))
    for (const other of others) view.syncFinishedFrom(nodeKey(other))
    return view
  }

  it("is true after this node rejects most members' timestamps as too far ahead, until those members have resent their data", () => {
    const view = caughtUp(b, c)
    view.futureStampReceived(nodeKey(b), 0)
    expect(view.isClockBehind).toBe(false)
    view.futureStampReceived(nodeKey(c), 1_000)
    expect([view.isClockBehind, view.isSyncBlockedByClock]).toEqual([true, false])

    for (const other of [b, c]) {
      expect(view.nextPeerToResync(2_000)).toBe(nodeKey(other))
      expect(view.isClockBehind).toBe(true)
      view.syncFinishedFrom(nodeKey(other))
    }
    expect(view.isClockBehind).toBe(false)
  })

  it("stays false if two members' timestamps are rejected 100 s apart, or if the cluster has only one other member", () => {
    const view = caughtUp(b, c)
    view.futureStampReceived(nodeKey(b), 0)
    view.futureStampReceived(nodeKey(c), 100_000)
    expect(view.isClockBehind).toBe(false)

    const oneOfTwo = caughtUp(b)
    oneOfTwo.futureStampReceived(nodeKey(b), 0)
    expect(oneOfTwo.isClockBehind).toBe(false)
  })
})

describe('a majority read after two of five members are removed', () => {
  const e = { address: 'e:1', uid: 'E' }
  const three = [a, b, c].map((node) => member(node, 'Up'))

  it.each([
    ['two replies if both were evicted', 'Up', [2, 0]],
    ['none if both left gracefully', 'Leaving', [0, 0]],
  ] as const)(
    'needs extra replies for 10 s if the members were evicted rather than leaving gracefully: %s',
    (_, status, wanted) => {
      const view = new MemberView(a, undefined, true)
      view.update([...three, member(d, status), member(e, status)], [], 0)
      for (const node of [b, c, d, e]) view.syncFinishedFrom(nodeKey(node))
      view.update([...three, member(e, status)], [], 1_000)
      view.update(three, [], 2_000)
      expect([11_999, 12_000].map((now) => view.postEvictionQuorum(now))).toEqual(wanted)
    },
  )
})
