import { encode, VALUE_BYTES_MAX } from '../values.ts'
import type { ActorInspection } from '../client/actor-reports.ts'
import type { DataSamples } from './data/samples.ts'
import { toInspection } from '../record/index-entries.ts'
import type { InspectedIndex } from '../api/index-types.ts'
import { checkKeptState } from './kept-state.ts'
import type { StoredEntity } from './stored-entity.ts'
import type { StoredTask } from '../record/work/stored-task.ts'

/** A view of one entity, for tests and operators. Mailbox size and timers are reported only for sharded behaviors. */
export interface Inspection extends DataSamples, Partial<ActorInspection> {
  /** The name of the node that runs the entity. */
  readonly node: string
  /** Whether the entity has stored state. Undefined if a persistent behavior does not know yet. */
  readonly isStored: boolean
  /**
   * The state. Omitted if the state and its index entries together exceed 768 KiB. For `DurableState` and
   * `EventSourced` behaviors, it is a string.
   */
  readonly state?: unknown
  /** The encoded size of the state. 0 for a behavior. */
  readonly stateBytes: number
  /** The entity's entry in each index. Omitted without indexes or stored state. */
  readonly indexes?: readonly InspectedIndex[] | undefined
  /** The first 50 reminders, earliest first. */
  readonly reminders: readonly PendingWork[]
  /** The number of scheduled reminders. */
  readonly reminderCount: number
  /** The first 50 undelivered sends, failing ones first. */
  readonly outbox: readonly PendingWork[]
  /** The number of undelivered sends. */
  readonly outboxCount: number
  /**
   * The first 50 task runs, running ones first, then failing ones. Absent if there are no runs and the type declares no
   * tasks.
   */
  readonly tasks?: readonly PendingTask[] | undefined
  /** The number of task runs. */
  readonly taskCount?: number | undefined
  /** The async method, reminder or task commit that is running. `startedAt` is in epoch milliseconds. */
  readonly running?: { readonly name: string; readonly startedAt: number } | undefined
  /** The number of waiting calls and send batches. */
  readonly waitingCalls?: number | undefined
}

/** A scheduled reminder or an undelivered send. */
export interface PendingWork {
  /** The reminder's name, or the method that the send calls. */
  readonly name: string
  /** The key of the reminder, or `TYPE/ID` of the send's target. */
  readonly key: string
  /**
   * The next attempt's time in epoch milliseconds. For a send, it is 0 unless the send is the first of a failed or
   * postponed batch.
   */
  readonly dueAt: number
  /** The interval of a repeating reminder. */
  readonly everyMs?: number | undefined
  /** Failed attempts so far. */
  readonly failures?: number | undefined
  /** Why the last attempt failed. */
  readonly lastError?: string | undefined
}

/** A run of a task. While it is running, `dueAt` is the start of its attempt. */
export interface PendingTask extends PendingWork {
  /** The run's status. A `failed` run has no attempts left, and awaits `troupe work retry` or `troupe work drop`. */
  readonly status: 'waiting' | 'running' | 'failed'
  /** The number of the run's latest attempt; 0 before the first. */
  readonly attempt: number
}

/** Encodes an entity's `Inspection`, limited to fit into one reply. */
export function inspect(entity: StoredEntity, waitingCalls: number, samples: DataSamples): string {
  checkKeptState(entity)
  const { environment, definition } = entity.owner
  const state = entity.record.state ?? definition.initialState
  const stateBytes = Buffer.byteLength(state)
  const sends = entity.record.outbox.all()
  const tasks = entity.record.tasks?.all() ?? []
  const { running } = entity
  const entries = toInspection(entity.record.indexEntries)
  const indexes = entries && encode(entries, 'indexes')
  const shownBytes = stateBytes + Buffer.byteLength(indexes ?? '')
  return JSON.stringify({
    node: environment.name,
    isStored: entity.record.state !== undefined,
    state: shownBytes <= 0.75 * VALUE_BYTES_MAX ? JSON.parse(state) : undefined,
    stateBytes,
    ...samples,
    indexes: indexes === undefined ? undefined : (JSON.parse(indexes) as InspectedIndex[]),
    reminders: entity.record.reminders
      .all()
      .sort((a, b) => a.dueAt - b.dueAt)
      .slice(0, SHOWN)
      .map(({ name, key, dueAt, everyMs, failures, lastError }) => ({
        name,
        key,
        dueAt,
        everyMs,
        failures,
        lastError,
      })),
    reminderCount: entity.record.reminders.count,
    outbox: sends
      .sort((a, b) => (b.failures ?? 0) - (a.failures ?? 0))
      .slice(0, SHOWN)
      .map(({ method, type, id, dueAt, failures, lastError }) => ({
        name: method,
        key: `${type}/${id}`,
        dueAt,
        failures,
        lastError,
      })),
    outboxCount: sends.length,
    ...((tasks.length > 0 || definition.tasks.size > 0) && {
      tasks: shownOf(tasks),
      taskCount: tasks.length,
    }),
    running: running && { name: running.name, startedAt: running.startedAt },
    waitingCalls,
  } satisfies Inspection)
}

function shownOf(tasks: StoredTask[]): PendingTask[] {
  const rank = ({ startedAt, failures }: StoredTask): number =>
    startedAt === undefined ? (failures ? 1 : 2) : 0
  return tasks
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, SHOWN)
    .map(({ name, key, dueAt, startedAt, isFailed, attempt = 0, failures, lastError }) => ({
      name,
      key,
      status: startedAt === undefined ? (isFailed ? 'failed' : 'waiting') : 'running',
      attempt,
      dueAt: startedAt ?? dueAt,
      failures,
      lastError,
    }))
}

const SHOWN = 50
