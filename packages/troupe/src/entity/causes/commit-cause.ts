import type { Self } from '../../api/entity.ts'
import type { Execution } from '../../crash-guard/guard.ts'
import { type Call, KEY_RETENTION_MS } from '../../record/protocol.ts'
import type { Commit } from '../tasks/task-attempt.ts'
import type { Recording } from '../timeline/recorder.ts'
import { type Cause, keyedCallId, lastRunEndsAt } from './cause.ts'

/**
 * The `Cause` of a task's transaction. A `task.commit` is never retried. The task's `failed` handler is retried with
 * the same call id.
 */
export class CommitCause implements Cause {
  readonly isStoredWork = true
  readonly isSetup = false
  readonly name: string
  readonly callId: string
  readonly attemptId: string
  readonly holder: Cause['holder']
  readonly retriedUntil: number
  /** What an observer sees: a commit appears as a call of a method with the task's name. */
  readonly message: Pick<Call, 'type' | 'method' | 'trace'>
  /** What the commit's function returned or threw. The task receives it without encoding. */
  result: unknown
  thrown: { readonly error: unknown } | undefined
  readonly #commit: Commit

  constructor(commit: Commit) {
    const { attempt, number, arrivedAt, trace } = (this.#commit = commit)
    const { entity, task, isFinal } = attempt
    const work = task.callId
    this.name = task.name
    this.callId = isFinal
      ? keyedCallId(entity, `failed:${work}`)
      : `${work}.${task.attempt}.${number}`
    this.attemptId = attempt.execution.attemptId
    this.holder = isFinal ? { holder: entity.storeId, work } : undefined
    this.retriedUntil = lastRunEndsAt(
      entity,
      entity.now(),
      isFinal ? arrivedAt + KEY_RETENTION_MS : 0,
    )
    this.message = { type: 'Call', method: task.name, trace }
  }

  record(): Recording | undefined {
    const { entity, recording } = this.#commit.attempt
    return recording && entity.owner.environment.recorder?.commit(entity.owner, recording.begun)
  }

  invoke(self: Self<unknown>, execution: Execution): unknown {
    const { attempt, change } = this.#commit
    const keep = (value: unknown): void => void (this.result = value)
    const rethrow = (error: unknown): never => {
      this.thrown = { error }
      throw error
    }
    return attempt.entity.owner.environment.guard.run(execution, () => {
      try {
        const value = change(self)
        const isAsync = typeof (value as Promise<unknown> | undefined)?.then === 'function'
        return isAsync ? Promise.resolve(value).then(keep, rethrow) : keep(value)
      } catch (error) {
        return rethrow(error)
      }
    })
  }
}
