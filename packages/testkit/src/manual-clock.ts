import type { Clock, Executor, Platform } from '@troupe/actor'
import { types } from 'node:util'
import { AwaitedAsks } from './awaited-asks.ts'
import { WALL_START_MS } from './cluster/wall-clock.ts'
import { type Duration, durationMs } from './duration.ts'
import { warnOfEmptyCheck } from './empty-checks.ts'
import { TestKitError } from './errors.ts'
import { HeapTimers } from './heap-timers.ts'
import { KeyedRandom } from './keyed-random.ts'
import { MemoryDisk } from './memory-disk.ts'
import { settled } from './real-time.ts'

/**
 * Time in the hands of a test. It moves only in `advance`, and then from timer to timer: each fires
 * at its exact moment, and what it sets off has come to rest before the next one fires.
 *
 * One clock may serve several systems. Real I/O does not wait for it: tests of files and sockets
 * use real time.
 */
export class ManualClock implements Clock {
  /** Timers on this clock, to be fired by `advance`. */
  readonly timers: HeapTimers = new HeapTimers(this, (task) => this.#asks.started(task))
  /** Runs the turns of actors, and keeps count of them to know when they have come to rest. */
  readonly executor: Executor
  #nowMs: number
  #wallAheadMs: number
  #turns = 0
  /** Turns, readings of the clock, and timers fired since anything was known to have come to rest. */
  #turnsSinceRest = 0
  #readings = 0
  #fired = 0
  #rests = 0
  readonly #asks: AwaitedAsks
  #failure: unknown
  #last: Promise<unknown> = Promise.resolve()

  /**
   * `wallMs`: what the wall clock shows at the start; default 2026-01-01. The other clock starts at 0.
   * `waitMs`: as of `ManualPlatformOptions`.
   */
  constructor(wallMs: number = WALL_START_MS, waitMs?: number) {
    this.#nowMs = 0
    this.#asks = new AwaitedAsks({
      timers: this.timers,
      moves: () => this.#rests,
      end: (ask) => ask.fire(),
      ...(waitMs === undefined ? {} : { waitMs }),
    })
    this.#wallAheadMs = wallMs
    const run = (turn: () => void): void => {
      // After a failure nothing goes on: `settle` and `advance` tell the test.
      if (this.#failure !== undefined) return
      this.#turns++
      if (++this.#turnsSinceRest > TURNS_MAX) {
        this.#failure = neverSettles(`actors took ${TURNS_MAX} turns without becoming idle`)
        return
      }
      Promise.resolve()
        .then(turn)
        .catch((error: unknown) => (this.#failure ??= error))
    }
    const soonFor = (turn: () => unknown): Promise<unknown> =>
      new Promise((resolve) => run(() => resolve(turn())))
    this.executor = { soon: run, soonFor, afterIo: run }
  }

  monotonicMs(): number {
    // Dispatchers look at the clock every few turns, so actors that keep each other busy for ever end here.
    if (++this.#readings > READINGS_MAX) {
      throw neverSettles(`the clock was read ${READINGS_MAX} times without becoming idle`)
    }
    return this.#nowMs
  }

  wallMs(): number {
    return Math.floor(this.#wallAheadMs + this.#nowMs)
  }

  /** Sets the wall clock forward, or back with a negative number, as an administrator would. */
  jumpWall(byMs: number): void {
    this.#wallAheadMs += byMs
  }

  /** Lets time pass. Resolves when all timers that fell due have fired, and their consequences are over. */
  advance(by: Duration): Promise<void> {
    return this.advanceUntil(() => false, by).then(() => {})
  }

  /**
   * Lets time pass until `isThere`, but no longer than `atMost`; resolves with whether it is there.
   * Asked whenever everything has come to rest, so the clock stops at the timer that made it true.
   */
  advanceUntil(isThere: () => boolean, atMost: Duration): Promise<boolean> {
    const byMs = durationMs(atMost)
    const done = this.#last.then(() => this.#advance(byMs, isThere))
    this.#last = done.catch(() => undefined)
    return done
  }

  /** Lets time pass, in which none of `probes` may get a message, nor may one wait there already. */
  async expectNoMessageFor(duration: Duration, ...probes: readonly Silent[]): Promise<void> {
    if (probes.length === 0)
      warnOfEmptyCheck('expectNoMessageFor got no probe; pass the probes after the duration')
    await this.advance(duration)
    for (const probe of probes) await probe.expectNoMessage()
  }

  async #advance(byMs: number, isThere: () => boolean): Promise<boolean> {
    const until = this.#nowMs + byMs
    await this.settle()
    for (
      let holds: unknown = isThere();
      !(types.isPromise(holds) ? await holds : holds);
      holds = isThere()
    ) {
      const next = this.timers.nextDeadlineMs()
      if (next === undefined || next > until) {
        this.#moveTo(until)
        return isThere()
      }
      if (next > this.#nowMs) this.#moveTo(next)
      await this.settle()
    }
    return true
  }

  #moveTo(nowMs: number): void {
    this.#nowMs = nowMs
    this.#fired = 0
  }

  /** Fires what is due already, and resolves when actors and promises have come to rest. */
  async settle(): Promise<void> {
    await this.#quiet()
    for (;;) {
      const task = this.timers.takeDue(this.#nowMs)
      if (task === undefined) return
      if (++this.#fired > FIRED_MAX) {
        throw neverSettles(`${FIRED_MAX} timers fired at the same moment`)
      }
      task.fire()
      await this.#quiet()
    }
  }

  async #quiet(): Promise<void> {
    let turns: number
    do {
      this.#rests++
      turns = this.#turns
      await settled()
    } while (turns !== this.#turns)
    this.#readings = 0
    this.#turnsSinceRest = 0
    if (this.#failure !== undefined) throw this.#failure
  }
}

/** What can be silent: probes. */
export interface Silent {
  /** Fails if a message waits or comes. */
  expectNoMessage(): Promise<void>
}

/** What a manual platform is made of. */
export interface ManualPlatformOptions {
  /** Shared with other systems of the test. Default: a clock of its own. */
  readonly clock?: ManualClock
  /** The same seed gives the same random numbers and ids. Default 1. */
  readonly seed?: number | string
  /** Survives the system that writes to it. Default: a disk of its own. */
  readonly disk?: MemoryDisk
  /**
   * When an ask that a test awaits has timed out although the clock stands still, in milliseconds of real
   * time. Default 3000. A clock that is given has its own.
   */
  readonly waitMs?: number
}

/** A platform on which nothing happens by itself: time, timers and chance are the test's. */
export interface ManualPlatform extends Platform {
  /** To be moved by the test. */
  readonly clock: ManualClock
  /** Files in memory. */
  readonly disk: MemoryDisk
}

/** Makes a platform for one system; give several systems one clock to move them together. */
export function manualPlatform(options: ManualPlatformOptions = {}): ManualPlatform {
  const clock = options.clock ?? new ManualClock(undefined, options.waitMs)
  return {
    clock,
    timers: clock.timers,
    executor: clock.executor,
    random: new KeyedRandom(options.seed ?? 1),
    disk: options.disk ?? new MemoryDisk(),
  }
}

function neverSettles(what: string): TestKitError {
  return new TestKitError(
    'NEVER_SETTLES',
    `${what}: probably an infinite loop while the clock is stopped, ` +
      'such as two actors that reply to each other or a timer that restarts itself without a delay',
  )
}

const TURNS_MAX = 1_000_000
const READINGS_MAX = 50_000
const FIRED_MAX = 200_000
