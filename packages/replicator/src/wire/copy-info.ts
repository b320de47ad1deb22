/**
 * The departed replicas that are not pruned yet. `departed` lists ids that may be in any value, and `active` lists
 * pairs of CRDT type and id.
 */
export interface Unpruned {
  readonly departed: readonly string[]
  readonly active: readonly string[]
}

/** The cluster's state as last recorded in one node's stored copy of the durable keys. */
export interface CopyInfo extends Unpruned {
  readonly writer: string
  /**
   * The members that may have kept running after this store's process stopped. They may since have spent or taken over
   * bounded counter rights that the store still shows.
   */
  readonly survivors: readonly string[]
  /**
   * The `survivors`, plus the members that were stopping together with the process `writer`. Absent in stores from
   * release 0.5.
   */
  readonly peers?: readonly string[]
  /** Set if the process that wrote the store stopped gracefully, with all changes stored. */
  readonly isClosed?: true | undefined
  /**
   * Set if another member left shortly before this store's process stopped, and its pruning had not begun. That member
   * may have restarted since, so `RightsInheritance` needs more evidence that this store is current.
   */
  readonly hasOutlived?: true | undefined
  /**
   * The uid of the new process that has loaded this store. Set only in the message with which that process tells its
   * peers; see `RightsInheritance`.
   */
  readonly successor?: string
}
