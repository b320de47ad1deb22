import type { Clock, TimerService, TimerTask } from '../platform.ts'
import { slots } from '../mailbox/ring.ts'
import { outOfRange } from '../errors.ts'

/** Asks the host for one call after a delay; returns how to take it back. */
export type HostTimer = (delayMs: number, fire: () => void) => () => void

/**
 * Any number of timers on one timer of the host.
 *
 * Intuition: a clock with two hands. The small one goes from window to window, each 2.56 seconds
 * long, the other through the ticks of the current window. A timer lies in the list of its window, and
 * moves into that of its tick when the window begins: most are cancelled before, and adding to one of
 * few lists touches memory that is at hand, while each of thousands would have to be fetched. Starting
 * and cancelling are a few pointer moves, and a timer is its own list node, so nothing is allocated.
 * Deadlines more than a turn of the small hand away share their window with nearer ones and go round.
 *
 * Reading the clock costs more than all the rest, so timers of 100 ms and more are not stamped with a
 * deadline when they start but many together: at the next tick, or when there are a thousand. Most of
 * them, those of asks, are cancelled before that.
 *
 * A timer never fires early; it fires at most one tick late (two when it was stamped later), unless
 * the loop is busy. Timers that fire together do so by their deadlines, to the millisecond, and for
 * the same one in the order they were started in.
 *
 * The host's timer is not taken back when the wheel empties, because an ask after an ask would pay
 * for arming it each time. It looks after at most 100 ms whether there is still something to wait
 * for, so that an empty wheel does not keep the process alive for longer than that.
 * Source: Varghese and Lauck 1987, hierarchical timing wheels, scheme 7.
 */
export class TimerWheel implements TimerService {
  readonly #clock: Clock
  readonly #hostTimer: HostTimer
  /** Lists with an end of their own, made when they are first used: for each tick of the current window. */
  readonly #ticks: (End | undefined)[] = Array.from({ length: TICKS }, () => undefined)
  /** And for each later window. */
  readonly #windows: (End | undefined)[] = Array.from({ length: WINDOWS }, () => undefined)
  readonly #startedAt: number
  /**
   * Started and not yet stamped, each at the place that its `slot` says; an entry whose task says
   * something else was cancelled or started again. A new array each time: what is young can point to
   * what is young for free, while the garbage collector has to be told of each pointer from old to young.
   */
  #unstamped = slots(STAMPED_TOGETHER_MAX)
  #unstampedCount = 0
  /** The tick the hand stands at: all timers due at or before it have fired. */
  #tick = 0
  /** The window that this tick lies in. */
  #window = 0
  /** Where those are due that lie more than `AHEAD_MAX_MS` ahead; they are placed in steps. */
  readonly #far = new Map<TimerTask, number>()
  #armedForTick = Infinity
  #disarm: () => void = () => {}
  #willStamp = false

  constructor(clock: Clock, hostTimer: HostTimer) {
    this.#clock = clock
    this.#hostTimer = hostTimer
    this.#startedAt = clock.monotonicMs()
  }

  start(task: TimerTask, delayMs: number): void {
    if (task.slot >= 0) this.cancel(task)
    if (!(delayMs >= STAMPED_LATER_MS && delayMs <= AHEAD_MAX_MS)) {
      if (!(delayMs >= 0)) throw outOfRange(`a timer's delay must be >= 0 ms, got ${delayMs}`)
      const now = this.#now()
      this.#place(task, now + delayMs, now)
      return
    }
    task.deadlineMs = Math.ceil(delayMs) | 0
    const place = this.#unstampedCount++
    this.#unstamped[place] = task
    task.slot = place
    if (this.#unstampedCount === STAMPED_TOGETHER_MAX) this.#stampAll()
    else if (!this.#willStamp) this.#stampSoon()
  }

  cancel(task: TimerTask): void {
    if (task.slot !== LINKED) {
      task.slot = -1
      return
    }
    unlink(task)
    if (this.#far.size > 0) this.#far.delete(task)
  }

  running(): readonly TimerTask[] {
    const running = this.#unstamped
      .slice(0, this.#unstampedCount)
      .filter((task, place) => (task as TimerTask).slot === place) as TimerTask[]
    for (const end of [...this.#ticks, ...this.#windows]) {
      if (end === undefined) continue
      for (let task = end.next; task !== end; task = task.next as TimerTask) running.push(task)
    }
    return running
  }

  /** The time until a running task is due; negative if it is overdue. */
  remainingMs(task: TimerTask): number {
    if (task.slot !== LINKED) return task.deadlineMs
    const now = Math.floor(this.#now())
    const farDue = this.#far.get(task)
    return farDue === undefined ? (task.deadlineMs - now) | 0 : farDue - now
  }

  #stampSoon(): void {
    this.#willStamp = true
    this.#hostTimer(TICK_MS, () => {
      this.#willStamp = false
      this.#stampAll()
    })
  }

  #stampAll(): void {
    const unstamped = this.#unstamped
    const count = this.#unstampedCount
    this.#unstamped = slots(STAMPED_TOGETHER_MAX)
    this.#unstampedCount = 0
    const now = this.#now()
    for (let place = 0; place < count; place++) {
      const task = unstamped[place] as TimerTask
      if (task.slot === place) this.#place(task, now + task.deadlineMs, now)
    }
  }

  #place(task: TimerTask, deadlineMs: number, now: number): void {
    let due = Math.ceil(deadlineMs)
    if (due - now > AHEAD_MAX_MS) {
      this.#far.set(task, due)
      due = Math.ceil(now) + AHEAD_MAX_MS
    }
    const tick = this.#put(task, due)
    if (tick < this.#armedForTick) this.#arm(tick, now)
  }

  /** Returns the tick that `task` fires with. `due`: whole milliseconds. */
  #put(task: TimerTask, due: number): number {
    // The tick that begins at or after the deadline; at the earliest the next one the hand visits.
    const tick = Math.max(this.#tick + 1, Math.ceil(due / TICK_MS))
    const window = Math.floor(tick / TICKS)
    task.deadlineMs = due | 0
    const end =
      window === this.#window
        ? (this.#ticks[tick & (TICKS - 1)] ??= new End())
        : (this.#windows[window & (WINDOWS - 1)] ??= new End())
    link(end, task)
    return tick
  }

  #arm(tick: number, now: number): void {
    this.#disarm()
    this.#armedForTick = tick
    const delayMs = Math.max(0, tick * TICK_MS - now)
    this.#disarm = this.#hostTimer(Math.min(delayMs, LOOK_MS), () => this.#advance())
  }

  #advance(): void {
    // Whoever is started meanwhile need not be the next one: that is found out at the end.
    this.#armedForTick = -Infinity
    const now = this.#now()
    const due = this.#moveTo(Math.floor(now / TICK_MS), Math.floor(now))
    // Lists keep the order they were started in, and so does sorting for those of one millisecond.
    due.sort((a, b) => (a.deadlineMs - b.deadlineMs) | 0)
    const end = new End()
    for (const task of due) link(end, task)
    try {
      // One that fires may cancel or restart those behind it: they leave the list then.
      while (end.next !== end) this.#fire(end.next, now)
    } finally {
      // Also after a task that throws: those behind it are due as well, and fire with the next tick.
      while (end.next !== end) this.#fireLater(end.next, now)
      this.#armedForTick = Infinity
      this.#armForNext()
    }
  }

  #fire(task: TimerTask, now: number): void {
    const farDue = this.#far.size > 0 ? this.#far.get(task) : undefined
    unlink(task)
    if (farDue === undefined) task.fire((now - task.deadlineMs) | 0)
    else {
      this.#far.delete(task)
      this.#place(task, farDue, now)
    }
  }

  #fireLater(task: TimerTask, now: number): void {
    unlink(task)
    this.#place(task, now, now)
  }

