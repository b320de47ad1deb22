/** The tasks of `app-data.ts`: what each attempt does, and the rules for its commits. */
import assert from 'node:assert/strict'
import type { Task } from 'troupe'
import { type Execution, type History } from './app-data-history.ts'
import { type BoxState, type Contents, type TaskModel, withTask } from './app-data-model.ts'
import { type BoxParts, type BoxSelf, type Outside, type Step, transact } from './app-data-steps.ts'

/** `limited` has a timeout, a limit of attempts and `failed`. */
export type TaskName = 'patient' | 'limited'
export const ATTEMPTS = 3
export const TIMEOUT_MS = 5_000

export interface TaskPlan {
  /** The steps of a commit that changes nothing, with which each attempt begins. */
  readonly reads: readonly Step[]
  /** The steps of each commit. An attempt goes on after the last one that was applied. */
  readonly commits: readonly (readonly Step[])[]
  readonly pauseMs: number
  /** It asks for all commits at once. */
  readonly isPipelined: boolean
  /** So many attempts fail after their first commit. */
  readonly failures: number
  /** Those attempts outlast their timeout, if there is one, instead of throwing. */
  readonly hangs: boolean
  /** It goes on committing after its signal has aborted, and after it has ended. */
  readonly ignoresSignal: boolean
  /** It does not await its commits. */
  readonly returnsEarly?: boolean
}

type BoxTask = Task<BoxState, never, { outside: Outside }, BoxParts>

/** One attempt. */
interface Run {
  readonly id: number
  readonly task: BoxTask
  readonly slot: string
  /** As it was in the attempt's snapshot. */
  readonly start: TaskModel
  readonly executions: Execution[]
  /** Those that it has asked for. */
  commits: number
  hasEnded: boolean
  hasTimedOut: boolean
}

interface Started {
  readonly plan: TaskPlan
  /** Has to be durable before the task runs. */
  readonly by: Execution
  readonly runs: Run[]
  /** The attempts that were told to fail, and all that threw before their signal aborted. */
  planned: number
  failures: number
  hasSucceeded: boolean
}

export class Tasks {
  readonly #history: History
  /** Whether nodes only ever leave gracefully, and the store and the network work. */
  readonly #isCalm: boolean
  /** By token. */
  readonly #started = new Map<string, Started>()
  /** By task id. */
  readonly #tokens = new Map<string, string>()
  readonly #fail: (error: unknown) => void
  #runs = 0

  /** `fail` ends the simulation. A task that threw would only be retried. */
  constructor(history: History, isCalm: boolean, fail: (error: unknown) => void) {
    this.#fail = fail
    this.#history = history
    this.#isCalm = isCalm
  }

  plan(token: string, plan: TaskPlan, by: Execution): void {
    this.#started.set(token, { plan, by, runs: [], planned: 0, failures: 0, hasSucceeded: false })
  }

  isRunning(token: string | undefined): boolean {
    const run = this.#started.get(token ?? '')?.runs.at(-1)
    return run !== undefined && !run.hasEnded && !run.task.signal.aborted
  }

