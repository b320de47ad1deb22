import type { Logger } from '@troupe/actor'
import type { ClusterEvent } from '../cluster-events.ts'
import { nodeKey } from '../node-address.ts'
import type { Gossip } from './gossip.ts'

/**
 * Whether the event only completes a graceful leave. In a large cluster, a node can release its lease before gossip has
 * removed it, and is then marked as stopped.
 */
export function endsGracefulLeave(event: ClusterEvent, before: Gossip): boolean {
  if (event.type !== 'MemberDowned' && event.type !== 'UnreachableMember') return false
  const status = before.members.get(nodeKey(event.member.node))?.status
  return event.member.isReplaced && status === 'Exiting'
}

/** Logs the membership events that matter to an operator. */
export function logEvent(log: Logger, event: ClusterEvent): void {
  switch (event.type) {
    case 'MemberUp':
      log.info({ member: event.member.node.address }, 'member up')
      return
    case 'MemberWeaklyUp':
      log.info({ member: event.member.node.address }, 'member weakly up')
      return
    case 'MemberPreparingForShutdown':
      log.info({ member: event.member.node.address }, 'member preparing for full cluster shutdown')
      return
    case 'MemberReadyForShutdown':
      log.info({ member: event.member.node.address }, 'member ready for full cluster shutdown')
      return
    case 'MemberDowned':
      log.warn({ member: event.member.node.address }, 'member downed')
      return
    case 'MemberRemoved': {
      const { member, previousStatus, isReplaced } = event
      log.info({ member: member.node.address, previousStatus, isReplaced }, 'member removed')
      return
    }
    case 'UnreachableMember':
      log.warn({ member: event.member.node.address }, 'member unreachable')
      return
    case 'ReachableMember':
      log.info({ member: event.member.node.address }, 'member reachable again')
      return
    case 'LeaderChanged':
      log.info({ leader: event.leader?.address }, 'leader changed')
      return
    case 'RoleLeaderChanged':
      log.debug({ role: event.role, leader: event.leader?.address }, 'leader of a role changed')
      return
    case 'ClusterShuttingDown':
      log.warn(
        { reason: event.reason },
        'this node is no longer a cluster member; shutting down. Restart it to rejoin',
      )
      return
    case 'CurrentClusterState':
    // `DowningDriver` logs the decision with its reasons.
    case 'DowningDecided':
    case 'MemberExited':
    case 'MemberJoined':
    case 'MemberLeft':
      return
    default:
      return event satisfies never
  }
}
