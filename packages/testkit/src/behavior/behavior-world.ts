import {
  type ActorFailed,
  ActorFailedEvents,
  ActorSystem,
  Behaviors,
  type Clock,
  type DeadLetter,
  DeadLetterEvents,
  type TimerTask,
  type UnhandledMessage,
  UnhandledMessageEvents,
} from '@troupe/actor'
import type { SystemCore } from '@troupe/actor/spi'
import { CapturedLogs } from '../captured-logs.ts'
import { WALL_START_MS } from '../cluster/wall-clock.ts'
import { TestKitError } from '../errors.ts'
import { HeapTimers } from '../heap-timers.ts'
import { KeyedRandom } from '../keyed-random.ts'
import { MemoryDisk } from '../memory-disk.ts'
import { isDoneWithin } from '../real-time.ts'
import { Recorder } from '../recorder.ts'

/**
 * An actor system that the test drives synchronously: `drain` runs actors, and `fire` and `advance` move the clock.
 * Only the scheduling differs from production.
 */
export class BehaviorWorld {
  readonly system: SystemCore
  readonly logs: CapturedLogs = new CapturedLogs()
  readonly deadLetters: Recorder<DeadLetter> = new Recorder<DeadLetter>('dead-letters')
  readonly unhandled: Recorder<UnhandledMessage> = new Recorder<UnhandledMessage>('unhandled')
  readonly #clock = new HandClock()
  readonly #timers = new HeapTimers(this.#clock, (task) => (this.#latestTimer = task))
  #latestTimer: TimerTask | undefined
  readonly #turns: (() => void)[] = []
  #isDraining = false
  #wake: () => void = () => {}

  /** Calls `onFailed` synchronously for every actor failure. */
  constructor(onFailed: (event: ActorFailed) => void) {
    const soon = (turn: () => void): void => {
      this.#turns.push(turn)
      this.#wake()
    }
    this.system = ActorSystem.create(Behaviors.empty, 'test', {
      platform: {
        clock: this.#clock,
        timers: this.#timers,
        executor: { soon, afterIo: soon },
        random: new KeyedRandom(1),
        disk: new MemoryDisk(),
      },
      logger: this.logs.logger,
    }) as SystemCore
    const { eventStream } = this.system
    eventStream.subscribe(ActorFailedEvents, new Recorder<ActorFailed>('failures', onFailed))
    eventStream.subscribe(DeadLetterEvents, this.deadLetters)
    eventStream.subscribe(UnhandledMessageEvents, this.unhandled)
    this.drain()
  }

  /** Runs actors until all are idle. */
  drain(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    try {
      for (let turns = 0; ; turns++) {
        const turn = this.#turns.shift()
        if (turn === undefined) return
        if (turns >= TURNS_MAX) throw neverSettles(`actors took ${TURNS_MAX} turns`)
        turn()
      }
    } finally {
      this.#isDraining = false
    }
  }

  /** Runs actors until `isOver` holds. Returns false after `waitMs` of real time without activity. */
  async drainUntil(isOver: () => boolean, waitMs: number): Promise<boolean> {
    this.drain()
    while (!isOver()) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve))
      const isWoken = await isDoneWithin(woken, waitMs)
      this.#wake = () => {}
      if (!isWoken) return false
      this.drain()
    }
    return true
  }

  /** Calls `start`, and returns the timer that it started. */
  timerOf(start: () => void): TimerTask {
    start()
    return this.#latestTimer as TimerTask
  }

  /** Fires one timer ahead of all others. Returns false if it is not running. */
  fire(task: TimerTask): boolean {
    if (task.slot < 0) return false
    this.#clock.moveTo(task.deadlineMs)
    this.#timers.cancel(task)
    task.fire()
    return true
  }

  /** Advances time, calling `around` to fire each due timer. */
  advance(byMs: number, around: (fire: () => void) => void): void {
    const until = this.#clock.monotonicMs() + byMs
    for (let fired = 0; ; fired++) {
      const next = this.#timers.nextDeadlineMs()
      if (next === undefined || next > until) break
      if (fired >= FIRED_MAX) throw neverSettles(`${FIRED_MAX} timers fired`)
      this.#clock.moveTo(next)
      around(() => this.#timers.takeDue(next)?.fire())
      this.drain()
    }
    this.#clock.moveTo(until)
  }
}

class HandClock implements Clock {
  #nowMs = 0

  monotonicMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return WALL_START_MS + Math.floor(this.#nowMs)
  }

  moveTo(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
  }
}

function neverSettles(what: string): TestKitError {
  return new TestKitError(
    'NEVER_SETTLES',
    `${what} in one call of the kit: probably an infinite loop`,
  )
}

const TURNS_MAX = 100_000
const FIRED_MAX = 100_000
