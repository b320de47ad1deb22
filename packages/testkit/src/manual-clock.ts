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
 * A clock that moves only when the test advances it. Each timer fires at its exact deadline, and actors become idle
 * before the next one fires.
 *
 * Several systems can share one clock. Real I/O ignores it, so test files and sockets on real time.
 */
export class ManualClock implements Clock {
  /** Timers on this clock, to be fired by `advance`. */
  readonly timers: HeapTimers = new HeapTimers(this, (task) => this.#asks.started(task))
  /** Runs actor turns, and counts them to detect idleness. */
  readonly executor: Executor
  #nowMs: number
  #wallAheadMs: number
  #turns = 0
  /** Turns since actors were last idle. This and the next two counters detect infinite loops. */
  #turnsSinceRest = 0
  #readings = 0
  #fired = 0
  #rests = 0
  readonly #asks: AwaitedAsks
  #failure: unknown
  #last: Promise<unknown> = Promise.resolve()

  /**
   * Starts the wall clock at `wallMs` (default 2026-01-01), and the monotonic clock at 0. See `ManualPlatformOptions`
   * for `waitMs`.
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
      // Run nothing after a failure, which `settle` and `advance` rethrow.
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
    // Dispatchers read the clock every few turns, so this catches endless message loops.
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

  /** Advances time. Resolves once all due timers have fired and actors are idle. */
  advance(by: Duration): Promise<void> {
    return this.advanceUntil(() => false, by).then(() => {})
  }

  /**
   * Advances time by up to `atMost`, until `isThere` holds, and returns whether it does. It is checked whenever actors
   * are idle, so time stops at the timer that satisfied it.
   */
  advanceUntil(isThere: () => boolean, atMost: Duration): Promise<boolean> {
    const byMs = durationMs(atMost)
    const done = this.#last.then(() => this.#advance(byMs, isThere))
    this.#last = done.catch(() => undefined)
    return done
  }

  /** Advances time, and fails if any of `probes` then has an unconsumed message. */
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

  /** Fires the timers already due, and waits until actors and promises are idle. */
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

/** A probe, as `expectNoMessageFor` uses it. */
export interface Silent {
  /** Fails if a message is waiting or arrives. */
  expectNoMessage(): Promise<void>
}

/** The options of `manualPlatform`. */
export interface ManualPlatformOptions {
  /** A clock to share with other systems. Default: a new clock. */
  readonly clock?: ManualClock
  /** The same seed gives the same random numbers and ids. Default 1. */
  readonly seed?: number | string
  /** A disk that outlives the system. Default: a new disk. */
  readonly disk?: MemoryDisk
  /**
   * The real milliseconds after which an ask times out while the clock is stopped. Default 3000. Ignored if `clock` is
   * given.
   */
  readonly waitMs?: number
}

/** A platform whose time, timers and randomness the test controls. */
export interface ManualPlatform extends Platform {
  /** The clock that the test advances. */
  readonly clock: ManualClock
  /** The in-memory disk. */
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
