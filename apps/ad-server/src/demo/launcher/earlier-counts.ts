import { type HistogramSnapshot, LatencyHistogram } from '../../latency-histogram.ts'
import type { NodeStats } from '../../admin/node-stats.ts'

/** The summed statistics of a node's earlier processes, which have exited. */
export interface EarlierCounts {
  readonly decisionMs: HistogramSnapshot
  readonly dropped: Readonly<Record<string, number>>
  readonly gossipBytes: number
  readonly indexWrites: NodeStats['indexWrites']
}

export function withEnded(earlier: EarlierCounts | undefined, ended: NodeStats): EarlierCounts {
  const { decisionMs, dropped, gossipBytes, indexWrites } = ended
  if (earlier === undefined) return { decisionMs, dropped, gossipBytes, indexWrites }
  const histogram = new LatencyHistogram()
  histogram.merge(earlier.decisionMs)
  histogram.merge(decisionMs)
  const counts = new Map(Object.entries(earlier.dropped))
  for (const [reason, count] of Object.entries(dropped))
    counts.set(reason, (counts.get(reason) ?? 0) + count)
  return {
    decisionMs: histogram.snapshot(),
    dropped: Object.fromEntries(counts),
    gossipBytes: earlier.gossipBytes + gossipBytes,
    indexWrites: {
      local: earlier.indexWrites.local + indexWrites.local,
      majority: earlier.indexWrites.majority + indexWrites.majority,
    },
  }
}
