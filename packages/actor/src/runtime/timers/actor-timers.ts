import type { ActorRef } from '../../refs/actor-ref.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { outOfRange } from '../../base/errors.ts'
import { RuntimeEntry } from '../../refs/runtime-entry.ts'
import type { TimerTask } from '../../platform/platform.ts'
import type { ActorSystem } from '../../api/actor-system.ts'
import type { TimerScheduler } from '../../api/timers.ts'
import type { SystemTimer } from './system-timer.ts'
import { TimerWheel } from '../../platform/timer-wheel.ts'

/**
 * One actor's timers. Most actors have at most one, so to save memory, no scheduler is stored and the Map is created
 * for the second timer.
 */
export type Timers = ActorTimer | Map<string, ActorTimer>

/** Implements `context.timers`. Each access creates a new instance, which the cell does not retain. */
export class CellTimers implements TimerScheduler<unknown> {
  readonly #cell: ActorCell

  constructor(cell: ActorCell) {
    this.#cell = cell
  }

  startSingleTimer(key: string, message: unknown, delayMs: number): void {
    this.#cell.assertInTurn('timers.startSingleTimer')
    startTimer(new ActorTimer(this.#cell, key, message), this.#firstDelay(delayMs))
  }

  startTimerWithFixedDelay(
    key: string,
    message: unknown,
    delayMs: number,
    initialDelayMs: number = delayMs,
  ): void {
    this.#cell.assertInTurn('timers.startTimerWithFixedDelay')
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
    this.#cell.assertInTurn('timers.startTimerAtFixedRate')
    checkInterval(intervalMs)
    const firstMs = this.#firstDelay(initialDelayMs)
    startTimer(new FixedRateTimer(this.#cell, key, message, intervalMs, firstMs), firstMs)
  }

  #firstDelay(delayMs: number): number {
    if (delayMs < 0) return 0
    checkDelay(delayMs)
    return delayMs
  }

  isTimerActive(key: string): boolean {
    return currentTimer(this.#cell, key) !== undefined
  }

  cancel(key: string): void {
    this.#cell.assertInTurn('timers.cancel')
    cancelTimer(this.#cell, key)
  }

  cancelAll(): void {
    this.#cell.assertInTurn('timers.cancelAll')
    cancelTimers(this.#cell)
  }
}

/**
 * A single timer of an actor. When it fires, the timer itself is queued in the mailbox. It delivers its message only if
 * it is still its key's current timer when dequeued, so no generation counter is needed.
 *
 * An instance takes 80 bytes; avoid adding fields.
 */
export class ActorTimer implements TimerTask {
  readonly cell: ActorCell
  readonly key: string
  readonly message: unknown
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1
  /** Whether an earlier incarnation of a sharded actor started the timer. */
  isInherited = false

  constructor(cell: ActorCell, key: string, message: unknown) {
    this.cell = cell
    this.key = key
    this.message = message
  }

  fire(): void {
    this.deliver()
  }

  protected deliver(): void {
    this.cell.enqueueRuntimeEntry(new RuntimeEntry('Timer', this))
  }

  /** Called when the timer is dequeued from the mailbox. */
  onDequeued(): void {
    removeTimer(this.cell, this.key)
  }
}

/** Fires again `everyMs` after each firing, but skips delivery while its previous message is queued. */
class FixedDelayTimer extends ActorTimer {
  /** Reset to 0 when the timer first fires. */
  initialDelayMs: number
  readonly #intervalMs: number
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
    this.#intervalMs = everyMs
  }

  override fire(): void {
    this.initialDelayMs = 0
    this.cell.system.platform.timers.start(this, this.#intervalMs)
    if (this.#isQueued) return
    this.#isQueued = true
    this.deliver()
  }

  override onDequeued(): void {
    this.#isQueued = false
  }
}

/** Delivers at multiples of `everyMs`, and catches up on ticks delayed by a process pause or timer resolution. */
class FixedRateTimer extends ActorTimer {
  /** Reset to 0 when the timer first fires. */
  initialDelayMs: number
  readonly #intervalMs: number
  #dueAt: number
  /** The number of its ticks in the mailbox. */
  queuedTicks = 0

  constructor(
    cell: ActorCell,
    key: string,
    message: unknown,
    everyMs: number,
    initialDelayMs: number,
  ) {
    super(cell, key, message)
    this.initialDelayMs = initialDelayMs
    this.#intervalMs = everyMs
    this.#dueAt = cell.system.platform.clock.monotonicMs() + initialDelayMs
  }

  override fire(): void {
    const { clock, timers } = this.cell.system.platform
    const now = clock.monotonicMs()
    this.initialDelayMs = 0
    // The timer has fired, so at least one tick is due.
    do {
      this.queuedTicks++
      this.deliver()
      this.#dueAt += this.#intervalMs
    } while (this.#dueAt <= now)
    timers.start(this, this.#dueAt - now)
  }

  override onDequeued(): void {
    this.queuedTicks--
  }
}

/** Counts the queued ticks of the actor's fixed-rate timers, beyond the first of each. */
export function extraQueuedTicks(cell: ActorCell): number {
  let count = 0
  for (const timer of timersOf(cell))
    if (timer instanceof FixedRateTimer && timer.queuedTicks > 1) count += timer.queuedTicks - 1
  return count
}

/** Returns a dequeued timer's message, or undefined if the timer was canceled or replaced. */
export function takeTimerMessage(cell: ActorCell, timer: ActorTimer): unknown {
  if (currentTimer(cell, timer.key) !== timer) return undefined
  timer.onDequeued()
  return timer.message
}

/** Returns the actor's single timers whose messages are not yet handled. */
export function singleTimers(cell: ActorCell): ActorTimer[] {
  return timersOf(cell).filter((timer) => timer.constructor === ActorTimer)
}

/** Finds a periodic timer that has not fired yet, and whose initial delay exceeds `delayMs`. */
export function unfiredPeriodicTimer(cell: ActorCell, delayMs: number): ActorTimer | undefined {
  return timersOf(cell).find(
    (timer) =>
      (timer instanceof FixedDelayTimer || timer instanceof FixedRateTimer) &&
      timer.initialDelayMs > delayMs,
  )
}

export function timersOf(cell: ActorCell): ActorTimer[] {
  const timers = cell.extras?.timers
  return timers instanceof ActorTimer ? [timers] : [...(timers?.values() ?? [])]
}

/** Returns the time until `timer` is due, or 0 once it has fired. */
export function remainingMs(timer: ActorTimer): number {
  if (timer.slot < 0) return 0
  const { clock, timers } = timer.cell.system.platform
  if (timers instanceof TimerWheel) return Math.max(0, timers.remainingMs(timer))
  return Math.max(0, timer.deadlineMs - clock.monotonicMs())
}

/** Cancels all timers of an actor. */
export function cancelTimers(cell: ActorCell): void {
  const { extras } = cell
  const timers = extras?.timers
  if (extras === null || timers === undefined) return
  extras.timers = undefined
  if (timers instanceof ActorTimer) unschedule(cell, timers)
  else for (const timer of timers.values()) unschedule(cell, timer)
}

function currentTimer(cell: ActorCell, key: string): ActorTimer | undefined {
  const timers = cell.extras?.timers
  if (timers instanceof ActorTimer) return timers.key === key ? timers : undefined
  return timers?.get(key)
}

function startTimer(timer: ActorTimer, delayMs: number): void {
  const { cell, key } = timer
  const extras = cell.ensureExtras()
  const { timers } = extras
  if (timers instanceof Map) {
    const replaced = timers.get(key)
    if (replaced !== undefined) unschedule(cell, replaced)
    timers.set(key, timer)
  } else if (timers === undefined || timers.key === key) {
    if (timers !== undefined) unschedule(cell, timers)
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
  removeTimer(cell, key)
  unschedule(cell, timer)
}

function unschedule({ system }: ActorCell, timer: ActorTimer): void {
  system.platform.timers.cancel(timer)
}

/** Removes the actor's timer with this `key`, which must exist. */
function removeTimer({ extras }: ActorCell, key: string): void {
  if (extras === null) return
  if (extras.timers instanceof Map) extras.timers.delete(key)
  else extras.timers = undefined
}

/** The timer of `scheduleOnce`. It belongs to no actor, and cannot be canceled. */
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

  onSystemTerminated(): void {
    this.system.platform.timers.cancel(this)
    this.system.deadLetters.drop(this.#message, this.#target, 'SystemTerminated')
  }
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

/** A hundred years. A longer delay suggests a wrong unit. */
const DELAY_MAX_MS = 3_155_760_000_000
