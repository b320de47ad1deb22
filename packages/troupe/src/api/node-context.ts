import type { ActorSystem } from '@troupe/actor'
import type { Cluster } from '@troupe/cluster'
import type { DistributedData } from '@troupe/replicator'

/** The parts of a node that exist before its dependencies and entities. */
export interface NodeContext {
  /** Identifies the node in logs, and its copy of the durable keys in the store. */
  readonly name: string
  /** The actor system, for behaviors of your own. */
  readonly system: ActorSystem
  /** Cluster membership. */
  readonly cluster: Cluster
  /** Replicated data. */
  readonly data: DistributedData
}
