import type { ActorRef } from './actor-ref.ts'
import { ActorError, reasonOf } from './errors.ts'
import type { Logger } from './logger.ts'
import { type Platform, timerTask, type TimerTask } from './platform.ts'
import { SystemMessage, watchable } from './refs/internal-ref.ts'
import { TerminationListener } from './refs/temp-ref.ts'

/** The phases in which a system goes down, first to last. */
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

/** Why a system goes down. Packages and applications name reasons of their own. */
export type ShutdownReason =
  | 'terminate was called'
  | 'guardian stopped'
  | 'guardian failed'
  | (string & {})

/** What a task is told. */
export interface ShutdownTurn {
  /** Why the system goes down. */
  readonly reason: ShutdownReason
  /** How long the whole phase may take, in milliseconds: the time there is to drain what is open. */
  readonly timeoutMs: number
}

/** What is done in a phase; the phase waits for its promise. */
export type ShutdownTask = (turn: ShutdownTurn) => Promise<void> | void

/** How a phase with tasks went. */
export interface PhaseReport {
  /** Which one. */
  readonly phase: ShutdownPhase
  /** How long it took, in milliseconds. */
  readonly tookMs: number
  /** The tasks that threw or were rejected. */
  readonly failed: readonly string[]
  /** The tasks that were not done when the time was up; they were left alone, not stopped. */
  readonly unfinished: readonly string[]
}

/** Adds a task that runs after the phase's tasks of lower steps. Each step has the whole time of the phase. */
export let addShutdownStep: (
  shutdown: CoordinatedShutdown,
  phase: ShutdownPhase,
  step: number,
  name: string,
  work: ShutdownTask,
) => () => boolean

/** Keeps the phases that stop actors from ending until the returned function is called. The caller needs its own time limit. */
export let delayShutdown: (shutdown: CoordinatedShutdown) => () => void

/**
 * Takes a system down in order. The tasks of a phase run side by side; the next phase begins when
 * all are done, have failed, or the phase's time is up. Runs once: later calls join the first run,
 * whose reason stays.
 */
export class CoordinatedShutdown {
  readonly #platform: Platform
  readonly #log: Logger
  readonly #timeoutMs: number
  readonly #tasks = new Map<ShutdownPhase, Task[]>()
  readonly #timeouts = new Map<ShutdownPhase, number>()
  readonly #timeoutsMin = new Map<ShutdownPhase, number>()
  readonly #aborting = new Set<ShutdownPhase>()
  readonly #reports: PhaseReport[] = []
  readonly #delays = new Set<Promise<void>>()
  #run: Promise<void> | undefined
  #reason: ShutdownReason | undefined
  #isAborted = false
  #isFailure = false
  /** Index of the phase that runs, or ran last. */
  #at = -1

  /** `timeoutMs`: of each phase; LONG_PHASES take twice as long. @internal */
  constructor(platform: Platform, log: Logger, timeoutMs: number) {
    this.#platform = platform
    this.#log = log
    this.#timeoutMs = timeoutMs
  }

  /** Why the system goes down; undefined while it does not. */
  get reason(): ShutdownReason | undefined {
    return this.#reason
  }

  /** The phase that runs, or ran last; undefined while the system does not go down. */
  get phase(): ShutdownPhase | undefined {
    return SHUTDOWN_PHASES[this.#at]
  }

  /** True after a phase that does not recover has ended the run: the system goes on without the tasks that were run. */
  get isAborted(): boolean {
    return this.#isAborted
  }

  /** Whether nobody wanted the system to end: its guardian has failed, or its cluster has written it off. */
  get isFailure(): boolean {
    return this.#isFailure
  }

  /** How the phases went that are over and had tasks. */
  get reports(): readonly PhaseReport[] {
    return this.#reports
  }

  /**
   * Adds a task. Tasks of one phase run side by side, in no order. Returns how to take it out again:
   * true when it was still waiting to be run. A task for a phase that has begun is not run any more.
   */
  addTask(phase: ShutdownPhase, name: string, work: ShutdownTask): () => boolean {
    return this.#addStep(phase, 0, name, work)
  }

  static {
    addShutdownStep = (shutdown, ...task) => shutdown.#addStep(...task)
    delayShutdown = (shutdown) => shutdown.#delay()
  }

  #addStep(phase: ShutdownPhase, step: number, name: string, work: ShutdownTask): () => boolean {
    if (SHUTDOWN_PHASES.indexOf(phase) <= this.#at) {
      this.#log.warn(
        { phase, task: name },
        'shutdown task added after its phase started; it will not run',
      )
      return () => false
    }
    const task: Task = { name, step, work }
    const tasks = this.#tasks.get(phase) ?? []
    this.#tasks.set(phase, tasks)
    tasks.push(task)
    return () => {
      const index = tasks.indexOf(task)
      if (index < 0 || SHUTDOWN_PHASES.indexOf(phase) <= this.#at) return false
      tasks.splice(index, 1)
      return true
    }
  }

