/** What is still to be taken over: replicas, and active remnants. */
export interface Unpruned {
  readonly departed: readonly string[]
  readonly active: readonly string[]
}

/** What a stored copy says about the cluster at the time when its process ended. */
export interface Copy extends Unpruned {
  readonly writer: string
  /** The members that may have run for longer, and may have spent or taken over rights that the copy still shows. */
  readonly survivors: readonly string[]
  /** The survivors, and the members that were stopping together with the writer. Release 0.5 does not note them. */
  readonly peers?: readonly string[]
  /** The writer has stopped gracefully, and has stored all its changes. */
  readonly isClosed?: true | undefined
  /** A member left before the writer, so recently that it was not pruned. It may have run again since. */
  readonly hasOutlived?: true | undefined
  /** Set by the process that has restored this copy, when it announces that; see `Succession`. */
  readonly successor?: string
}
