/** One incarnation of a node, as the cluster names it. */
export interface NodeName {
  readonly address: string
  readonly uid: string
}

/** Optional location details of an ask's target. */
export interface TargetLocation {
  /** The node of a remote target. */
  readonly node?: NodeName | undefined
  /** A remote actor's path on its own node. */
  readonly localPath?: string
  /** The actor path of an entity or singleton, which outlives that actor. */
  readonly actorPath?: string
}
