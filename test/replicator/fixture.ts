import { DistributedData, type ReplicatorSettings } from '@troupe/replicator'
import { type SimulatedNode, TestCluster, type TestClusterOptions } from '@troupe/testkit/cluster'

/** The same for all nodes, or made for each start of each. */
type SettingsOfNode =
  | Partial<ReplicatorSettings>
  | ((node: SimulatedNode) => Partial<ReplicatorSettings>)

/** A cluster whose nodes have replicated data, all of them complete. */
export async function replicatedCluster(
  options: TestClusterOptions & { readonly replicator?: SettingsOfNode } = {},
): Promise<TestCluster> {
  const { replicator = {}, ...rest } = options
  const cluster = await TestCluster.start({
    ...rest,
    start: (node) =>
      DistributedData.start(
        node.system,
        typeof replicator === 'function' ? replicator(node) : replicator,
      ),
  })
  await cluster.clock.until(() => cluster.nodes.every((node) => dataOf(node).isComplete))
  return cluster
}

export function dataOf(node: SimulatedNode): DistributedData {
  return DistributedData.get(node.system)
}

/** Whether all nodes that run have equal replicas. */
export function areEqual(cluster: TestCluster): boolean {
  const digests = cluster.nodes
    .filter(({ isStarted }) => isStarted)
    .map((node) => dataOf(node).digest())
  return new Set(digests).size === 1
}
