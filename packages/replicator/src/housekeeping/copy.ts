/** The departed replicas still to be pruned: from all values (`departed`), or per CRDT type (`active`). */
export interface Unpruned {
  readonly departed: readonly string[]
  readonly active: readonly string[]
}

/** The cluster's state as last recorded in one node's stored copy of the durable keys. */
export interface Copy extends Unpruned {
  readonly writer: string
  /**
   * The members that may have outlived the process `writer`, and spent or taken over counter rights that its store
   * still shows.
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
   * Set if the process that wrote the store saw another member leave, and had not begun to prune its id. That member
   * may have restarted since, so `Succession` makes an extra check.
   */
  readonly hasOutlived?: true | undefined
  /**
   * The uid of the process that restored this store. Set only when that process announces this to its peers; see
   * `Succession`.
   */
  readonly successor?: string
}
