import type {
  Clock,
  Executor,
  Network,
  Platform,
  Random,
  TimerService,
  TimerTask,
} from '@troupe/actor'
import { TestKitError } from '../errors.ts'
import type { MemoryDisk } from '../memory-disk.ts'
import type { WallClock } from './wall-clock.ts'

/** The simulation services that a process needs. */
export interface PlatformHost {
  readonly random: Random
  /** Whether ready actors run in random order instead of FIFO. */
  readonly drawsTurns: boolean
  /** Virtual milliseconds since the simulation began. */
  readonly now: number
  readonly skippedMs: number
  readonly isRunning: boolean
  startTimer(task: TimerTask, delayMs: number, owner: SimulatedPlatform): void
  cancelTimer(task: TimerTask): void
  timersOf(owner: SimulatedPlatform): readonly TimerTask[]
  cancelTimersOf(owner: SimulatedPlatform): void
  enqueue(turn: () => void): void
  runOn(owner: SimulatedPlatform, work: () => void): void
  /** Calls `happen` after `delayMs`. */
  after(delayMs: number, happen: () => void): void
  portOf(node: string, isUp: () => boolean): Network
}

/** The parts of a node that outlive its process. */
export interface Machine {
  readonly name: string
  readonly disk: MemoryDisk
  /** The wall clock, which keeps running between processes. */
  readonly wall: WallClock
}

/**
 * One simulated process's clock, timers, executor, random numbers, disk and network. After `end`, its actors remain in
 * memory but never run again.
 */
export class SimulatedPlatform implements Platform {
  readonly clock: Clock
  readonly timers: TimerService
  readonly random: Random
  readonly executor: Executor
  readonly disk: MemoryDisk
  readonly network: Network
  readonly #host: PlatformHost
  #hasEnded = false
  /** The virtual duration of a turn. `#freeAt` is when the last scheduled turn ends. */
  #turnMs = 0
  #freeAt = 0
  /** The number of clock reads and fired timers since virtual time last advanced. */
  #busy = 0
  #busyAt = 0
  /** The work that became due during a pause; undefined unless paused. */
  #missed: { readonly turns: (() => void)[]; readonly timers: TimerTask[] } | undefined

  constructor(host: PlatformHost, machine: Machine, incarnation: number) {
    this.#host = host
    this.disk = machine.disk
    this.random = host.random.fork(`process ${machine.name} ${incarnation}`)
    this.network = host.portOf(machine.name, () => !this.#hasEnded)
    this.clock = {
      monotonicMs: () => this.#now(),
      wallMs: () => machine.wall.at(this.#now()),
      get skippedMs() {
        return host.skippedMs
      },
    }
    const enqueue = (turn: () => void): void => {
      if (!this.#hasEnded) host.enqueue(() => this.#run(turn))
    }
    const turns = host.random.fork(`turns ${machine.name} ${incarnation}`)
    this.executor = {
      soon: enqueue,
      afterIo: enqueue,
      ...(host.drawsTurns ? { choose: (waiting: number) => turns.below(waiting) } : {}),
    }
    const soonFor = (turn: () => unknown): Promise<unknown> =>
      new Promise((resolve) => enqueue(() => resolve(turn())))
    // An ask made while the world is not running must start its timer, or `AwaitedAsks` cannot report it.
    Object.defineProperty(this.executor, 'soonFor', {
      get: () => (host.isRunning ? soonFor : undefined),
    })
    this.timers = {
      start: (task, delayMs) => {
        if (!this.#hasEnded) host.startTimer(task, delayMs, this)
      },
      cancel: (task) => host.cancelTimer(task),
      running: () => host.timersOf(this),
    }
  }

  /**
   * Returns the time, and detects infinite loops, since dispatchers read the clock every few turns. The limit is per
   * process, so that large clusters do not trip it.
   */
  #now(): number {
    const { now } = this.#host
    if (now !== this.#busyAt) {
      this.#busyAt = now
      this.#busy = 0
    }
    if (++this.#busy > BUSY_MAX) {
      throw neverSettles(`a node read the clock ${BUSY_MAX} times`)
    }
    return now
  }

  #run(turn: () => void): void {
    if (this.#hasEnded) return
    if (this.#missed !== undefined) this.#missed.turns.push(turn)
    else if (this.#turnMs > 0) this.#runLate(turn)
    else this.#host.runOn(this, turn)
  }

  /** Schedules a turn `#turnMs` after the previous one finishes. */
  #runLate(turn: () => void): void {
    const now = this.#now()
    this.#freeAt = Math.max(now, this.#freeAt) + this.#turnMs
    this.#host.after(this.#freeAt - now, () => {
      if (this.#hasEnded) return
      if (this.#missed === undefined) this.#host.runOn(this, turn)
      else this.#missed.turns.push(turn)
    })
  }

  /** Fires a due timer, or defers it while paused. */
  due(task: TimerTask): void {
    this.#now()
    if (this.#missed === undefined) this.#host.runOn(this, () => task.fire())
    else this.#missed.timers.push(task)
  }

  /** Sets the virtual duration of each dispatcher turn. 0 makes turns instantaneous. */
  slow(turnMs: number): void {
    this.#turnMs = turnMs
  }

  /** Suspends turns and timers. The clocks keep running. */
  pause(): void {
    this.#missed ??= { turns: [], timers: [] }
  }

  /** Resumes the process, starting with the missed turns and timers. */
  resume(): void {
    const missed = this.#missed
    this.#missed = undefined
    if (missed === undefined || this.#hasEnded) return
    for (const turn of missed.turns) this.#host.enqueue(() => this.#run(turn))
    for (const task of missed.timers) this.#host.startTimer(task, 0, this)
  }

  end(): void {
    this.#hasEnded = true
    this.#host.cancelTimersOf(this)
  }
}

export function neverSettles(what: string): TestKitError {
  return new TestKitError(
    'NEVER_SETTLES',
    `${what} at one virtual moment: probably an infinite loop, such as two actors that ` +
      'reply to each other or a timer that restarts itself without a delay',
  )
}

const BUSY_MAX = 200_000
