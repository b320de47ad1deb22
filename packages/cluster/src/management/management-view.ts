import type { ClusterState } from '../cluster-events.ts'
import type { Member } from '../membership/member.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'

/** The JSON body of `GET /cluster/members`. Fields may be added, but never renamed. */
export interface ManagementView {
  /** The responding node. */
  readonly self: UniqueAddress
  readonly leader: UniqueAddress | undefined
  /** The members, in address order. */
  readonly members: readonly MemberView[]
  /** The address of each singleton that this node has started or uses; null if no node runs it. */
  readonly singletons: Readonly<Record<string, string | null>>
}

export interface MemberView {
  readonly address: string
  readonly uid: string
  readonly status: string
  readonly roles: readonly string[]
  readonly appVersion: string | undefined
  /** Reachability in the responding node's view. */
  readonly isReachable: boolean
}

export function managementView(
  self: UniqueAddress,
  state: ClusterState,
  singletons: ReadonlyMap<string, UniqueAddress | undefined>,
): ManagementView {
  const away = new Set(state.unreachable.map(({ node }) => nodeKey(node)))
  return {
    self,
    leader: state.leader,
    members: state.members.map((member) => viewOf(member, !away.has(nodeKey(member.node)))),
    singletons: Object.fromEntries(
      [...singletons].map(([name, node]) => [name, node?.address ?? null]),
    ),
  }
}

function viewOf(member: Member, isReachable: boolean): MemberView {
  const { node, status, roles, appVersion } = member
  return { address: node.address, uid: node.uid, status, roles, appVersion, isReachable }
}
