/**
 * One timeline entry, such as an attempt of a call, send, reminder or task. Values over 2,000 characters become
 * truncated strings.
 */
export interface TimelineEntry {
  /** The entry's number, from 1. */
  readonly seq: number
  /** The `seq` of the entry that made this call or send, or scheduled this reminder or task. */
  readonly causedBy: number | undefined
  /** The `seq` of each entry that this entry has caused so far. */
  readonly caused: readonly number[]
  /** The start time, in milliseconds since 1970. */
  readonly at: number
  /** The node's name. */
  readonly node: string
  /** What ran. `commit` is a task's transaction. `load` is a failed load of an entity with due work. */
  readonly kind: 'call' | 'query' | 'send' | 'reminder' | 'task' | 'commit' | 'load' | 'node'
  /** The entity's type. Empty for the event of a node. */
  readonly type: string
  /** The entity's id. */
  readonly id: string
  /** The method, reminder or task, or what happened to the node. */
  readonly name: string
  /** The arguments, or the key of a reminder or task. */
  readonly args: readonly unknown[]
  /** The user on whose behalf the call ran. */
  readonly caller: unknown
  /** The attempt number of this call, send, reminder or task, from 1. */
  readonly attempt: number
  /**
   * The outcome. `interrupted`: stopped without committing, although a task's earlier commits remain. `unconfirmed`:
   * the write may or may not be applied. `repeated`: an earlier attempt's reply was returned without running the
   * method.
   */
  readonly status: 'running' | 'done' | 'failed' | 'interrupted' | 'unconfirmed' | 'repeated'
  /** What a call or query returned. */
  readonly result: unknown
  /** The error that was thrown, or the reason for an interruption or an unconfirmed write. */
  readonly error: TimelineError | undefined
  /** The first 20 changes to the state, collections and streams. */
  readonly changes: readonly TimelineChange[]
  /**
   * Descriptions of this entry's sends, reminders, tasks and deletion. A final note reports omitted effects or changes.
   */
  readonly effects: readonly string[]
  /**
   * The duration, including the store write. Undefined for node events, unfinished entries, and entries whose node
   * stopped before they finished.
   */
  readonly durationMs: number | undefined
}

/** An entry of the dashboard's timeline, which also has the messages of behaviors and the writes of replicated data. */
export interface ActorEntry extends Omit<TimelineEntry, 'kind'> {
  /**
   * What ran. For a `message`, `args` holds the message's text. For a `write`, `id` is the key and `name` is the
   * consistency level.
   */
  readonly kind: TimelineEntry['kind'] | 'message' | 'write'
  /** The actor that sent the message or made the write. `node` is empty if unknown. */
  readonly from?: { readonly name: string; readonly node: string } | undefined
  /** The number of replicated writes that this entry caused, directly or indirectly. */
  readonly writes?: number | undefined
  readonly acknowledgements?: readonly Acknowledgement[] | undefined
}

/**
 * Another node's confirmation of a replicated write. `node` is an address, which the launcher replaces with the node's
 * name.
 */
export interface Acknowledgement {
  readonly node: string
  readonly afterMs: number
}

/** An error in a timeline. */
export interface TimelineError {
  /**
   * For an entity's error, the `code` of a `UserError` or `TroupeError`, or else the error's `name`. Empty for an
   * interruption.
   */
  readonly name: string
  /** The error's message. */
  readonly message: string
  /** The stack trace. Absent if an entity threw a `UserError` or `TroupeError`. */
  readonly stack?: string | undefined
}

/** One changed value. */
export interface TimelineChange {
  /** The value's location, such as `state.items[2].cents`, `stock["tea"]` (collection) or `sales[12]` (stream). */
  readonly path: string
  /** The old value. Absent for additions, and for collections and streams. */
  readonly before?: unknown
  /** The new value. Absent for removals. */
  readonly after?: unknown
}

export interface EncodedChange extends TimelineChange {
  readonly before?: string | undefined
  readonly after?: string | undefined
}

/** An event that a node reports for the timeline, as plain data with encoded values. */
export type TimelineEvent = Begun | Progress

export interface Begun extends Pick<
  ActorEntry,
  'at' | 'node' | 'kind' | 'type' | 'id' | 'name' | 'from'
> {
  /**
   * The kind of message, such as a timer's tick, that ultimately caused this entry. Set only for actor messages and
   * replicated writes.
   */
  readonly flow?: string
  /** The entry's id, unique across nodes and restarts. */
  readonly run: string
  /**
   * The id shared by all attempts of one call, send, reminder or task. Empty for commits, messages, writes and node
   * events.
   */
  readonly work: string
  /**
   * Identifies the entry that caused this one. The value is that entry's `run` field, or an id in its `starts` field.
   */
  readonly link: string
  readonly args: string
  readonly caller?: string | undefined
}

export interface Progress extends Partial<
  Pick<ActorEntry, 'status' | 'error' | 'effects' | 'durationMs' | 'acknowledgements'>
> {
  readonly run: string
  readonly result?: string | undefined
  readonly changes?: readonly EncodedChange[]
  /** Ids of calls, sends, reminders and tasks that this entry started. Each becomes another entry's `link`. */
  readonly starts?: readonly string[]
}

export interface TimelineSink {
  add(event: TimelineEvent): void
  /** Reports an unexpected error that no caller would see, such as one in a reminder. */
  unexpected?(error: unknown, run: Begun): void
}
