import type { Logger } from '@troupe/actor'
import type { ClusterEvent } from '../cluster-events.ts'
import { nodeKey } from '../node-address.ts'
import type { Gossip } from './gossip.ts'

/**
 * In a large cluster, a node can finish leaving and release its lease before gossip has removed it. It is then marked
 * as stopped, which is no failure.
 */
export function endsGracefulLeave(event: ClusterEvent, before: Gossip): boolean {
  if (event.type !== 'MemberDowned' && event.type !== 'UnreachableMember') return false
  const status = before.members.get(nodeKey(event.member.node))?.status
  return event.member.isReplaced && status === 'Exiting'
}

/** Writes down what somebody who is paged at night wants to find: who came and went, and why we stop. */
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
    // Logged with its reasons where it is made.
    case 'DowningDecided':
    case 'MemberExited':
    case 'MemberJoined':
    case 'MemberLeft':
      return
    default:
      return event satisfies never
  }
}
