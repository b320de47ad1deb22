import type { Figure } from '@troupe/actor/spi'
import type { ClusterState } from './cluster-events.ts'
import type { LinkMetrics } from './links/link-counters.ts'

/** The exported metrics of a node's membership and links. */
export const CLUSTER_FIGURES: readonly Figure<{
  state: ClusterState
  metrics: LinkMetrics
  isFenced: boolean
  isCutOff: boolean
}>[] = [
  [
    'cluster_members',
    'Cluster members as seen by this node, by status.',
    ({ state }) => {
      const counts = new Map<string, number>()
      for (const { status } of state.members) counts.set(status, (counts.get(status) ?? 0) + 1)
      return counts
    },
    'status',
  ],
  [
    'cluster_unreachable_members',
    'Members that at least one node reports as unreachable.',
    ({ state }) => state.unreachable.length,
  ],
  [
    'cluster_fenced',
    'Whether entities and singletons wait because the node has no lease or was paused: 0 or 1.',
    ({ isFenced }) => Number(isFenced),
  ],
  [
    'cluster_cut_off',
    'Whether majority writes and reads wait because the node has lost a member and the store: 0 or 1.',
    ({ isCutOff }) => Number(isCutOff),
  ],
  [
    'cluster_messages_sent_total',
    'Messages handed to the links to other nodes.',
    ({ metrics }) => metrics.messagesSent,
  ],
  [
    'cluster_messages_received_total',
    'Messages received from other nodes.',
    ({ metrics }) => metrics.messagesReceived,
  ],
  [
    'cluster_sent_bytes_total',
    'Frame bytes sent to other nodes.',
    ({ metrics }) => metrics.bytesSent,
  ],
  [
    'cluster_received_bytes_total',
    'Frame bytes received from other nodes.',
    ({ metrics }) => metrics.bytesReceived,
  ],
  [
    'cluster_links_refused_total',
    'Inbound connections refused for a failed handshake or a protocol violation.',
    ({ metrics }) => metrics.linksRefused,
  ],
  [
    'cluster_messages_dropped_total',
    'Messages that links could not deliver, by reason.',
    ({ metrics }) => metrics.dropped,
    'reason',
    `Expired InvalidMessage LinkBroken LinkClosed LinkQueueFull MessageTooLarge NodeRemoved NodeRestarted NodeStalled
    NotSerializable ServiceFailed StoreNotShared UidTaken Undecodable UnknownMessageType UnknownProtocol
    ValidationQueueFull WatchQueueFull`.split(/\s+/),
  ],
  [
    'cluster_messages_queued',
    'Messages queued because a link is connecting or under backpressure.',
    ({ metrics }) => metrics.queued,
  ],
]
