import { describe, expect, it } from 'vitest'
import { eventsBetween, stateOf } from './cluster-events.ts'
import { emptyGossip, type Gossip, sortedMemberMap } from './membership/gossip.ts'
import { type Member, type MemberStatus } from './membership/member.ts'
import { Reachability } from './membership/reachability.ts'
import { nodeKey } from './node-address.ts'

const node = (name: string, uid = `uid-${name}`) => ({ address: `${name}:1`, uid })
const self = node('a')

function member(name: string, status: MemberStatus, uid?: string): Member {
  return { node: node(name, uid), status, roles: [], upNumber: 1, isReplaced: false }
}

function view(members: readonly Member[], reachability = Reachability.none): Gossip {
  return {
    ...emptyGossip,
    members: sortedMemberMap(members.map((each) => [nodeKey(each.node), each])),
    reachability,
  }
}

const types = (before: Gossip, after: Gossip): readonly string[] =>
  eventsBetween(before, after, self).map((event) => event.type)

describe('eventsBetween', () => {
  it.each([
    ['Joining', 'MemberJoined'],
    ['Up', 'MemberUp'],
    ['Leaving', 'MemberLeft'],
    ['Exiting', 'MemberExited'],
    ['Down', 'MemberDowned'],
  ] as const)('reports a member that becomes %s with the event %s', (status, type) => {
    const before = view([member('a', 'Up')])
    const after = view([member('a', 'Up'), member('b', status)])

    expect(types(before, after)).toEqual([type])
  })

  it('lists MemberRemoved events first and LeaderChanged last', () => {
    const before = view([member('a', 'Joining'), member('b', 'Down'), member('0', 'Up')])
    const after = view([member('a', 'Up'), member('c', 'Joining')])

    expect(types(before, after)).toEqual([
      'MemberRemoved',
      'MemberRemoved',
      'MemberUp',
      'MemberJoined',
      'LeaderChanged',
    ])
  })

  it("gives a MemberRemoved event the member's previousStatus, and sets isReplaced if a new incarnation has its address", () => {
    const before = view([member('a', 'Up'), member('b', 'Exiting'), member('c', 'Down')])
    const after = view([member('a', 'Up'), member('c', 'Joining', 'again')])

    expect(eventsBetween(before, after, self).slice(0, 2)).toMatchObject([
      { type: 'MemberRemoved', previousStatus: 'Exiting', isReplaced: false },
      { type: 'MemberRemoved', previousStatus: 'Down', isReplaced: true },
    ])
  })

  it('emits UnreachableMember and ReachableMember only when the reachability of a member changes', () => {
    const members = [member('a', 'Up'), member('b', 'Up')]
    const away = Reachability.none.withObservation(nodeKey(self), nodeKey(node('b')), false)

    expect(types(view(members), view(members, away))).toEqual(['UnreachableMember'])
    expect(types(view(members, away), view(members))).toEqual(['ReachableMember'])
    expect(types(view(members, away), view(members, away))).toEqual([])
  })

  it('does not emit ReachableMember for an unreachable peer when this node is downed', () => {
    const away = Reachability.none.withObservation(nodeKey(self), nodeKey(node('b')), false)
    const before = view([member('a', 'Up'), member('b', 'Up')], away)
    const after = view([member('a', 'Down'), member('b', 'Up')], away)

    expect(types(before, after)).toEqual(['MemberDowned', 'LeaderChanged'])
  })
})

it('stateOf returns the members sorted by address, the unreachable members and the leader', () => {
  const away = Reachability.none.withObservation(nodeKey(self), nodeKey(node('b')), false)

  const state = stateOf(view([member('b', 'Up'), member('a', 'Up')], away), self)

  expect(state.members.map((each) => each.node.address)).toEqual(['a:1', 'b:1'])
  expect(state.unreachable.map((each) => each.node.address)).toEqual(['b:1'])
  expect(state.leader).toEqual(self)
})
