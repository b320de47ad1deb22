import type { ActorRef } from '../actor-ref.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { outOfRange } from '../errors.ts'
import { Special } from '../mailbox/special.ts'
import type { TimerTask } from '../platform.ts'
import type { ActorSystem } from '../actor-system.ts'
import type { TimerScheduler } from '../timers.ts'
import type { SystemTimer } from './system-timer.ts'
import { TimerWheel } from './timer-wheel.ts'

/**
 * The timers of one actor. Most have none or one, and a million of those should fit: so there is no
 * object for the scheduler and no Map before there are two.
 */
export type Timers = ActorTimer | Map<string, ActorTimer>

/** What `context.timers` is: made anew for each look, kept only by those who keep it. */
export class CellTimers implements TimerScheduler<unknown> {
  readonly #cell: ActorCell

  constructor(cell: ActorCell) {
    this.#cell = cell
  }

  startSingleTimer(key: string, message: unknown, delayMs: number): void {
    this.#cell.inTurn('timers.startSingleTimer')
    startTimer(new ActorTimer(this.#cell, key, message), this.#firstDelay(delayMs))
  }

  startTimerWithFixedDelay(
    key: string,
    message: unknown,
    delayMs: number,
    initialDelayMs: number = delayMs,
  ): void {
    this.#cell.inTurn('timers.startTimerWithFixedDelay')
    checkInterval(delayMs)
    const firstMs = this.#firstDelay(initialDelayMs)
    startTimer(new FixedDelayTimer(this.#cell, key, message, delayMs, firstMs), firstMs)
  }

  startTimerAtFixedRate(
    key: string,
    message: unknown,
    intervalMs: number,
    initialDelayMs: number = intervalMs,
  ): void {
    this.#cell.inTurn('timers.startTimerAtFixedRate')
    checkInterval(intervalMs)
    const firstMs = this.#firstDelay(initialDelayMs)
    startTimer(new FixedRateTimer(this.#cell, key, message, intervalMs, firstMs), firstMs)
  }

  #firstDelay(delayMs: number): number {
    if (delayMs < 0) return overdueDelay(this.#cell, delayMs, `0 to ${DELAY_MAX_MS}`)
    checkDelay(delayMs)
    return delayMs
  }

  isTimerActive(key: string): boolean {
    return currentTimer(this.#cell, key) !== undefined
  }

  cancel(key: string): void {
    this.#cell.inTurn('timers.cancel')
    cancelTimer(this.#cell, key)
  }

  cancelAll(): void {
    this.#cell.inTurn('timers.cancelAll')
    endTimers(this.#cell)
  }
}

/**
 * One timer of one actor, for one message; lies in the platform's wheel while it runs. What fires
 * goes through the mailbox as the timer itself, and only a timer that is still the current one of its
 * key yields its message when its turn comes. So the object is the generation.
 *
 * 80 bytes: no field more without need.
 */
export class ActorTimer implements TimerTask {
  readonly cell: ActorCell
  readonly key: string
  readonly message: unknown
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1

  constructor(cell: ActorCell, key: string, message: unknown) {
    this.cell = cell
    this.key = key
    this.message = message
  }

  fire(): void {
    this.deliver()
  }

  protected deliver(): void {
    this.cell.tellSpecial(new Special('Timer', this))
  }

  /** Its turn has come. */
  taken(): void {
    forget(this.cell, this.key)
  }
}

/** Delivers again `everyMs` after it fired, and never while one delivery waits in the mailbox. */
class FixedDelayTimer extends ActorTimer {
  /** 0 once it has fired. */
  initialDelayMs: number
  readonly #everyMs: number
  #isQueued = false

  constructor(
    cell: ActorCell,
    key: string,
    message: unknown,
    everyMs: number,
    initialDelayMs: number,
  ) {
    super(cell, key, message)
    this.initialDelayMs = initialDelayMs
    this.#everyMs = everyMs
  }

  override fire(): void {
    this.initialDelayMs = 0
    this.cell.system.platform.timers.start(this, this.#everyMs)
    if (this.#isQueued) return
    this.#isQueued = true
    this.deliver()
  }

  override taken(): void {
    this.#isQueued = false
  }
}

/** Delivers at multiples of `everyMs`: all that a pause, or the ticks of a wheel, made late. */
class FixedRateTimer extends ActorTimer {
  /** 0 once it has fired. */
  initialDelayMs: number
  readonly #everyMs: number
  #dueAt: number

  constructor(
    cell: ActorCell,
    key: string,
    message: unknown,
    everyMs: number,
    initialDelayMs: number,
  ) {
    super(cell, key, message)
    this.initialDelayMs = initialDelayMs
    this.#everyMs = everyMs
    this.#dueAt = cell.system.platform.clock.monotonicMs() + initialDelayMs
  }

  override fire(): void {
    const { clock, timers } = this.cell.system.platform
    const now = clock.monotonicMs()
    this.initialDelayMs = 0
    // The first was due in any case.
    do {
      this.deliver()
      this.#dueAt += this.#everyMs
    } while (this.#dueAt <= now)
    timers.start(this, this.#dueAt - now)
  }

  override taken(): void {}
}

/** The message of a timer that came out of the mailbox; undefined when it was cancelled or replaced meanwhile. */
export function takeTimer(cell: ActorCell, timer: ActorTimer): unknown {
  if (currentTimer(cell, timer.key) !== timer) return undefined
  timer.taken()
  return timer.message
}

/** The single timers of an actor whose message has not been handled yet. */
export function singleTimers(cell: ActorCell): ActorTimer[] {
  return timersOf(cell).filter((timer) => timer.constructor === ActorTimer)
}

/** A periodic timer of an actor that has not fired yet, and whose initial delay exceeds `delayMs`. */
export function unfiredPeriodicTimer(cell: ActorCell, delayMs: number): ActorTimer | undefined {
  return timersOf(cell).find(
    (timer) =>
      (timer instanceof FixedDelayTimer || timer instanceof FixedRateTimer) &&
      timer.initialDelayMs > delayMs,
  )
}

function timersOf(cell: ActorCell): ActorTimer[] {
  const timers = cell.extras?.timers
  return timers instanceof ActorTimer ? [timers] : [...(timers?.values() ?? [])]
}

/** The time until `timer` is due; 0 once it has fired. */
export function remainingMs(timer: ActorTimer): number {
  if (timer.slot < 0) return 0
  const { clock, timers } = timer.cell.system.platform
  if (timers instanceof TimerWheel) return Math.max(0, timers.remainingMs(timer))
  return Math.max(0, timer.deadlineMs - clock.monotonicMs())
}

/** Cancels all timers of an actor. */
export function endTimers(cell: ActorCell): void {
  const { extras } = cell
  const timers = extras?.timers
  if (extras === null || timers === undefined) return
  extras.timers = undefined
  if (timers instanceof ActorTimer) end(cell, timers)
  else for (const timer of timers.values()) end(cell, timer)
}

function currentTimer(cell: ActorCell, key: string): ActorTimer | undefined {
  const timers = cell.extras?.timers
  if (timers instanceof ActorTimer) return timers.key === key ? timers : undefined
  return timers?.get(key)
}

function startTimer(timer: ActorTimer, delayMs: number): void {
  const { cell, key } = timer
  const extras = cell.extra()
  const { timers } = extras
  if (timers instanceof Map) {
    const replaced = timers.get(key)
    if (replaced !== undefined) end(cell, replaced)
    timers.set(key, timer)
  } else if (timers === undefined || timers.key === key) {
    if (timers !== undefined) end(cell, timers)
    extras.timers = timer
  } else {
    extras.timers = new Map([
      [timers.key, timers],
      [key, timer],
    ])
  }
  cell.system.platform.timers.start(timer, delayMs)
}

function cancelTimer(cell: ActorCell, key: string): void {
  const timer = currentTimer(cell, key)
  if (timer === undefined) return
  forget(cell, key)
  end(cell, timer)
}

function end({ system }: ActorCell, timer: ActorTimer): void {
  system.platform.timers.cancel(timer)
}

/** The timer under `key` is the current one, and is so no longer. */
function forget({ extras }: ActorCell, key: string): void {
  if (extras === null) return
  if (extras.timers instanceof Map) extras.timers.delete(key)
  else extras.timers = undefined
}

/** Sends one message later; belongs to nobody, cannot be cancelled. */
export class ScheduledMessage<T> implements SystemTimer {
  readonly system: ActorSystem
  readonly #target: ActorRef<T>
  readonly #message: T
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1

  constructor(system: ActorSystem, target: ActorRef<T>, message: T) {
    this.system = system
    this.#target = target
    this.#message = message
  }

  fire(): void {
    try {
      this.#target.tell(this.#message)
    } catch (err) {
      this.system.log.error({ err }, 'scheduled message not sent: tell of its target threw')
    }
  }

  systemEnded(): void {
    this.system.platform.timers.cancel(this)
    this.system.deadLetters.drop(this.#message, this.#target, 'SystemTerminated')
  }
}

/** Returns the delay to use in place of a negative one, or refuses it as outside `range`. */
export function overdueDelay({ system }: ActorCell, delayMs: number, range: string): number {
  if (system.switches.firesOverdueTimers) return 0
  throw outOfRange(
    `a timer's delay must be ${range} ms, got ${delayMs}; to fire at once, use Math.max(0, delay) or defaults: '0.9'`,
  )
}

function checkDelay(delayMs: number): void {
  if (!(delayMs >= 0 && delayMs <= DELAY_MAX_MS)) {
    throw outOfRange(`a timer's delay must be 0 to ${DELAY_MAX_MS} ms, got ${delayMs}`)
  }
}

function checkInterval(intervalMs: number): void {
  if (!(intervalMs > 0)) throw outOfRange(`a timer's interval must be > 0 ms, got ${intervalMs}`)
  checkDelay(intervalMs)
}

/** A hundred years: beyond it somebody mixed up units. */
const DELAY_MAX_MS = 3_155_760_000_000
