import type { Clock, TimerService, TimerTask } from './platform.ts'
import { allocateSlots } from '../base/ring.ts'
import { outOfRange } from '../base/errors.ts'

/** Starts a host timer, and returns a function that cancels it. */
export type HostTimer = (delayMs: number, fire: () => void) => () => void

/**
 * Runs any number of timers on one host timer, with a hierarchical timing wheel (Varghese and Lauck 1987, scheme 7).
 *
 * The outer wheel has a list per window of 2.56 seconds, and the inner wheel a list per tick of the current window. A
 * timer moves to its tick's list when its window begins. Most are canceled earlier, and the few active window lists
 * stay in the CPU cache. Each timer is its own list node, so starting and canceling allocate nothing. Deadlines beyond
 * one revolution share a list with nearer ones, and are reinserted.
 *
 * Reading the clock is the main cost, so timers of 100 ms or more are stamped with their deadlines in batches: at the
 * next tick, or when 1,024 are waiting. Most ask timeouts are canceled before that.
 *
 * A timer never fires early. Unless the event loop is busy, it fires at most one tick late, or two if it was batched.
 * Timers due together fire in deadline order, to the millisecond, and then in start order.
 *
 * The host timer stays armed when the wheel empties, so that sequential asks do not pay to rearm it. It fires within
 * 100 ms, so an empty wheel keeps the process alive no longer than that.
 */
