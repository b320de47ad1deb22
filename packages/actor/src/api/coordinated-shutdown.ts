import type { ActorRef } from '../refs/actor-ref.ts'
import { ActorError, reasonOf } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { type Platform, timerTask, type TimerTask } from '../platform/platform.ts'
import { SystemMessage, asWatchable } from '../refs/internal-ref.ts'
import { TerminationListener } from '../refs/temp-ref.ts'

/** The shutdown phases, in order. */
export const SHUTDOWN_PHASES = [
  'before-service-unbind',
  'service-unbind',
  'service-requests-done',
  'service-stop',
  'before-cluster-shutdown',
  'cluster-sharding-shutdown-region',
  'cluster-leave',
  'cluster-exiting',
  'cluster-exiting-done',
  'cluster-shutdown',
  'before-actor-system-terminate',
  'actor-system-terminate',
] as const
/** One of `SHUTDOWN_PHASES`. */
export type ShutdownPhase = (typeof SHUTDOWN_PHASES)[number]

/** The reason for a shutdown. Packages and applications can add their own. */
export type ShutdownReason =
  | 'terminate was called'
  | 'guardian stopped'
  | 'guardian failed'
  | (string & {})

/** The argument of a shutdown task. */
export interface ShutdownTurn {
  /** The reason for the shutdown. */
  readonly reason: ShutdownReason
  /** The whole phase's timeout, in milliseconds, within which the task should finish. */
  readonly timeoutMs: number
}

/** A task of a shutdown phase. The phase awaits its promise. */
export type ShutdownTask = (turn: ShutdownTurn) => Promise<void> | void

/** The outcome of a shutdown phase. */
export interface PhaseReport {
  /** The phase's name. */
  readonly phase: ShutdownPhase
  /** The phase's duration, in milliseconds. */
  readonly tookMs: number
  /** The tasks that threw or were rejected. */
  readonly failed: readonly string[]
  /** The tasks still running when the phase timed out. They were not canceled. */
  readonly unfinished: readonly string[]
}

/**
 * Adds a task that runs after the phase's tasks with a lower `step`. Each step gets the full timeout of the phase, or
 * of the phase `timedAs` if its last task names one.
 */
export let addShutdownStep: (
  shutdown: CoordinatedShutdown,
  phase: ShutdownPhase,
  step: number,
  name: string,
  work: ShutdownTask,
  timedAs?: ShutdownPhase,
) => () => boolean

/** Keeps the phases that stop actors from ending until the returned function is called. The caller needs its own time limit. */
export let delayShutdown: (shutdown: CoordinatedShutdown) => () => void

/**
 * Shuts a system down in phases. A phase's tasks run concurrently, and the next phase begins when all have settled or
 * the phase times out. It runs once: later calls join the first run, and keep its reason.
 */
export class CoordinatedShutdown {
  readonly #platform: Platform
  readonly #log: Logger
  readonly #timeoutMs: number
  readonly #tasks = new Map<ShutdownPhase, Task[]>()
  readonly #timeouts = new Map<ShutdownPhase, number>()
  readonly #timeoutsMin = new Map<ShutdownPhase, number>()
  readonly #abortingPhases = new Set<ShutdownPhase>()
  readonly #reports: PhaseReport[] = []
  readonly #blockers = new Set<Promise<void>>()
  #completion: Promise<void> | undefined
  #reason: ShutdownReason | undefined
  #isAborted = false
  #isFailure = false
  /** Index of the phase that runs, or ran last. */
  #phaseIndex = -1

  /** `timeoutMs` is each phase's timeout, doubled for LONG_PHASES. @internal */
  constructor(platform: Platform, log: Logger, timeoutMs: number) {
    this.#platform = platform
    this.#log = log
    this.#timeoutMs = timeoutMs
  }

  /** The reason for the shutdown. Undefined until it begins. */
  get reason(): ShutdownReason | undefined {
    return this.#reason
  }

