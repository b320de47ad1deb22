import { nodeKey, nodeOfKey, type UniqueAddress } from '../node-address.ts'
import {
  changed,
  type Gossip,
  isPreparingForShutdown,
  membersAt,
  membersOf,
  withMembers,
  withStatus,
} from './gossip.ts'
import { isLeavingForGood, isNotUpYet, type Member, UP_NUMBER_NONE } from './member.ts'

/** What a node says of itself when it wants to become a member. */
export interface Applicant {
  readonly roles: readonly string[]
  readonly appVersion: string
}

/** What becomes of an application. */
export type Admission =
  /** Nothing is said; who has a claim asks again. */
  | { readonly type: 'Ignored' }
  | { readonly type: 'IsMember' }
  | { readonly type: 'Admitted'; readonly view: Gossip }
  /** It has the uid of another node, the one at `owner`. */
  | { readonly type: 'UidTaken'; readonly owner: string }
  /** Another incarnation was a member at that address. It has ended, and has to be removed first. */
  | { readonly type: 'Replaces'; readonly view: Gossip }

/** Whether `from` becomes a member in the eyes of `self`, who is one. */
export function admit(
  view: Gossip,
  self: UniqueAddress,
  from: UniqueAddress,
  applicant: Applicant,
): Admission {
  const own = view.members.get(nodeKey(self))
  if (own === undefined || isLeavingForGood(own)) return IGNORED
  const key = nodeKey(from)
  if (view.tombstones.has(key)) return IGNORED
  const owner = ownerOf(membersOf(view), from.uid) ?? removedWith(view, from.uid)
  if (owner !== undefined && owner !== from.address) return { type: 'UidTaken', owner }
  const known = view.members.get(key)
  if (known !== undefined) return isLeavingForGood(known) ? IGNORED : { type: 'IsMember' }
  const [predecessor] = membersAt(view, from.address)
  if (predecessor !== undefined) return replace(view, self, predecessor)
  // What is about to end as a whole takes in nobody.
  if (isPreparingForShutdown(view)) return IGNORED
  const member = newMember(from, applicant)
  return { type: 'Admitted', view: changed(view, self, { members: withMembers(view, member) }) }
}

/**
 * The address of the member that has `uid` by right. Uids are drawn at random, but a process or a machine
 * may have been copied after that; replicas and watches would take both copies for one. Who is Up keeps
 * it; of several that were let in at the same time the first one.
 */
export function ownerOf(members: readonly Member[], uid: string): string | undefined {
  const owners = members.filter(({ node }) => node.uid === uid)
  return (owners.find((member) => !isNotUpYet(member)) ?? owners[0])?.node.address
}

/** Likewise of a member that is gone: what it has written is being cleared away. */
function removedWith({ tombstones }: Gossip, uid: string): string | undefined {
  for (const key of tombstones.keys()) {
    const node = nodeOfKey(key)
    if (node.uid === uid) return node.address
  }
  return undefined
}

function replace(view: Gossip, self: UniqueAddress, predecessor: Member): Admission {
  const [selfKey, key] = [nodeKey(self), nodeKey(predecessor.node)]
  if (predecessor.isReplaced && view.reachability.statusOf(key) === 'Terminated') return IGNORED
  const down = { ...withStatus(predecessor, 'Down'), isReplaced: true }
  return {
    type: 'Replaces',
    view: changed(view, self, {
      members: withMembers(view, down),
      reachability: view.reachability.terminated(selfKey, key),
    }),
  }
}

/**
 * Two members may have let in two incarnations at the address of `self` without knowing of each
 * other's. We live there, so we know that all others have ended.
 */
export function withoutPredecessors(view: Gossip, self: UniqueAddress): Gossip {
  const selfKey = nodeKey(self)
  const there = membersAt(view, self.address)
  const own = view.members.get(selfKey)
  if (there.length < 2 || own === undefined || isLeavingForGood(own)) return view
  const ended: Member[] = []
  let { reachability } = view
  for (const member of there) {
    if (member === own || member.isReplaced) continue
    ended.push({ ...withStatus(member, 'Down'), isReplaced: true })
    reachability = reachability.terminated(selfKey, nodeKey(member.node))
  }
  if (ended.length === 0) return view
  return changed(view, self, { members: withMembers(view, ...ended), reachability })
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
