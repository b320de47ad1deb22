/** The requests and replies of `troupe work`, `purge` and other repair commands. Plain JSON. */

export type RepairRequest =
  | { readonly action: 'List'; readonly query: WorkQuery }
  | ({ readonly type: string; readonly id: string } & (
      | { readonly action: 'Retry' | 'Drop'; readonly workId: string }
      | { readonly action: 'Purge'; readonly generation: number }
      | { readonly action: 'Record' | 'Rewrite' }
      | { readonly action: 'Rows'; readonly after: string | undefined }
      | { readonly action: 'Events'; readonly after: number }
    ))

export interface WorkQuery {
  readonly type?: string | undefined
  readonly isFailing: boolean
  readonly after?: WorkCursor | undefined
}

export interface WorkCursor {
  readonly id: string
  readonly dueAt: number
}

export interface WorkPage {
  readonly work: readonly WorkItem[]
  /** The entities whose reminders, sends and tasks could not all be read. */
  readonly unreadable: readonly Unreadable[]
  /** The next page's cursor, or null at the end. An empty page does not mean the end. */
  readonly next: WorkCursor | null
}

/** A stored reminder, send or run of a task. */
export interface WorkItem {
  readonly type: string
  readonly id: string
  /** Uniquely identifies one reminder occurrence, send or task run. */
  readonly workId: string
  readonly kind: 'reminder' | 'send' | 'task'
  /** The name of the reminder or task, or the method that the send calls. */
  readonly name: string
  /** The key of the reminder or task, or `TYPE/ID` of the send's target. */
  readonly key: string
  /** A send's arguments as JSON, cut at 500 characters. */
  readonly args?: string
  /** The number of failed attempts. */
  readonly attempts: number
  /** When the next attempt is due, or when the running attempt started, in epoch milliseconds. */
  readonly dueAt: number
  /**
   * When the work began waiting. For a reminder, this is its first due time. For a task, see `StoredTask`. For a send,
   * it is the first failure, or else the entity's due time, capped at the current time.
   */
  readonly since: number
  readonly lastError: string | null
  /** A task's status. `failed` means that it has no attempts left and needs an operator. */
  readonly status?: 'running' | 'failed' | undefined
}

export interface Unreadable {
  readonly type: string
  readonly id: string
  readonly reason: string
}

/** Stored bytes, as JSON if valid, else text, else Base64. */
export type RawBytes =
  | { readonly json: string }
  | { readonly text: string }
  | { readonly base64: string }

export interface RawRecord {
  readonly type: string
  readonly revision: number
  /** Distinguishes this entity from erased ones with the same id. */
  readonly generation: number
  readonly version: number | null
  readonly tags: readonly string[]
  readonly record: RawBytes | null
}

/** A page of rows (by key) or events (by revision). An empty page is the last. */
export type RawPage = readonly (readonly [key: string | number, value: RawBytes])[]

export interface Repaired {
  /**
   * Whether this request was applied. False if the reminder, send, task or entity no longer exists, for example because
   * of an earlier request. A purge also returns false if the entity's generation has changed.
   */
  readonly isApplied: boolean
}