  /** The current or last phase. Undefined until the shutdown begins. */
  get phase(): ShutdownPhase | undefined {
    return SHUTDOWN_PHASES[this.#phaseIndex]
  }

  /**
   * Whether a failed phase aborted the shutdown (see `phaseRecover`). The system keeps running, but completed tasks are
   * not undone.
   */
  get isAborted(): boolean {
    return this.#isAborted
  }

  /** Whether a failure caused the shutdown: the guardian failed, or the cluster downed this node. */
  get isFailure(): boolean {
    return this.#isFailure
  }

  /** The outcomes of the finished phases that had tasks. */
  get reports(): readonly PhaseReport[] {
    return this.#reports
  }

  /**
   * Adds a task, which runs concurrently with the phase's other tasks. Returns a function that removes it, and reports
   * whether it was still pending. A task added after its phase began never runs.
   */
  addTask(phase: ShutdownPhase, name: string, work: ShutdownTask): () => boolean {
    return this.#addTaskAtStep(phase, 0, name, work)
  }

  static {
    addShutdownStep = (shutdown, ...task) => shutdown.#addTaskAtStep(...task)
    delayShutdown = (shutdown) => shutdown.#addBlocker()
  }

  #addTaskAtStep(
    phase: ShutdownPhase,
    step: number,
    name: string,
    work: ShutdownTask,
    timedAs: ShutdownPhase = phase,
  ): () => boolean {
    if (SHUTDOWN_PHASES.indexOf(phase) <= this.#phaseIndex) {
      this.#log.warn(
        { phase, task: name },
        'shutdown task added after its phase started; it will not run',
      )
      return () => false
    }
    const task: Task = { name, step, work, timedAs }
    const tasks = this.#tasks.get(phase) ?? []
    this.#tasks.set(phase, tasks)
    tasks.push(task)
    return () => {
      const index = tasks.indexOf(task)
      if (index < 0 || SHUTDOWN_PHASES.indexOf(phase) <= this.#phaseIndex) return false
      tasks.splice(index, 1)
      return true
    }
  }

  /**
   * Adds a task that sends `stopMessage` to `ref` and waits until it has stopped. Without `stopMessage`, the task only
   * waits. It completes immediately if the actor has already stopped.
   */
  addActorTerminationTask<M>(
    phase: ShutdownPhase,
    name: string,
    ref: ActorRef<M>,
    stopMessage?: NoInfer<M>,
  ): () => boolean {
    return this.addTask(
      phase,
      name,
      () =>
        new Promise<void>((resolve) => {
          const target = asWatchable(ref as ActorRef<never>)
          target.tellSystem(
            new SystemMessage('Watch', new TerminationListener(resolve, 'coordinated-shutdown')),
          )
          if (stopMessage !== undefined && !target.isTerminated) ref.tell(stopMessage)
        }),
    )
  }

  /** Gives a phase more (or less) time than the system's setting, in milliseconds. */
  phaseTimeout(phase: ShutdownPhase, timeoutMs: number): void {
    if (!(timeoutMs > 0)) {
      throw new ActorError(
        'INVALID_SETTING',
        `the timeout of ${phase} must be > 0 ms, got ${timeoutMs}`,
      )
    }
    this.#timeouts.set(phase, timeoutMs)
  }

  /** Sets a minimum for the phase's timeout, for tasks known to be slow. @internal */
  phaseTimeoutMin(phase: ShutdownPhase, timeoutMs: number): void {
    this.#timeoutsMin.set(phase, Math.max(timeoutMs, this.#timeoutsMin.get(phase) ?? 0))
  }

  #addBlocker(): () => void {
    let end!: () => void
    const delay = new Promise<void>((resolve) => (end = resolve))
    this.#blockers.add(delay)
    void delay.then(() => this.#blockers.delete(delay))
    return end
  }

  /**
   * Sets whether the shutdown continues after a task of this phase fails or times out. Default true. If false, later
   * phases are skipped, the actors keep running, and `run` rejects with SHUTDOWN_ABORTED.
   */
  phaseRecover(phase: ShutdownPhase, recover: boolean): void {
    if (recover) this.#abortingPhases.delete(phase)
    else this.#abortingPhases.add(phase)
  }

