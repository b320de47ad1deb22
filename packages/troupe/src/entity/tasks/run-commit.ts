import { TroupeError } from '../../errors.ts'
import { toError } from '../../record/to-error.ts'
import type { Reply } from '../../record/protocol.ts'
import { MethodRun } from '../run-method.ts'
import type { Commit } from './task-attempt.ts'
import { CommitCause } from '../causes/commit-cause.ts'

/** A commit's outcome. `Ended` means that the task attempt was interrupted, which is not a failure. */
export type Applied =
  | { readonly type: 'Applied'; readonly result: unknown }
  | { readonly type: 'Threw'; readonly error: unknown }
  | { readonly type: 'Ended'; readonly reason: string }

/**
 * Runs the `change` function of a commit, and resolves with a callback. Calling the callback applies the function's
 * changes, unless the function failed or the task attempt has ended.
 */
export async function runCommit(commit: Commit): Promise<() => Applied> {
  const { attempt } = commit
  const { entity, execution } = attempt
  const cause = new CommitCause(commit)
  const run = new MethodRun(entity, cause, execution.isRetry)
  const settle = await run.start(undefined)
  return () => {
    if (attempt.hasEnded) {
      run.recording?.interrupted(attempt.refusal.message)
      return { type: 'Ended', reason: 'it has ended' }
    }
    const { reply } = settle()
    if (reply.type === 'Result') return { type: 'Applied', result: cause.result }
    if (reply.type === 'Retry' && reply.isBusy) return { type: 'Ended', reason: reply.reason }
    return { type: 'Threw', error: cause.thrown ? cause.thrown.error : errorOf(reply) }
  }
}

function errorOf(reply: Exclude<Reply, { type: 'Result' }>): Error {
  if (reply.type === 'Failure') return toError(reply)
  return new TroupeError('METHOD_TIMED_OUT', `${reply.reason}; its changes were discarded`)
}
