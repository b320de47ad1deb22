// The run of the `crashed-task` fixture.
import {
  begun,
  crashed,
  type StoredTask,
} from '../../packages/troupe/src/record/work/stored-task.ts'

const FIRST: StoredTask = { name: 'export', key: '', callId: 'task 1', at: 1.75e12, dueAt: 1.75e12 }

/** Starts an attempt whose node ends after half an hour, just after a commit. */
export function crashAgain(task: StoredTask = FIRST): StoredTask {
  const now = task.dueAt + 1_800_000
  return crashed(begun(task, 5, 'uid-1', task.dueAt), now, { now, jitter: 0 }, now)
}