  /**
   * Runs the phases, starting at `from`, and resolves after the last. Rejects only if a phase aborts the shutdown (see
   * `phaseRecover`). Only the first call's arguments apply.
   */
  run(reason: ShutdownReason, from: ShutdownPhase = SHUTDOWN_PHASES[0]): Promise<void> {
    if (this.#completion === undefined) {
      const isNested = this.#reason !== undefined
      this.#reason ??= reason
      // The first tasks run before `#runPhases` returns its promise, and may call this method again.
      this.#completion = isNested
        ? Promise.resolve().then(() => this.#completion)
        : this.#runPhases(reason, SHUTDOWN_PHASES.indexOf(from))
      // A shutdown triggered by the guardian is not awaited, and an abort is already logged.
      this.#completion.catch(() => {})
    }
    return this.#completion
  }

  /** Runs the shutdown and marks it as a failure, so `terminateOnSignals` sets exit code 1. */
  fail(reason: ShutdownReason): Promise<void> {
    this.#isFailure ||= this.#reason === undefined
    return this.run(reason)
  }

  async #runPhases(reason: ShutdownReason, first: number): Promise<void> {
    for (const [index, phase] of SHUTDOWN_PHASES.entries()) {
      if (index < first) continue
      this.#phaseIndex = index
      const tasks = this.#tasks.get(phase)
      if (tasks === undefined || tasks.length === 0) continue
      const report = await this.#runPhase(phase, tasks, reason)
      this.#reports.push(report)
      if (!this.#abortingPhases.has(phase) || report.failed.length + report.unfinished.length === 0)
        continue
      const { failed, unfinished } = report
      this.#isAborted = true
      this.#log.error({ phase, failed, unfinished }, 'shutdown aborted')
      throw new ActorError(
        'SHUTDOWN_ABORTED',
        `the shutdown ended in the phase ${phase}, which does not recover; ` +
          `failed: ${joinOrNone(failed)}; not done in time: ${joinOrNone(unfinished)}`,
      )
    }
  }

  async #runPhase(
    phase: ShutdownPhase,
    tasks: readonly Task[],
    reason: ShutdownReason,
  ): Promise<PhaseReport> {
    const timeouts = new Map(tasks.map((task) => [task.step, this.#timeoutOf(task.timedAs)]))
    const startedAt = this.#platform.clock.monotonicMs()
    const unfinished = new Set(tasks)
    const failed: string[] = []
    const run = async (task: Task, timeoutMs: number): Promise<void> => {
      try {
        await task.work({ reason, timeoutMs })
      } catch (error) {
        failed.push(task.name)
        this.#log.warn({ phase, task: task.name, reason: reasonOf(error) }, 'shutdown task failed')
      }
      unfinished.delete(task)
    }
    const names: string[] = []
    for (const [step, timeoutMs] of [...timeouts].sort(([a], [b]) => a - b)) {
      const due = tasks.filter((task) => task.step === step)
      if (
        !(await this.#finishesWithin(
          timeoutMs,
          Promise.all(due.map((task) => run(task, timeoutMs))),
        ))
      ) {
        const late = due.filter((task) => unfinished.has(task)).map(({ name }) => name)
        this.#log.warn({ phase, timeoutMs, unfinished: late }, 'shutdown phase timed out')
        names.push(...late)
      }
      if (this.#blockers.size > 0 && LONG_PHASES.has(phase)) await Promise.all(this.#blockers)
    }
    const tookMs = this.#platform.clock.monotonicMs() - startedAt
    return { phase, tookMs, failed: [...failed], unfinished: names }
  }

  #timeoutOf(phase: ShutdownPhase): number {
    return Math.max(
      this.#timeouts.get(phase) ?? this.#timeoutMs * (LONG_PHASES.has(phase) ? 2 : 1),
      this.#timeoutsMin.get(phase) ?? 0,
    )
  }

  #finishesWithin(timeoutMs: number, work: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const timer: TimerTask = timerTask(() => resolve(false))
      this.#platform.timers.start(timer, timeoutMs)
      void work.then(() => {
        this.#platform.timers.cancel(timer)
        resolve(true)
      })
    })
  }
}

interface Task {
  readonly name: string
  readonly step: number
  readonly work: ShutdownTask
  readonly timedAs: ShutdownPhase
}

/** The phases that wait for other nodes or for all actors. */
const LONG_PHASES: ReadonlySet<ShutdownPhase> = new Set<ShutdownPhase>([
  'cluster-sharding-shutdown-region',
  'cluster-exiting',
  'actor-system-terminate',
])

function joinOrNone(names: readonly string[]): string {
  return names.length === 0 ? 'none' : names.join(', ')
}
