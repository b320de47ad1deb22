import type { ActorSystem } from '@troupe/actor'
import type { Cluster } from '@troupe/cluster'
import type { DistributedData } from '@troupe/replicator'

/** The parts of a node that exist before its dependencies and entities. */
export interface NodeContext {
  /**
   * The node's name, which appears in logs. Unless the cluster has an `arbiter`, the node stores its durable keys under
   * this name.
   */
  readonly name: string
  /** The actor system, for behaviors of your own. */
  readonly system: ActorSystem
  /** Cluster membership. */
  readonly cluster: Cluster
  /** Replicated data. */
  readonly data: DistributedData
}
