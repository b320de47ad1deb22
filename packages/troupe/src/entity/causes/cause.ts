import type { Self } from '../../api/entity.ts'
import type { Execution } from '../../crash-guard/guard.ts'
import { type CallKey, digest, SKEW_MS, type Trace } from '../../record/protocol.ts'
import type { Reminder } from '../../record/record.ts'
import type { Arrival } from '../inbox.ts'
import type { StoredEntity } from '../stored-entity.ts'
import type { Recording } from '../timeline/recorder.ts'

/** Why an entity runs the application's code as a transaction: a call or send, a reminder, or a task's commit. */
export interface Cause {
  /** The method, reminder or task. */
  readonly name: string
  /** `self.callId`. The ids of nested calls are derived from it. */
  readonly callId: string
  /** Identifies the run for the crash guard. */
  readonly attemptId: string
  /** The stored work that can repeat the run without a time limit. Its nested calls are remembered until it ends. */
  readonly holder: Pick<CallKey, 'holder' | 'work'> | undefined
  /** Until when a repeat of the run can make a nested call, unless it has a holder. */
  readonly retriedUntil: number
  /** No caller waits for the result, and the run continues the stored `trace` instead of that of a message. */
  readonly isStoredWork: boolean
  /** The app's `setup` may be waiting for the run. */
  readonly isSetup: boolean
  /** What an observer sees as the message of the run. */
  readonly message: { readonly trace?: Trace | undefined }
  /** The encoded `self.caller`, for the call of a user. */
  readonly user?: string | undefined
  /** A user has chosen the id from which `callId` derives. */
  readonly isForUser?: boolean
  /** The hash of method and arguments, for a call with an idempotency key. */
  readonly fingerprint?: string | undefined
  /** Set if the call runs again after a kept failure. It is part of the ids of nested calls. */
  readonly failureEndedAt?: number | undefined
  /** Of a call: how long its client waits. */
  readonly arrival?: Pick<Arrival, 'expiresAt' | 'hasHungUp'> | undefined
  /** The reminder that a commit removes or repeats. */
  readonly reminder?: Reminder
  /** Begins the run's entry in the call timeline, if the node records one. */
  record(): Recording | undefined
  /** Runs the application's code under the crash guard. */
  invoke(self: Self<unknown>, execution: Execution, recording: Recording | undefined): unknown
}

/** The call id of a run with a key. It includes the entity, because keys are unique only for one entity. */
export function keyedCallId({ storeId }: StoredEntity, key: string): string {
  return digest(`${storeId}\0${key}`)
}

/** When the last run of a call can end. It starts by the `deadline`, or while its key is remembered. */
export function lastRunEndsAt(entity: StoredEntity, deadline: number, keyUntil = 0): number {
  const startsBy = Math.max(keyUntil, deadline + SKEW_MS)
  return startsBy + Math.ceil(1.1 * entity.owner.definition.methodTimeoutMs)
}
