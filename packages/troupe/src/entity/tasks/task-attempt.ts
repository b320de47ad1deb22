import type { Logger } from '@troupe/actor'
import {
  addAbortListener,
  runInObserver,
  removeAbortListener,
  traceHeadersOf,
} from '@troupe/actor/spi'
import { setMaxListeners } from 'node:events'
import type { Execution } from '../../crash-guard/guard.ts'
import type { CallOptions, Self, Task } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import { byName } from '../../client/handles.ts'
import { decode } from '../../values.ts'
import { streamEntries } from '../../client/stream-client.ts'
import type { StreamOptions } from '../../api/data-types.ts'
import { HOLDER_CHECK_MS, type Trace } from '../../record/protocol.ts'
import type { StoredEntity } from '../stored-entity.ts'
import type { Recording } from '../timeline/recorder.ts'
import type { CheckedTask } from '../../api/task-definition.ts'
import type { StoredTask } from '../../record/work/stored-task.ts'

/** One call of `task.commit`, or of a task's `failed` handler. */
export interface Commit {
  readonly attempt: TaskAttempt
  readonly number: number
  readonly arrivedAt: number
  readonly trace: Trace | undefined
  readonly change: (self: Self<unknown>) => unknown
  readonly resolve: (result: unknown) => void
  readonly reject: (error: unknown) => void
}

export interface Supervisor {
  enqueue(commit: Commit): void
  fail(attempt: TaskAttempt, error: unknown): void
}

/** One attempt of a task. Builds the `task` object passed to its code. */
export class TaskAttempt {
  readonly entity: StoredEntity
  readonly task: StoredTask
  readonly definition: CheckedTask
  readonly execution: Execution
  /** Whether this attempt runs the task's `failed` handler instead of `run`. */
  readonly isFinal: boolean
  readonly recording: Recording | undefined
  /** The number of commits that are waiting for their turn, or running. */
  pending = 0
  /** How the task's code settled. This outcome is stored once the pending commits have finished. */
  outcome: 'Returned' | { readonly error: unknown } | undefined
  readonly #supervisor: Supervisor
  readonly #abort = new AbortController()
  #endReason: string | undefined
  #commits = 0
  #refusals = 0

  constructor(
    supervisor: Supervisor,
    entity: StoredEntity,
    task: StoredTask,
    { isFinal, isFollowed }: { readonly isFinal: boolean; readonly isFollowed: boolean },
  ) {
    this.#supervisor = supervisor
    this.entity = entity
    this.task = task
    this.definition = entity.owner.definition.task(task.name)
    this.isFinal = isFinal
    this.execution = { ...executionOf(entity, task), isRetry: isFollowed }
    const { owner } = entity
    const name = isFinal ? `${task.name}.failed` : task.name
    this.recording = owner.environment.recorder?.work(owner, 'task', { ...task, name })
  }

