import {
  type ActorFailed,
  ActorFailedEvents,
  ActorSystem,
  type ActorSystemOptions,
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
 * An actor system that is cranked by hand: its turns run in `drain`, its clock moves in `fire` and
 * `advance`, and all of it within the call. What cells do in it is what they do anywhere; only when
 * they do it is up to the test.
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

  /** `onFailed` hears of every failure, within the turn in which it happens. */
  constructor(onFailed: (event: ActorFailed) => void, defaults?: ActorSystemOptions['defaults']) {
    const soon = (turn: () => void): void => {
      this.#turns.push(turn)
      this.#wake()
    }
    this.system = ActorSystem.create(Behaviors.empty, 'test', {
      defaults,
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

  /** Lets actors run until none has anything to do. */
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

  /** Drains whenever there is something to do, until `isOver`; false when `waitMs` of real time did not bring it. */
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

  /** The timer that `start` starts. */
  timerOf(start: () => void): TimerTask {
    start()
    return this.#latestTimer as TimerTask
  }

  /** Lets one timer fire, ahead of all others. False when it is not running. */
  fire(task: TimerTask): boolean {
    if (task.slot < 0) return false
    this.#clock.moveTo(task.deadlineMs)
    this.#timers.cancel(task)
    task.fire()
    return true
  }

  /** Lets time pass, from timer to timer; each fires when `around` says so. */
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

  /** Never back. */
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
