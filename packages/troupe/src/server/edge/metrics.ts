import type { ActorSystem, Extension } from '@troupe/actor'
import { MetricSources } from '@troupe/actor/spi'

export class EdgeMetrics {
  clients = 0
  bytesSent = 0
  bytesReceived = 0
  writes = 0
  refusals = 0
  dropped = 0
}

/** The edge metrics: one instance per node, however many HTTP servers the node has. */
export const edgeMetrics: Extension<EdgeMetrics> = {
  name: 'edge-metrics',
  create(system: ActorSystem) {
    const metrics = new EdgeMetrics()
    MetricSources.get(system).add<EdgeMetrics>({
      counts: () => metrics,
      figures: [
        ['edge_clients', 'Open connections of edge clients.', (m) => m.clients],
        ['edge_sent_bytes_total', 'Payload sent to edge clients.', (m) => m.bytesSent],
        [
          'edge_received_bytes_total',
          'Payload received from edge clients.',
          (m) => m.bytesReceived,
        ],
        ['edge_writes_total', 'Client writes stored by a majority.', (m) => m.writes],
        ['edge_refusals_total', 'Refused reads and writes of keys.', (m) => m.refusals],
        ['edge_dropped_total', 'Connections that this node closed or refused.', (m) => m.dropped],
      ],
    })
    return metrics
  },
}