export class TimerWheel implements TimerService {
  readonly #clock: Clock
  readonly #hostTimer: HostTimer
  /** The timer list of each tick in the current window, created on first use. */
  readonly #tickLists: (ListSentinel | undefined)[] = Array.from({ length: TICKS }, () => undefined)
  /** The timer list of each later window. */
  readonly #windowLists: (ListSentinel | undefined)[] = Array.from(
    { length: WINDOWS },
    () => undefined,
  )
  readonly #startedAt: number
  /**
   * The started tasks that have no deadline yet. An entry is stale unless its task's `slot` equals its index. Each
   * batch gets a new array, because the garbage collector must record every pointer from an old array to a young task.
   */
  #awaitingDeadline = allocateSlots(BATCH_MAX)
  #awaitingDeadlineCount = 0
  /** The current tick. All timers due at or before it have fired. */
  #currentTick = 0
  /** The window that contains `#currentTick`. */
  #currentWindow = 0
  /** The real deadlines of timers more than `AHEAD_MAX_MS` ahead, which are scheduled in steps. */
  readonly #farDeadlines = new Map<TimerTask, number>()
  #armedForTick = Infinity
  #cancelHostTimer: () => void = () => {}
  #isAssignmentScheduled = false

  constructor(clock: Clock, hostTimer: HostTimer) {
    this.#clock = clock
    this.#hostTimer = hostTimer
    this.#startedAt = clock.monotonicMs()
  }

  start(task: TimerTask, delayMs: number): void {
    if (task.slot >= 0) this.cancel(task)
    if (!(delayMs >= BATCHED_DELAY_MIN_MS && delayMs <= AHEAD_MAX_MS)) {
      if (!(delayMs >= 0)) throw outOfRange(`a timer's delay must be >= 0 ms, got ${delayMs}`)
      const now = this.#now()
      this.#schedule(task, now + delayMs, now)
      return
    }
    task.deadlineMs = Math.ceil(delayMs) | 0
    const place = this.#awaitingDeadlineCount++
    this.#awaitingDeadline[place] = task
    task.slot = place
    if (this.#awaitingDeadlineCount === BATCH_MAX) this.#assignDeadlines()
    else if (!this.#isAssignmentScheduled) this.#assignDeadlinesSoon()
  }

  cancel(task: TimerTask): void {
    if (task.slot !== LINKED) {
      task.slot = -1
      return
    }
    unlink(task)
    if (this.#farDeadlines.size > 0) this.#farDeadlines.delete(task)
  }

  running(): readonly TimerTask[] {
    const running = this.#awaitingDeadline
      .slice(0, this.#awaitingDeadlineCount)
      .filter((task, place) => (task as TimerTask).slot === place) as TimerTask[]
    for (const end of [...this.#tickLists, ...this.#windowLists]) {
      if (end === undefined) continue
      for (let task = end.next; task !== end; task = task.next as TimerTask) running.push(task)
    }
    return running
  }

  /** Returns the time until a running task is due, which is negative if overdue. */
  remainingMs(task: TimerTask): number {
    if (task.slot !== LINKED) return task.deadlineMs
    const now = Math.floor(this.#now())
    const farDue = this.#farDeadlines.get(task)
    return farDue === undefined ? (task.deadlineMs - now) | 0 : farDue - now
  }

  #assignDeadlinesSoon(): void {
    this.#isAssignmentScheduled = true
    this.#hostTimer(TICK_MS, () => {
      this.#isAssignmentScheduled = false
      this.#assignDeadlines()
    })
  }

  #assignDeadlines(): void {
    const unstamped = this.#awaitingDeadline
    const count = this.#awaitingDeadlineCount
    this.#awaitingDeadline = allocateSlots(BATCH_MAX)
    this.#awaitingDeadlineCount = 0
    const now = this.#now()
    for (let place = 0; place < count; place++) {
      const task = unstamped[place] as TimerTask
      if (task.slot === place) this.#schedule(task, now + task.deadlineMs, now)
    }
  }

  #schedule(task: TimerTask, deadlineMs: number, now: number): void {
    let due = Math.ceil(deadlineMs)
    if (due - now > AHEAD_MAX_MS) {
      this.#farDeadlines.set(task, due)
      due = Math.ceil(now) + AHEAD_MAX_MS
    }
    const tick = this.#insert(task, due)
    if (tick < this.#armedForTick) this.#armHostTimer(tick, now)
  }

  /** Links `task` into its list, and returns the tick at which it fires. `due` is in whole milliseconds. */
  #insert(task: TimerTask, due: number): number {
    // Round the deadline up to a tick that has not been processed yet.
    const tick = Math.max(this.#currentTick + 1, Math.ceil(due / TICK_MS))
    const window = Math.floor(tick / TICKS)
    task.deadlineMs = due | 0
    const end =
      window === this.#currentWindow
        ? (this.#tickLists[tick & (TICKS - 1)] ??= new ListSentinel())
        : (this.#windowLists[window & (WINDOWS - 1)] ??= new ListSentinel())
    link(end, task)
    return tick
  }

  #armHostTimer(tick: number, now: number): void {
    this.#cancelHostTimer()
    this.#armedForTick = tick
    const delayMs = Math.max(0, tick * TICK_MS - now)
    this.#cancelHostTimer = this.#hostTimer(Math.min(delayMs, HOST_DELAY_MAX_MS), () =>
      this.#advance(),
    )
  }

  #advance(): void {
    // Keep timers started by callbacks from arming the host timer. `#armForNext` does that at the end.
    this.#armedForTick = -Infinity
    const now = this.#now()
    const due = this.#collectDueUpTo(Math.floor(now / TICK_MS), Math.floor(now))
    // The sort is stable, so timers with the same deadline keep their start order.
    due.sort((a, b) => (a.deadlineMs - b.deadlineMs) | 0)
    const end = new ListSentinel()
    for (const task of due) link(end, task)
    try {
      // A callback may cancel or restart later tasks, which unlinks them from this list.
      while (end.next !== end) this.#fire(end.next, now)
    } finally {
      // If a task threw, the remaining due tasks fire at the next tick.
      while (end.next !== end) this.#deferToNextTick(end.next, now)
      this.#armedForTick = Infinity
      this.#armForNext()
    }
  }

  #fire(task: TimerTask, now: number): void {
    const farDue = this.#farDeadlines.size > 0 ? this.#farDeadlines.get(task) : undefined
    unlink(task)
    if (farDue === undefined) task.fire((now - task.deadlineMs) | 0)
    else {
      this.#farDeadlines.delete(task)
      this.#schedule(task, farDue, now)
    }
  }

  #deferToNextTick(task: TimerTask, now: number): void {
    unlink(task)
    this.#schedule(task, now, now)
  }

  /** Advances the wheel to `tick`, and removes and returns the tasks due by `now` (whole milliseconds). */
  #collectDueUpTo(tick: number, now: number): TimerTask[] {
    const due: TimerTask[] = []
    const window = Math.floor(tick / TICKS)
    const last = Math.min(tick, (this.#currentWindow + 1) * TICKS - 1)
    while (this.#currentTick < last) {
      this.#currentTick++
      this.#redistribute(this.#tickLists, this.#currentTick & (TICKS - 1), now, due)
    }
    // After a long pause, one revolution is enough to visit every window.
    let begun = Math.max(this.#currentWindow, window - WINDOWS)
    this.#currentTick = Math.max(this.#currentTick, tick)
    this.#currentWindow = Math.max(this.#currentWindow, window)
    while (begun < window) {
      begun++
      this.#redistribute(this.#windowLists, begun & (WINDOWS - 1), now, due)
    }
    return due
  }

  /** Empties a list, moving due tasks to `due` and reinserting the others. */
  #redistribute(
    lists: (ListSentinel | undefined)[],
    at: number,
    now: number,
    due: TimerTask[],
  ): void {
    const end = lists[at]
    if (end === undefined) return
    lists[at] = undefined
    for (let task = end.next; task !== end;) {
      const later = task.next as TimerTask
      // The 32-bit difference stays correct when the time wraps around after 49 days.
      const leftMs = (task.deadlineMs - now) | 0
      unlink(task)
      if (leftMs <= 0) due.push(task)
      else this.#insert(task, now + leftMs)
      task = later
    }
  }

  /** Arms the host timer for the next nonempty list. A window's list may have nothing due yet. */
  #armForNext(): void {
    const windowEnd = (this.#currentWindow + 1) * TICKS
    for (let tick = this.#currentTick + 1; tick < windowEnd; tick++) {
      if (hasTasks(this.#tickLists[tick & (TICKS - 1)]))
        return this.#armHostTimer(tick, this.#now())
    }
    for (let window = this.#currentWindow + 1; window <= this.#currentWindow + WINDOWS; window++) {
      if (hasTasks(this.#windowLists[window & (WINDOWS - 1)])) {
        return this.#armHostTimer(window * TICKS, this.#now())
      }
    }
  }

  /** Milliseconds since the wheel was made. */
  #now(): number {
    return this.#clock.monotonicMs() - this.#startedAt
  }
}

/** The sentinel of a circular list, which avoids special cases for the first and last task. */
class ListSentinel implements TimerTask {
  deadlineMs = 0
  slot = -1
  previous: TimerTask = this
  next: TimerTask = this
  fire(): void {}
}

function hasTasks(end: ListSentinel | undefined): boolean {
  return end !== undefined && end.next !== end
}

function link(end: ListSentinel, task: TimerTask): void {
  const last = end.previous
  task.previous = last
  task.next = end
  last.next = task
  end.previous = task
  task.slot = LINKED
}

function unlink(task: TimerTask): void {
  const previous = task.previous as TimerTask
  const next = task.next as TimerTask
  previous.next = next
  next.previous = previous
  task.previous = null
  task.next = null
  task.slot = -1
}

const TICK_MS = 10
/** The number of ticks per window. */
const TICKS = 256
/** The number of windows per revolution, which takes 44 minutes. */
const WINDOWS = 1_024
const BATCHED_DELAY_MIN_MS = 100
const BATCH_MAX = 1_024
const HOST_DELAY_MAX_MS = 100
/** Twelve days: half the 31-bit range of integers that V8 stores unboxed. */
const AHEAD_MAX_MS = 2 ** 30
/** The `slot` value of a task that is linked into a list. */
const LINKED = BATCH_MAX
