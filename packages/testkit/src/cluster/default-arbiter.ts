/** Decides whether a test cluster has an arbiter by default. A default must never make valid settings invalid. */
import type { ClusterSettings } from '@troupe/cluster'
import { defaultClusterSettings, isArbiterPause } from '@troupe/cluster/spi'
import type { SimulatedNode, SimulatedNodeOptions } from './simulated-node.ts'

/** Whether the settings choose no other way to join or fail over, and `clusterSettings` accepts an arbiter with them. */
export function allowsArbiter({
  arbiter,
  seeds,
  downing,
  acceptablePauseMs = defaultClusterSettings.acceptablePauseMs,
}: Partial<ClusterSettings> = {}): boolean {
  return (arbiter ?? seeds ?? downing) === undefined && isArbiterPause(acceptablePauseMs)
}

/** Whether every node has settings that allow the arbiter. No node has started yet. */
export function hasArbiterByDefault(
  nodes: readonly SimulatedNode[],
  { settings, seedNodes }: SimulatedNodeOptions,
): boolean {
  try {
    return (
      seedNodes === undefined &&
      nodes.every((node) =>
        allowsArbiter(typeof settings === 'function' ? settings(node) : settings),
      )
    )
  } catch {
    // An option callback may need a running node. Any other error recurs when that node starts.
    return false
  }
}
