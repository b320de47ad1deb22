import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import {
  withLocalChange,
  type Gossip,
  membersAt,
  membersOf,
  withMembers,
  withStatus,
} from './gossip.ts'
import { compareAge, isDownOrExiting, type Member, mayBecome } from './member.ts'

/** Applies requested status changes to a view. Each function returns the same view if nothing changes. */

/** Marks the member at `address` as Leaving. */
export function markLeaving(gossip: Gossip, self: UniqueAddress, address: string): Gossip {
  const member = memberAt(gossip, address)
  if (member === undefined || member.status === 'Leaving') return gossip
  return mayBecome(member.status, 'Leaving')
    ? withLocalChange(gossip, self, { members: withMembers(gossip, withStatus(member, 'Leaving')) })
    : gossip
}

/** The result of `markDown`. */
export interface Downed {
  readonly view: Gossip
  /** The newly downed nodes, excluding this one. */
  readonly victims: readonly UniqueAddress[]
}

/** Marks the given members as Down, even if they are alive. `uid` selects one incarnation. */
export function markDown(
  gossip: Gossip,
  self: UniqueAddress,
  wished: readonly { readonly address: string; readonly uid?: string | undefined }[],
): Downed {
  const members = wished.flatMap(({ address, uid }) => memberToDown(gossip, address, uid) ?? [])
  if (members.length === 0) return { view: gossip, victims: [] }
  const down = members.map((member) => withStatus(member, 'Down'))
  return {
    view: withLocalChange(gossip, self, { members: withMembers(gossip, ...down) }),
    victims: members.map(({ node }) => node).filter((node) => !sameNode(node, self)),
  }
}

function memberToDown(gossip: Gossip, address: string, uid?: string): Member | undefined {
  const member =
    uid === undefined ? memberAt(gossip, address) : gossip.members.get(nodeKey({ address, uid }))
  return member?.status === 'Down' ? undefined : member
}

/** Marks all Up members as PreparingForShutdown. */
export function markPreparingForShutdown(gossip: Gossip, self: UniqueAddress): Gossip {
  const up = membersOf(gossip).filter(({ status }) => status === 'Up')
  if (up.length === 0) return gossip
  const moved = up.map((member) => withStatus(member, 'PreparingForShutdown'))
  return withLocalChange(gossip, self, { members: withMembers(gossip, ...moved) })
}

/**
 * Marks a member that has confirmed its exit as Exiting. If its leave timed out, peers would otherwise wait for it, or
 * treat it as leader, until it became unreachable.
 */
export function markExiting(gossip: Gossip, self: UniqueAddress, from: UniqueAddress): Gossip {
  const member = gossip.members.get(nodeKey(from))
  if (member === undefined || isDownOrExiting(member)) return gossip
  const exiting = withStatus(withStatus(member, 'Leaving'), 'Exiting')
  return withLocalChange(gossip, self, { members: withMembers(gossip, exiting) })
}

/** Marks `node` as Down and certainly stopped, so that it is removed without a timeout or margin. */
export function markStopped(gossip: Gossip, self: UniqueAddress, node: UniqueAddress): Gossip {
  const member = gossip.members.get(nodeKey(node))
  if (member === undefined || member.isReplaced) return gossip
  return withLocalChange(gossip, self, {
    members: withMembers(gossip, { ...withStatus(member, 'Down'), isReplaced: true }),
    reachability: gossip.reachability.withTerminated(nodeKey(self), nodeKey(node)),
  })
}

export function memberAt(gossip: Gossip, address: string): Member | undefined {
  return [...membersAt(gossip, address)].sort(compareAge)[0]
}
