import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { changed, type Gossip, membersAt, membersOf, withMembers, withStatus } from './gossip.ts'
import { compareAge, isLeavingForGood, type Member, mayBecome } from './member.ts'

/** What can be wished of members. Each gives the view in which the wish is known, or the one there was. */

/** The member at `address` is to leave in good order. */
export function leaving(gossip: Gossip, self: UniqueAddress, address: string): Gossip {
  const member = memberAt(gossip, address)
  if (member === undefined || member.status === 'Leaving') return gossip
  return mayBecome(member.status, 'Leaving')
    ? changed(gossip, self, { members: withMembers(gossip, withStatus(member, 'Leaving')) })
    : gossip
}

/** What is left of a wish to have members downed. */
export interface Downed {
  readonly view: Gossip
  /** Those who are Down from now on, without `self`. */
  readonly victims: readonly UniqueAddress[]
}

/** These are to be regarded as dead, whatever they say. `uid`: only that incarnation. */
export function downing(
  gossip: Gossip,
  self: UniqueAddress,
  wished: readonly { readonly address: string; readonly uid?: string | undefined }[],
): Downed {
  const members = wished.flatMap(({ address, uid }) => memberToDown(gossip, address, uid) ?? [])
  if (members.length === 0) return { view: gossip, victims: [] }
  const down = members.map((member) => withStatus(member, 'Down'))
  return {
    view: changed(gossip, self, { members: withMembers(gossip, ...down) }),
    victims: members.map(({ node }) => node).filter((node) => !sameNode(node, self)),
  }
}

function memberToDown(gossip: Gossip, address: string, uid?: string): Member | undefined {
  const member =
    uid === undefined ? memberAt(gossip, address) : gossip.members.get(nodeKey({ address, uid }))
  return member?.status === 'Down' ? undefined : member
}

/** The cluster is going to be shut down as a whole: nothing is to be moved around any more. */
export function preparing(gossip: Gossip, self: UniqueAddress): Gossip {
  const up = membersOf(gossip).filter(({ status }) => status === 'Up')
  if (up.length === 0) return gossip
  const moved = up.map((member) => withStatus(member, 'PreparingForShutdown'))
  return changed(gossip, self, { members: withMembers(gossip, ...moved) })
}

/**
 * `from` has ended in good order. If the cluster did not let it go in time, it has gone anyway, and must
 * not be taken for the leader, nor be waited for, until somebody finds it unreachable.
 */
export function exited(gossip: Gossip, self: UniqueAddress, from: UniqueAddress): Gossip {
  const member = gossip.members.get(nodeKey(from))
  if (member === undefined || isLeavingForGood(member)) return gossip
  const exiting = withStatus(withStatus(member, 'Leaving'), 'Exiting')
  return changed(gossip, self, { members: withMembers(gossip, exiting) })
}

/** The process of `node` has certainly ended: it is Down, and removed without a timeout or a margin. */
export function stopped(gossip: Gossip, self: UniqueAddress, node: UniqueAddress): Gossip {
  const member = gossip.members.get(nodeKey(node))
  if (member === undefined || member.isReplaced) return gossip
  return changed(gossip, self, {
    members: withMembers(gossip, { ...withStatus(member, 'Down'), isReplaced: true }),
    reachability: gossip.reachability.terminated(nodeKey(self), nodeKey(node)),
  })
}

export function memberAt(gossip: Gossip, address: string): Member | undefined {
  return [...membersAt(gossip, address)].sort(compareAge)[0]
}