  /** The `run` of both tasks. */
  async run(name: TaskName, task: BoxTask): Promise<void> {
    const run = this.#check(() => this.#begin(name, task))
    const started = this.#started.get(run.start.token)!
    const { plan } = started
    const { outside } = task.deps
    const fails = started.planned < plan.failures
    try {
      if (plan.reads.length > 0) await this.#read(run, plan.reads)
      const left = plan.commits.slice(run.start.commits)
      for (const batch of plan.isPipelined ? [left] : left.map((steps) => [steps])) {
        await outside.sleep(plan.pauseMs)
        if (task.signal.aborted && !plan.ignoresSignal) return
        const committed = Promise.all(batch.map((steps) => this.#commit(run, steps)))
        if (plan.returnsEarly) committed.catch(this.#fail)
        else await committed
        if (fails) break
      }
      if (fails) {
        if (!task.signal.aborted) started.planned++
        if (!plan.hangs || name !== 'limited') throw new Error(`planned for ${run.start.token}`)
        await outside.sleep(TIMEOUT_MS + 200)
        this.#check(() => assert.ok(task.signal.aborted, 'an attempt outlasted its timeout'))
        this.#history.count('task timed out')
        await this.#commit(run, LATE)
      } else if (!task.signal.aborted) started.hasSucceeded = true
    } catch (error) {
      if (!task.signal.aborted) started.failures++
      throw error
    } finally {
      run.hasEnded = true
      if (plan.ignoresSignal) void this.#linger(run, plan.pauseMs)
    }
  }

  /** The `failed` of `limited`. */
  failed(self: BoxSelf, error: Error, key: string): number | Promise<number> {
    const slot = `limited/${key}`
    const task = this.#history.at(self.state.head)?.contents.tasks[slot]
    const started = this.#started.get(task?.token ?? '')
    const before = (execution: Execution): void => {
      const { faults, situations, contents } = execution
      const blamed = /planned for (\S+)/.exec(error.message)?.[1] ?? task?.token
      const timeouts = started?.runs.filter((run) => run.hasTimedOut).length ?? 0
      if (started === undefined) faults.push('its task had been cancelled or had failed')
      else if (blamed !== task?.token) faults.push(`it got the error of ${blamed}`)
      else if (this.#isCalm && started.failures + timeouts < ATTEMPTS)
        faults.push(`a deploy used up an attempt: ${started.failures + timeouts} had failed`)
      situations.push('task ran out of attempts')
      execution.contents = withTask(contents, slot, undefined)
    }
    return transact(self, `the failure of ${task?.token}`, LATE, { before })
  }

  /** The tasks that have neither succeeded nor ended in another way. */
  unfinished({ tasks }: Contents): string[] {
    return Object.entries(tasks).flatMap(([slot, task]) => {
      if (task === undefined) return []
      const { hasSucceeded, plan } = this.#started.get(task.token)!
      return hasSucceeded && task.commits === plan.commits.length ? [] : [`${slot} ${task.token}`]
    })
  }

  #begin(name: TaskName, task: BoxTask): Run {
    const { id, key, state, taskId, attempt, signal } = task
    const slot = `${name}/${key}`
    const label = `task ${slot} of box ${id}`
    const snapshot = this.#history.at(state.head)
    const start = snapshot?.contents.tasks[slot]
    assert.ok(snapshot && start, `${label} ran, but its state says that it should not`)
    assert.deepEqual(state, snapshot.contents.state, `${label} got a wrong state`)
    const started = this.#started.get(start.token)!
    const { runs } = started
    this.#history.reported(started.by)
    assert.equal(runs[0]?.task.taskId ?? taskId, taskId, `${label} changed its taskId`)
    assert.equal(this.#tokens.get(taskId) ?? start.token, start.token, `${label} reused a taskId`)
    this.#tokens.set(taskId, start.token)
    for (const other of runs) {
      assert.notEqual(other.task.attempt, attempt, `${label} ran attempt ${attempt} twice`)
      if (other.task.attempt < attempt) this.#forbid(other, `attempt ${attempt} had begun`)
    }
    if (name === 'limited' && this.#isCalm)
      assert.ok(started.failures < ATTEMPTS + DEPLOYS_MAX, `${label} has too many attempts`)
    const previous = runs.at(-1)
    if (previous !== undefined && previous.task.deps !== task.deps)
      this.#history.count(this.#isCalm ? 'task moved by a deploy' : 'task failed over')
    else if (previous !== undefined) this.#history.count('task retried')
    const startedAt = Date.now()
    const run: Run = {
      id: ++this.#runs,
      task,
      slot,
      start,
      executions: [],
      commits: 0,
      hasEnded: false,
      hasTimedOut: false,
    }
    signal.addEventListener('abort', () => {
      run.hasTimedOut = name === 'limited' && Date.now() - startedAt >= TIMEOUT_MS - 50
    })
    runs.push(run)
    return run
  }

  async #read({ task }: Run, steps: readonly Step[]): Promise<void> {
    const id = await task.commit((self) => transact(self, 'a read by a task', steps))
    this.#check(() => this.#history.reported(this.#history.at(id)!))
  }

  async #commit(run: Run, steps: readonly Step[]): Promise<void> {
    const history = this.#history
    const number = ++run.commits
    const cause = `commit ${number} of attempt ${run.id} of ${run.start.token}`
    const isLate = run.hasEnded || run.task.signal.aborted
    const hooks = {
      before: (execution: Execution) => {
        // A rollback would not undo the calls that the function makes.
        if (isLate) this.#fail(new Error(`${cause} came after the end of its attempt, and ran`))
        this.#admit(run, number, execution)
      },
      after({ faults }: Execution) {
        if (run.task.signal.aborted) faults.push('its attempt had ended')
      },
    }
    try {
      const id = await run.task.commit((self) => transact(self, cause, steps, hooks))
      this.#check(() => history.reported(history.at(id)!))
    } catch (error) {
      const { code } = error as { code?: string }
      const isUnknown = code === 'OUTCOME_UNKNOWN' && !this.#isCalm
      if (code !== 'CALL_ENDED' && !isUnknown) this.#fail(error)
      if (!run.task.signal.aborted && !run.hasEnded)
        this.#fail(new Error(`${cause} got ${code}, but its signal has not aborted`))
      if (isUnknown) history.count('commit with an unknown outcome')
      else {
        history.count(isLate ? 'late commit refused' : 'commit overtaken by the end of its attempt')
        this.#check(() => assert.ok(!history.appliedFor(cause), `${cause} was refused and applied`))
        this.#forbid(run, 'it was refused with CALL_ENDED', cause)
      }
      throw error
    }
  }

  /** The rules for a commit, by what precedes it in the entity's history. */
  #admit(run: Run, number: number, execution: Execution): void {
    const { id, slot, start } = run
    const { contents, faults, situations } = execution
    run.executions.push(execution)
    if (this.#started.get(start.token)!.runs.some(({ task }) => task.attempt > run.task.attempt))
      faults.push('a later attempt had begun')
    const task = contents.tasks[slot]
    if (task?.token !== start.token) return void faults.push('its task was cancelled or replaced')
    // The state is the checkpoint, so only this attempt may have committed since its snapshot.
    if (task.commits !== start.commits + number - 1 || (number > 1 && task.lastRun !== id))
      faults.push(`it follows commit ${task.commits} of the task, by attempt ${task.lastRun}`)
    situations.push('task committed')
    const next = { token: task.token, commits: task.commits + 1, lastRun: id }
    execution.contents = withTask(contents, slot, next)
  }

  /** The commits of this attempt that have not been applied, or only the one named, must never be. */
  #forbid({ executions }: Run, reason: string, cause?: string): void {
    for (const each of executions)
      if (!this.#history.isApplied(each) && (cause ?? each.cause) === each.cause)
        each.faults.push(reason)
  }

  /** Work that the attempt has left behind. */
  async #linger(run: Run, pauseMs: number): Promise<void> {
    for (let i = 0; i < 3; i++) {
      await run.task.deps.outside.sleep(pauseMs * 2 ** i + 1)
      await this.#commit(run, LATE).catch(() => {})
    }
  }

  #check<T>(check: () => T): T {
    try {
      return check()
    } catch (error) {
      this.#fail(error)
      throw error
    }
  }
}

const LATE: readonly Step[] = [{ type: 'Append', name: 'log', count: 1, length: 0 }]
/** A failure during a graceful stop may go uncounted. */
const DEPLOYS_MAX = 2
