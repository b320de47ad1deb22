import { expect, it } from 'vitest'
import { UserError } from '../../errors.ts'
import { type Failure, toFailure } from '../failure.ts'
import { toError } from '../to-error.ts'
import { HOUR, MINUTE, START } from '../machines.test-support.ts'
import {
  begun,
  blamed,
  crashed,
  failed,
  interrupted,
  isExhausted,
  keepsCrashing,
  type StoredTask,
} from './stored-task.ts'

const TASK: StoredTask = { name: 'a', key: '', callId: 'id', at: START, dueAt: START }

it.each([
  ['immediately', 0, [0, 0, 10, 50, 250, 1_250, 6_250, 21_600]],
  ['after 30 s', 30_000, [0, 0, 10, 10, 15, 50, 95, 150]],
  ['after ten minutes', 10 * MINUTE, [0, 0, 0, 0, 0, 0, 0, 0]],
  ['after an hour', HOUR, [0, 0, 0, 0, 0, 0, 0, 0]],
])(
  'the restart delay of a repeatedly crashing task depends on how soon each attempt crashes (attempts crash %s)',
  (_, livedMs, seconds) => {
    let [task, now] = [TASK, START]
    const pauses = seconds.map(() => {
      const running = begun(task, 1, 'node', now)
      now += livedMs
      task = crashed(running, now, { now, jitter: 0 })
      const pauseMs = Math.max(task.dueAt - now, 0)
      now += pauseMs
      return pauseMs / 1e3
    })
    expect(pauses).toEqual(seconds)
    expect([task.attempt, isExhausted(task, 1)]).toEqual([8, false])
  },
)

function afterCrashes(...lives: number[]): StoredTask {
  return lives.reduce(
    (task, ms) => crashed(begun(task, 1, 'node', START - ms), START, { now: START, jitter: 0 }),
    TASK,
  )
}
const times = (count: number, ms: number) => Array<number>(count).fill(ms)

it.each([
  ['two immediate crashes', times(2, 0), false, 0],
  ['three crashes, each after 20 minutes', times(3, 20 * MINUTE), true, 0],
  ['22 crashes, each after 20 minutes', times(22, 20 * MINUTE), true, 800],
  ['500 crashes, each after a minute', times(500, MINUTE), true, 21_540],
  ['an immediate crash after seven slower ones', [...times(7, MINUTE), 0], true, 180],
  ['many crashes, then an hour without one', [...times(20, MINUTE), HOUR, MINUTE], false, 10],
])(
  "a task's crash history determines its retry delay and the result of keepsCrashing: %s",
  (_, lives, isFailing, seconds) => {
    const task = afterCrashes(...lives)
    expect([keepsCrashing(task), (task.dueAt - START) / 1e3]).toEqual([isFailing, seconds])
  },
)

it.each([
  ['commits only at its start', 1_000, 30, 3_890],
  ['commits as it runs', 20_000, 16, 10],
  ['commits as it runs, but crashes 40 times', 20_000, 40, 290],
])(
  "a crashing task's retry delay depends on how long the task kept committing progress (the task %s)",
  (_, afterMs, crashes, seconds) => {
    const startedAt = START - 30_000
    let task = TASK
    for (let i = 0; i < crashes; i++)
      task = crashed(
        begun(task, 1, 'node', startedAt),
        START,
        { now: START, jitter: 0 },
        startedAt + afterMs,
      )
    expect([keepsCrashing(task), (task.dueAt - START) / 1e3]).toEqual([true, seconds])
  },
)

it("a task's crash count is reset when a deploy interrupts an attempt that has run for ten minutes", () => {
  const running = begun(afterCrashes(...times(5, MINUTE)), 1, 'node', START)
  expect(keepsCrashing(interrupted(running, START + MINUTE))).toBe(true)
  expect(keepsCrashing(interrupted(running, START + 10 * MINUTE))).toBe(false)
})

it('a task loses one attempt when the crash guard blames it for a node crash', () => {
  const blame = { reason: 'ended node a', at: START }
  const moment = { now: START, jitter: 0 }
  const first = blamed(TASK, 2, blame, moment)
  expect(first).toMatchObject({ spent: 1, dueAt: START + 250_000 })
  expect(blamed(first, 2, blame, moment)).toMatchObject({ spent: 2, dueAt: START })
})

it('a failed task stores a large error in shortened form', () => {
  const moment = { now: START, jitter: 0 }
  const large = toFailure(new UserError('BIG', 'too big', 'x'.repeat(500_000)))
  const task = failed(failed(TASK, 1, large, moment), 1, toFailure(new Error('bug')), moment)
  expect(JSON.stringify(task).length).toBeLessThan(1_000)
  expect(task).toMatchObject({ failures: 2, spent: 1, lastError: 'bug' })
  expect(toError(task.error as Failure)).toMatchObject({ code: 'BIG', message: 'too big' })
})