  /** Moves the hands to `tick`, and takes out what is due by `now`, in whole milliseconds. */
  #moveTo(tick: number, now: number): TimerTask[] {
    const due: TimerTask[] = []
    const window = Math.floor(tick / TICKS)
    const last = Math.min(tick, (this.#window + 1) * TICKS - 1)
    while (this.#tick < last) {
      this.#tick++
      this.#sort(this.#ticks, this.#tick & (TICKS - 1), now, due)
    }
    // After a long sleep one turn visits every window there is.
    let begun = Math.max(this.#window, window - WINDOWS)
    this.#tick = Math.max(this.#tick, tick)
    this.#window = Math.max(this.#window, window)
    while (begun < window) {
      begun++
      this.#sort(this.#windows, begun & (WINDOWS - 1), now, due)
    }
    return due
  }

  /** Empties a list: what is due, and what has to wait on in another one. */
  #sort(lists: (End | undefined)[], at: number, now: number, due: TimerTask[]): void {
    const end = lists[at]
    if (end === undefined) return
    lists[at] = undefined
    for (let task = end.next; task !== end;) {
      const later = task.next as TimerTask
      // The difference is right even after the 49 days in which a number of 32 bits comes round.
      const leftMs = (task.deadlineMs - now) | 0
      unlink(task)
      if (leftMs <= 0) due.push(task)
      else this.#put(task, now + leftMs)
      task = later
    }
  }

  /** Looks ahead for the next list with something in it; a window may turn out to be a wake-up in vain. */
  #armForNext(): void {
    const windowEnd = (this.#window + 1) * TICKS
    for (let tick = this.#tick + 1; tick < windowEnd; tick++) {
      if (hasTasks(this.#ticks[tick & (TICKS - 1)])) return this.#arm(tick, this.#now())
    }
    for (let window = this.#window + 1; window <= this.#window + WINDOWS; window++) {
      if (hasTasks(this.#windows[window & (WINDOWS - 1)])) {
        return this.#arm(window * TICKS, this.#now())
      }
    }
  }

  /** Milliseconds since the wheel was made. */
  #now(): number {
    return this.#clock.monotonicMs() - this.#startedAt
  }
}

/** Closes a list to a ring, so that no task in it has to ask whether it is the first or the last. */
class End implements TimerTask {
  deadlineMs = 0
  slot = -1
  previous: TimerTask = this
  next: TimerTask = this
  fire(): void {}
}

function hasTasks(end: End | undefined): boolean {
  return end !== undefined && end.next !== end
}

function link(end: End, task: TimerTask): void {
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
/** In a window. */
const TICKS = 256
/** 44 minutes. */
const WINDOWS = 1_024
const STAMPED_LATER_MS = 100
const STAMPED_TOGETHER_MAX = 1_024
const LOOK_MS = 100
/** Twelve days: half of what fits into the 31 bits that numbers without a box of their own have. */
const AHEAD_MAX_MS = 2 ** 30
/** What the `slot` of a task says that lies in a list. */
const LINKED = STAMPED_TOGETHER_MAX