  get hasEnded(): boolean {
    return this.#endReason !== undefined
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  get log(): Logger {
    return this.entity.log.child({ task: this.task.name })
  }

  get refusal(): TroupeError {
    const { task, entity } = this
    const reason = this.#endReason ?? 'its run has finished; await the work in run'
    const message = `attempt ${task.attempt} of task ${task.name} of ${entity.storeId} has ended: ${reason}`
    return new TroupeError('CALL_ENDED', message)
  }

  async run(state: string): Promise<void> {
    const { definition, environment, self } = this.entity.owner
    const task = this.#task(state)
    const message = { type: `${definition.name}.${this.task.name}` }
    const { guard, tracer } = environment
    const run = (): unknown => guard.run(this.execution, () => this.definition.run(task))
    await runInObserver(self, message, this.task.trace, () =>
      tracer === undefined ? run() : tracer.runAs(self, this.recording?.begun.run, run),
    )
  }

  /**
   * Ends the attempt. `signal` aborts in a microtask, so that the app's listeners run outside the current transaction.
   */
  end(reason: string): void {
    if (this.hasEnded) return
    this.#endReason = reason
    this.recording?.interrupted(reason)
    const { guard } = this.entity.owner.environment
    void Promise.resolve().then(() =>
      guard.run(this.execution, () => this.#abort.abort(this.refusal)),
    )
  }

  commit(change: Commit['change']): Promise<unknown> {
    const { entity } = this
    if (this.#isInsisting()) return handled(this.#refuseSlowly())
    return handled(
      new Promise((resolve, reject) => {
        if (typeof change !== 'function')
          throw new TroupeError('INVALID_ARGUMENTS', 'task.commit takes a function: (self) => …')
        if (this.pending >= PENDING_MAX && !this.hasEnded) {
          // Fail the whole attempt. If only this commit were rejected, later unawaited commits could still be applied.
          const message = `task ${this.task.name} of ${entity.storeId} has more than ${PENDING_MAX} commits waiting; await task.commit`
          this.#supervisor.fail(this, new TroupeError('MAILBOX_FULL', message))
        }
        this.#checkOpen()
        this.pending++
        const trace = traceHeadersOf(entity.owner.self, this.task) ?? this.task.trace
        const [number, arrivedAt] = [++this.#commits, entity.now()]
        this.#supervisor.enqueue({
          attempt: this,
          number,
          arrivedAt,
          trace,
          change,
          resolve,
          reject,
        })
      }),
    )
  }

  #task(encoded: string): Task<unknown> {
    const { id, definition, environment } = this.entity.owner
    const { signal, task } = this
    setMaxListeners(0, signal)
    let state: { readonly value: unknown } | undefined
    return {
      id,
      key: task.key,
      taskId: task.callId,
      attempt: task.attempt ?? 1,
      signal,
      get state() {
        return (state ??= { value: decode(encoded) }).value
      },
      deps: environment.deps,
      log: this.log,
      call: (type, to, options) =>
        byName(
          (method) =>
            (...args: unknown[]) =>
              handled(this.#call(type.name ?? type, to, method, args, options)),
        ),
      stream: (name: string, options?: StreamOptions) =>
        streamEntries(
          (request) => environment.page(request),
          { type: definition.name, id, name },
          options,
        ),
      commit: (change) => this.commit(change),
    } as Task<unknown>
  }

  /**
   * Implements `task.call`. Call ids are not reused across attempts, because a later attempt may make different calls.
   */
  async #call(
    type: string,
    id: string,
    method: string,
    args: readonly unknown[],
    options: CallOptions | undefined,
  ): Promise<unknown> {
    if (this.#isInsisting()) return await this.#refuseSlowly()
    this.#checkOpen()
    const { caller } = this.entity.owner.environment
    const request = caller.prepare(type, id, method, args, options)
    request.signal?.throwIfAborted()
    // Keep the call's idempotency key until the task finishes, because the task may be retried indefinitely.
    const key = request.key && {
      ...request.key,
      holder: this.entity.storeId,
      work: this.task.callId,
      checkAt: this.entity.now() + request.timeoutMs + HOLDER_CHECK_MS,
    }
    const either = new AbortController()
    const abort = ({ target }: Event): void => either.abort((target as AbortSignal).reason)
    const signals = [this.signal, request.signal]
    for (const signal of signals) addAbortListener(signal, abort)
    try {
      const onSend = this.recording?.calls
      return await caller.send({ ...request, key, signal: either.signal, isSetup: false, onSend })
    } finally {
      for (const signal of signals) removeAbortListener(signal, abort)
    }
  }

  get #isClosed(): boolean {
    return this.hasEnded || this.outcome !== undefined
  }

  #checkOpen(): void {
    if (this.#isClosed) throw this.refusal
  }

  /**
   * Detects task code that keeps retrying a commit or call after its attempt ended. If each retry were rejected
   * immediately, the retries would block the event loop.
   */
  #isInsisting(): boolean {
    return this.#isClosed && ++this.#refusals > PROMPT_REFUSALS
  }

  /** Rejects after a delay. On a stopped node the promise never settles, which halts the task's retry loop. */
  #refuseSlowly(): Promise<never> {
    const { timers } = this.entity.owner.environment
    return new Promise((_, reject) => void timers.after(REFUSAL_MS, () => reject(this.refusal)))
  }
}

/** Identifies a task's code to the crash guard. */
export function executionOf({ storeId }: StoredEntity, task: StoredTask): Execution {
  // A task run can schedule a callback that crashes the node after the run has finished. All runs with the same key
  // share this id, so that the crash guard blames the next run.
  const attemptId = `task/${task.key}`
  // If nodes have repeatedly crashed while running this task, the crash guard tracks the task's callbacks for longer,
  // because the crash may come late in an attempt.
  const isLong = (task.crashes ?? 0) >= 2
  return { entity: storeId, name: task.name, attemptId, isRetry: false, isLong }
}

/** Marks a promise as handled, so that its rejection does not end the process if the task never awaits it. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}

const PENDING_MAX = 1_000
const PROMPT_REFUSALS = 100
const REFUSAL_MS = 1_000
