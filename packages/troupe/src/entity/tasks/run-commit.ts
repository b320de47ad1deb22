/** Runs the function of a commit as a transaction of its entity. */
import { TroupeError } from '../../errors.ts'
import type { Self } from '../../api/entity.ts'
import { toError } from '../../record/failure.ts'
import { type Call, KEY_RETENTION_MS, type Reply } from '../../record/protocol.ts'
import { MethodRun } from '../run-method.ts'
import type { Commit } from './task-attempt.ts'

/** `Ended`: the attempt cannot go on, through no fault of its own. */
export type Applied =
  | { readonly type: 'Applied'; readonly result: unknown }
  | { readonly type: 'Threw'; readonly error: unknown }
  | { readonly type: 'Ended'; readonly reason: string }

/** Resolves with the function that applies the changes to the entity in memory, unless the attempt has ended. */
export async function runCommit(commit: Commit): Promise<() => Applied> {
  const { attempt } = commit
  const { entity, execution } = attempt
  let result: unknown
  let thrown: { readonly error: unknown } | undefined
  const keep = (value: unknown): void => void (result = value)
  const rethrow = (error: unknown): never => {
    thrown = { error }
    throw error
  }
  const invoke = (self: Self<unknown>): unknown => {
    try {
      const value = commit.change(self)
      const isAsync = typeof (value as Promise<unknown> | undefined)?.then === 'function'
      return isAsync ? Promise.resolve(value).then(keep, rethrow) : keep(value)
    } catch (error) {
      return rethrow(error)
    }
  }
  const { owner } = entity
  const recording =
    attempt.recording && owner.environment.recorder?.commit(owner, attempt.recording.begun)
  const code = { attemptId: execution.attemptId, invoke, recording }
  const settle = await new MethodRun(entity, causeOf(commit), execution.isRetry, code).start(
    undefined,
  )
  return () => {
    if (attempt.hasEnded) {
      recording?.interrupted(attempt.refusal.message)
      return { type: 'Ended', reason: 'it has ended' }
    }
    const { reply } = settle()
    if (reply.type === 'Result') return { type: 'Applied', result }
    if (reply.type === 'Retry' && reply.isBusy) return { type: 'Ended', reason: reply.reason }
    return { type: 'Threw', error: thrown ? thrown.error : errorOf(reply) }
  }
}

function errorOf(reply: Exclude<Reply, { type: 'Result' }>): Error {
  if (reply.type === 'Failure') return toError(reply)
  return new TroupeError('METHOD_TIMED_OUT', `${reply.reason}; its changes were discarded`)
}

/** A commit is never repeated, so it is like a call that is made once. `failed` is repeated, and keeps its call id. */
function causeOf({ attempt, number, arrivedAt, trace }: Commit): Call {
  const { entity, task, isFinal } = attempt
  const work = task.callId
  const until = arrivedAt + KEY_RETENTION_MS
  return {
    type: 'Call',
    method: task.name,
    args: '',
    caller: `${work}.${task.attempt}`,
    sequence: number,
    floor: number,
    isRetry: false,
    deadline: entity.now(),
    key: isFinal ? { id: `failed:${work}`, until, holder: entity.storeId, work } : undefined,
    chain: undefined,
    replyTo: entity.owner.environment.system.ignoreRef,
    trace,
  }
}
