/** The departed replicas still to be pruned: from all values (`departed`), or per CRDT type (`active`). */
export interface Unpruned {
  readonly departed: readonly string[]
  readonly active: readonly string[]
}

/** The cluster's state as last recorded in one node's stored copy of the durable keys. */
export interface Copy extends Unpruned {
  readonly writer: string
  /**
   * The members that may have outlived the writer, and spent or taken over counter rights that this copy still shows.
   */
  readonly survivors: readonly string[]
  /**
   * The `survivors`, plus the members that were stopping together with the writer. Absent in copies from release 0.5.
   */
  readonly peers?: readonly string[]
  /** Set if the writer stopped gracefully, with all changes stored. */
  readonly isClosed?: true | undefined
  /** Set if a member left before the writer and was not pruned yet. That member may have restarted since. */
  readonly hasOutlived?: true | undefined
  /** The process that restored this copy. Set only in its announcement; see `Succession`. */
  readonly successor?: string
}
