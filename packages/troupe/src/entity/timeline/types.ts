/** One attempt of a call, send, reminder or task, or an event of a node. A value over 2 kB is cut to a string. */
export interface TimelineEntry {
  /** Counts from 1. */
  readonly seq: number
  /** The `seq` of the entry that made this call or send, or scheduled this reminder or task. */
  readonly causedBy: number | undefined
  /** The `seq` of each entry that it has caused so far. */
  readonly caused: readonly number[]
  /** When it began, in milliseconds since 1970. */
  readonly at: number
  /** The name of the node that ran it. */
  readonly node: string
  /** `commit` is a transaction of a task. `load` appears only when stored work cannot read its entity. */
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
  /** Counts the entries of one call, send, reminder or task from 1. */
  readonly attempt: number
  /**
   * `interrupted`: it was stopped before it could commit. `unconfirmed`: the store has not confirmed the write, which
   * may or may not be applied. `repeated`: the method did not run, because an earlier attempt had the reply.
   */
  readonly status: 'running' | 'done' | 'failed' | 'interrupted' | 'unconfirmed' | 'repeated'
  /** What a call or query returned. */
  readonly result: unknown
  /** What it threw, or why it was interrupted. */
  readonly error: TimelineError | undefined
  /** The first 20 changes to the state, collections and streams. */
  readonly changes: readonly TimelineChange[]
  /** Its sends, reminders and tasks in words, and how much was left out. */
  readonly effects: readonly string[]
  /** Includes the write. Undefined until it has ended, and if its node stopped first. */
  readonly durationMs: number | undefined
}

/** An entry of the dashboard's timeline, which also has the messages of behaviors and the writes of replicated data. */
export interface ActorEntry extends Omit<TimelineEntry, 'kind'> {
  /** The only argument of a `message` is its text. A `write` has the key as `id`, and the consistency as `name`. */
  readonly kind: TimelineEntry['kind'] | 'message' | 'write'
  /** The actor that has sent the message or made the write. `node` is empty if it is not known. */
  readonly from?: { readonly name: string; readonly node: string } | undefined
  /** How many writes of replicated data it has caused, directly or not. */
  readonly writes?: number | undefined
  readonly acknowledgements?: readonly Acknowledgement[] | undefined
}

/** Another node has confirmed a write. A node reports its address, and the launcher replaces that with its name. */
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
  /** Only for unexpected errors. */
  readonly stack?: string | undefined
}

/** One changed value. */
export interface TimelineChange {
  /** Such as `state.items[2].cents`, `stock["tea"]` for a collection, or `sales[12]` for a stream. */
  readonly path: string
  /** Missing for an added value, and for every row. */
  readonly before?: unknown
  /** Missing for a removed value. */
  readonly after?: unknown
}

/** A change with encoded values. */
export interface EncodedChange extends TimelineChange {
  readonly before?: string | undefined
  readonly after?: string | undefined
}

/** What a node reports: plain data with encoded values. */
export type TimelineEvent = Begun | Progress

export interface Begun extends Pick<
  ActorEntry,
  'at' | 'node' | 'kind' | 'type' | 'id' | 'name' | 'from'
> {
  /** Set for a message or write: the kind of message that began its flow. */
  readonly flow?: string
  /** Unique across nodes and restarts. */
  readonly run: string
  /** The same for all attempts on one entity. */
  readonly work: string
  /** Its cause has this among its `starts`, or as its `run`. */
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
  /** Further links of what it has caused. */
  readonly starts?: readonly string[]
}

/** Receives the events of a node. */
export interface TimelineSink {
  add(event: TimelineEvent): void
  /** Stored work has failed because of a fault in the app. No caller gets this error. */
  unexpected?(error: unknown, run: Begun): void
}
