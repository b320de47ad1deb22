import { nodeKey, nodeOfKey, type UniqueAddress } from '../node-address.ts'
import {
  withLocalChange,
  type Gossip,
  isPreparingForShutdown,
  membersAt,
  membersOf,
  withMembers,
  withStatus,
} from './gossip.ts'
import { isDownOrExiting, isNotUpYet, type Member, UP_NUMBER_NONE } from './member.ts'

/** The details that a node sends in its join request. */
export interface Applicant {
  readonly roles: readonly string[]
  readonly appVersion: string
}

/** The outcome of a join request. */
export type Admission =
  /** No reply is sent, and the joining node may retry. */
  | { readonly type: 'Ignored' }
  | { readonly type: 'IsMember' }
  | { readonly type: 'Admitted'; readonly view: Gossip }
  /** The uid belongs to another node, at `owner`. */
  | { readonly type: 'UidTaken'; readonly owner: string }
  /** An earlier incarnation at that address has stopped, and must be removed first. */
  | { readonly type: 'Replaces'; readonly view: Gossip }

/** Decides whether the member `self` admits the node `from`. */
export function decideAdmission(
  view: Gossip,
  self: UniqueAddress,
  from: UniqueAddress,
  applicant: Applicant,
): Admission {
  const own = view.members.get(nodeKey(self))
  if (own === undefined || isDownOrExiting(own)) return IGNORED
  const key = nodeKey(from)
  if (view.tombstones.has(key)) return IGNORED
  const owner = addressOwningUid(membersOf(view), from.uid) ?? removedAddressWithUid(view, from.uid)
  if (owner !== undefined && owner !== from.address) return { type: 'UidTaken', owner }
  const known = view.members.get(key)
  if (known !== undefined) return isDownOrExiting(known) ? IGNORED : { type: 'IsMember' }
  const [predecessor] = membersAt(view, from.address)
  if (predecessor !== undefined) return replacePredecessor(view, self, predecessor)
  // A cluster that is shutting down admits no nodes.
  if (isPreparingForShutdown(view)) return IGNORED
  const member = newMember(from, applicant)
  return {
    type: 'Admitted',
    view: withLocalChange(view, self, { members: withMembers(view, member) }),
  }
}

/**
 * Returns the address of the member that owns `uid`: one that has become Up, or else the first. Uids are random, but
 * cloning a running process or machine duplicates one, and replicas and watches would confuse the clones.
 */
export function addressOwningUid(members: readonly Member[], uid: string): string | undefined {
  const owners = members.filter(({ node }) => node.uid === uid)
  return (owners.find((member) => !isNotUpYet(member)) ?? owners[0])?.node.address
}

/** Returns the address of a removed member with this uid. The uid stays reserved while that member's data is pruned. */
function removedAddressWithUid({ tombstones }: Gossip, uid: string): string | undefined {
  for (const key of tombstones.keys()) {
    const node = nodeOfKey(key)
    if (node.uid === uid) return node.address
  }
  return undefined
}

function replacePredecessor(view: Gossip, self: UniqueAddress, predecessor: Member): Admission {
  const [selfKey, key] = [nodeKey(self), nodeKey(predecessor.node)]
  if (predecessor.isReplaced && view.reachability.statusOf(key) === 'Terminated') return IGNORED
  const down = { ...withStatus(predecessor, 'Down'), isReplaced: true }
  return {
    type: 'Replaces',
    view: withLocalChange(view, self, {
      members: withMembers(view, down),
      reachability: view.reachability.withTerminated(selfKey, key),
    }),
  }
}

/**
 * Downs other incarnations at this node's address, which must have stopped. They can appear when two members
 * concurrently admit different incarnations.
 */
export function withoutPredecessors(view: Gossip, self: UniqueAddress): Gossip {
  const selfKey = nodeKey(self)
  const there = membersAt(view, self.address)
  const own = view.members.get(selfKey)
  if (there.length < 2 || own === undefined || isDownOrExiting(own)) return view
  const ended: Member[] = []
  let { reachability } = view
  for (const member of there) {
    if (member === own || member.isReplaced) continue
    ended.push({ ...withStatus(member, 'Down'), isReplaced: true })
    reachability = reachability.withTerminated(selfKey, nodeKey(member.node))
  }
  if (ended.length === 0) return view
  return withLocalChange(view, self, { members: withMembers(view, ...ended), reachability })
}

export function newMember(node: UniqueAddress, { roles, appVersion }: Applicant): Member {
  return {
    node,
    status: 'Joining',
    roles,
    appVersion,
    upNumber: UP_NUMBER_NONE,
    isReplaced: false,
  }
}

const IGNORED: Admission = { type: 'Ignored' }