  /**
   * Adds a task that waits until `ref` has stopped, after telling it `stopMessage`. Without one it
   * is expected to stop for another reason. Done at once when it has stopped already.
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
          const target = watchable(ref as ActorRef<never>)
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

  /** For tasks that are known to take long: the phase has at least this time, whatever else is set. @internal */
  phaseTimeoutMin(phase: ShutdownPhase, timeoutMs: number): void {
    this.#timeoutsMin.set(phase, Math.max(timeoutMs, this.#timeoutsMin.get(phase) ?? 0))
  }

  #delay(): () => void {
    let end!: () => void
    const delay = new Promise<void>((resolve) => (end = resolve))
    this.#delays.add(delay)
    void delay.then(() => this.#delays.delete(delay))
    return end
  }

  /**
   * Whether the shutdown goes on after a task of this phase has failed or its time was up. Default
   * true. Otherwise it ends there: what follows is not run, the actors stay, and `run` rejects with
   * SHUTDOWN_ABORTED.
   */
  phaseRecover(phase: ShutdownPhase, recover: boolean): void {
    if (recover) this.#aborting.delete(phase)
    else this.#aborting.add(phase)
  }

  /**
   * Runs all phases, or those from `from` on, and resolves after the last. Rejects only when a phase
   * that does not recover has ended the run. `reason` and `from` of the first call count.
   */
  run(reason: ShutdownReason, from: ShutdownPhase = SHUTDOWN_PHASES[0]): Promise<void> {
    if (this.#run === undefined) {
      const isNested = this.#reason !== undefined
      this.#reason ??= reason
      // The first tasks run before `#phases` returns its promise, and may call this method again.
      this.#run = isNested
        ? Promise.resolve().then(() => this.#run)
        : this.#phases(reason, SHUTDOWN_PHASES.indexOf(from))
      // Who stops the guardian waits for nothing; the abort has been logged.
      this.#run.catch(() => {})
    }
    return this.#run
  }

  /** As `run`, for an end that nobody wanted: with `terminateOnSignals` the process has exit code 1. */
  fail(reason: ShutdownReason): Promise<void> {
    this.#isFailure ||= this.#reason === undefined
    return this.run(reason)
  }

  async #phases(reason: ShutdownReason, first: number): Promise<void> {
    for (const [index, phase] of SHUTDOWN_PHASES.entries()) {
      if (index < first) continue
      this.#at = index
      const tasks = this.#tasks.get(phase)
      if (tasks === undefined || tasks.length === 0) continue
      const report = await this.#runPhase(phase, tasks, reason)
      this.#reports.push(report)
      if (!this.#aborting.has(phase) || report.failed.length + report.unfinished.length === 0)
        continue
      const { failed, unfinished } = report
      this.#isAborted = true
      this.#log.error({ phase, failed, unfinished }, 'shutdown aborted')
      throw new ActorError(
        'SHUTDOWN_ABORTED',
        `the shutdown ended in the phase ${phase}, which does not recover; ` +
          `failed: ${listOf(failed)}; not done in time: ${listOf(unfinished)}`,
      )
    }
  }

  async #runPhase(
    phase: ShutdownPhase,
    tasks: readonly Task[],
    reason: ShutdownReason,
  ): Promise<PhaseReport> {
    const timeoutMs = Math.max(
      this.#timeouts.get(phase) ?? this.#timeoutMs * (LONG_PHASES.has(phase) ? 2 : 1),
      this.#timeoutsMin.get(phase) ?? 0,
    )
    const startedAt = this.#platform.clock.monotonicMs()
    const unfinished = new Set(tasks)
    const failed: string[] = []
    const run = async (task: Task): Promise<void> => {
      try {
        await task.work({ reason, timeoutMs })
      } catch (error) {
        failed.push(task.name)
        this.#log.warn({ phase, task: task.name, reason: reasonOf(error) }, 'shutdown task failed')
      }
      unfinished.delete(task)
    }
    const names: string[] = []
    for (const step of new Set(tasks.map((task) => task.step).sort((a, b) => a - b))) {
      const due = tasks.filter((task) => task.step === step)
      if (!(await this.#within(timeoutMs, Promise.all(due.map(run))))) {
        const late = due.filter((task) => unfinished.has(task)).map(({ name }) => name)
        this.#log.warn({ phase, timeoutMs, unfinished: late }, 'shutdown phase timed out')
        names.push(...late)
      }
      if (this.#delays.size > 0 && LONG_PHASES.has(phase)) await Promise.all(this.#delays)
    }
    const tookMs = this.#platform.clock.monotonicMs() - startedAt
    return { phase, tookMs, failed: [...failed], unfinished: names }
  }

  #within(timeoutMs: number, work: Promise<unknown>): Promise<boolean> {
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
}

/** Those that wait for other nodes, or for all actors. */
const LONG_PHASES: ReadonlySet<ShutdownPhase> = new Set<ShutdownPhase>([
  'cluster-sharding-shutdown-region',
  'cluster-exiting',
  'actor-system-terminate',
])

function listOf(names: readonly string[]): string {
  return names.length === 0 ? 'none' : names.join(', ')
}
