/**
 * One attempt of a call, send, reminder or task, or a node event. Values over 2,000 characters become truncated
 * strings.
 */
export interface TimelineEntry {
  /** The entry's number, from 1. */
  readonly seq: number
  /** The `seq` of the entry that made this call or send, or scheduled this reminder or task. */
  readonly causedBy: number | undefined
  /** The `seq` of each entry that it has caused so far. */
  readonly caused: readonly number[]
  /** When it began, in milliseconds since 1970. */
  readonly at: number
  /** The name of the node that ran it. */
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
  /** The user on whose behalf it ran. */
  readonly caller: unknown
  /** The attempt number of this call, send, reminder or task, from 1. */
  readonly attempt: number
  /**
   * The outcome. `interrupted`: stopped before it could commit. `unconfirmed`: the write may or may not be applied.
   * `repeated`: an earlier attempt's reply was returned without running the method.
   */
  readonly status: 'running' | 'done' | 'failed' | 'interrupted' | 'unconfirmed' | 'repeated'
  /** What a call or query returned. */
  readonly result: unknown
  /** What it threw, or why it was interrupted. */
  readonly error: TimelineError | undefined
  /** The first 20 changes to the state, collections and streams. */
  readonly changes: readonly TimelineChange[]
  /** Descriptions of the run's sends, reminders, tasks and deletion, with a note if effects or changes were omitted. */
  readonly effects: readonly string[]
  /** The duration, including the write. Undefined while running, or if the node stopped first. */
  readonly durationMs: number | undefined
}

/** An entry of the dashboard's timeline, which also has the messages of behaviors and the writes of replicated data. */
export interface ActorEntry extends Omit<TimelineEntry, 'kind'> {
  /**
   * What ran. A `message` has its text as the only argument. A `write` has the key as `id`, and the consistency level
   * as `name`.
   */
  readonly kind: TimelineEntry['kind'] | 'message' | 'write'
  /** The actor that has sent the message or made the write. `node` is empty if it is not known. */
  readonly from?: { readonly name: string; readonly node: string } | undefined
  /** How many writes of replicated data it has caused, directly or not. */
  readonly writes?: number | undefined
  readonly acknowledgements?: readonly Acknowledgement[] | undefined
}

/** Another node's confirmation of a write. `node` is its address, until the launcher substitutes its name. */
export interface Acknowledgement {
  readonly node: string
  readonly afterMs: number
}

/** An error in a timeline. */
export interface TimelineError {
  /** The code of the error, or else its class. */
  readonly name: string
  /** Its message. */
  readonly message: string
  /** The stack trace, only for unexpected errors. */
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
  /** For a message or write, the kind of message that began its causal chain. */
  readonly flow?: string
  /** The entry's id, unique across nodes and restarts. */
  readonly run: string
  /** An id shared by all attempts of the same work on one entity. */
  readonly work: string
  /** Identifies the entry that caused this one: it equals that entry's `run` or one of its `starts`. */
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
  /** The `link` values of further entries that this run caused. */
  readonly starts?: readonly string[]
}

export interface TimelineSink {
  add(event: TimelineEvent): void
  /** Reports an unexpected error that no caller would see, such as one in a reminder. */
  unexpected?(error: unknown, run: Begun): void
}
