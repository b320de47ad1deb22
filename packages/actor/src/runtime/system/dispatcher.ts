import type { Clock, Executor } from '../../platform/platform.ts'
import { Ring } from '../../base/ring.ts'
import { Attempts } from '../ask/attempts.ts'
import type { SystemCore } from './system-core.ts'
import type { MessageTap } from './tap.ts'

/** The dispatcher's view of an actor. */
export interface Runnable {
  readonly parent?: unknown
  run(throughput: number): void
}

/** The dispatcher's view of a pending ask. */
export interface PendingAsk {
  /** False once the ask has settled. */
  readonly isPending: boolean
  /** Returns the ask's outcome, or a promise of it. */
  takeOutcome(): unknown
}

/**
 * Decides which actor runs next, and for how long.
 *
 * Actors with work wait in a queue. Each handles at most `throughput` messages per turn, and then goes to the back, so
 * none starves another. A run of turns yields to I/O and timers after `budgetMs`.
 *
 * An idle dispatcher wakes in a microtask (46 ns). After spending its budget, it continues through `afterIo`, because a
 * microtask would starve I/O. Actors and promises that keep waking each other produce endless short runs, so the budget
 * also applies across runs, and is checked every few starts.
 *
 * Reading the clock costs as much as five messages. Each run first reads it after every message, and lengthens that
 * interval, the stride, while messages are cheap. A turn longer than the stride runs in slices. If the budget ends
 * between slices, the turn resumes after I/O. Once handlers have been slow for `BURST_MS`, each slow turn that delays
 * other actors halves the turn length. Shorter bursts keep full turns, so that they finish before a later stop.
 *
 * When slow runs are frequent, each is followed by several event loop iterations, for at most the run's duration.
 * Node.js accepts one connection per iteration, so requests would otherwise wait in the kernel, where they cannot be
 * rejected. The next run may take as long as that I/O did, so that new requests do not starve admitted ones.
 *
 * While handlers are slow or the queue is long, system actors use an urgent queue. Each gets a full turn before every
 * ordinary actor, under the same budget. Otherwise an overloaded node would miss heartbeats and lose its node lease.
 * System actors already queued behind slow handlers are promoted to the urgent queue between runs, at most every
 * `PROMOTE_MS`.
 */
export class Dispatcher {
  readonly system: SystemCore
  /** The actor whose turn it is; null between turns. */
  current: Runnable | null = null
  /** Messages handled by all actors of the system so far. */
  processedCount = 0
  /** The number of dispatcher runs so far. The process may have slept between two runs. */
  runCount = 0
  /** The largest mailbox size seen at the start of a turn. */
  mailboxHighWater = 0
  /** Intercepts every message, if the system has an observer or `messageCheck`. */
  tap: MessageTap | null = null
  /** Kept here because a sharded actor reads it for each message. */
  readonly attempts: Attempts
  /** An app's `actor()`s. They use the urgent queue like system actors, but slow handlers shorten their turns. */
  readonly appActors: WeakSet<Runnable> = new WeakSet()

  readonly #clock: Clock
  readonly #executor: Executor
  readonly #throughput: number
  readonly #budgetMs: number
  /**
   * Whether the clock is virtual, and stands still during turns. It is then read as rarely as possible, because test
   * kits count readings to detect loops.
   */
  #isClockVirtual: boolean
  readonly #queue = new Ring()
  readonly #urgentQueue = new Ring()
  /** How many urgent actors run before the next ordinary actor. Negative if not yet counted. */
  #urgentTurnsLeft = -1
  #isRunScheduled = false
  /** The wake-ups left until the next clock reading. `#wakeUpsPerClockRead` is the full interval. */
  #wakeUpsUntilClockRead = 1
  #wakeUpsPerClockRead = 1
  #wakeUpClockReadAt = -Infinity
  /** When the dispatcher last resumed, or was woken, after I/O. */
  #resumedAfterIoAt = -Infinity
  /** Whether `onIo` was called since the last clock reading for a wake-up. */
  #hasSeenIo = false
  /**
   * The duration of the run at `#resumedAfterIoAt` if it was slow. `#ioPollCount` counts the event loop iterations
   * since.
   */
  #slowRunMs = 0
  #ioPollCount = 0
  /**
   * A load score that rises with slow runs and falls with fast ones. Below `LOAD_SCORE_MIN`, messages never wait for
   * extra I/O polling.
   */
  #loadScore = 0
  /**
   * Whether actors were still queued after the run at `#resumedAfterIoAt`. If not, the time since may have been idle.
   */
  #hadWorkLeft = false
  /** When to move queued system actors to the urgent queue, if the backlog lasts. */
  #nextPromotionAt = 0
  /** The number of messages between clock readings. `#turnLength` is the current message limit per turn. */
  #messagesPerClockRead = 1
  #turnLength: number
  /**
   * The actor whose turn is interrupted for a clock reading. `#messagesLeftInTurn` is the turn's remaining message
   * count.
   */
  #interruptedActor: Runnable | null = null
  #messagesLeftInTurn = 0
  /**
   * Recent milliseconds spent in slow handlers, capped at twice `BURST_MS`. From `BURST_MS` on, slow turns halve
   * `#turnLength` if other actors wait. Time in fast handlers is subtracted while `#turnLength` is at its maximum.
   */
  #slowHandlerDebtMs = 0
  /**
   * The total time spent in slow handlers. Below `BURST_MS`, I/O never interrupts a turn, which short tests with
   * unoptimized handlers rely on.
   */
  #totalSlowHandlerMs = 0
  #isTurnSlow = false
  /** The ask that scheduled the next run through `wakeForAsk`. */
  #fastPathAsk: PendingAsk | undefined = undefined
  /**
   * Whether `wakeForAsk` may use its fast path. It is disabled until after I/O if the last ask got no immediate reply
   * or left other work queued, because it then costs more than it saves.
   */
  #isAskFastPathOn = true
  readonly #drain = (): void => this.#run(this.#budgetMs)
  readonly #drainAfterIo = (): void => {
    const now = this.#clock.monotonicMs()
    const ioMs = this.#slowRunMs > 0 ? now - this.#resumedAfterIoAt - this.#slowRunMs : 0
    if (
      ioMs < this.#slowRunMs &&
      this.#ioPollCount++ < POLLS_PER_MS * Math.min(this.#slowRunMs, SHARE_MS_MAX)
    )
      return this.#executor.afterIo(this.#drainAfterIo)
    this.#resumedAfterIoAt = now
    this.#isAskFastPathOn = true
    if (!this.#hadWorkLeft) this.#nextPromotionAt = now + PROMOTE_MS
    else if (now >= this.#nextPromotionAt) this.#promoteSystemActors(now)
    const shareMs = this.#hadWorkLeft ? Math.min(ioMs, SHARE_MS_MAX) : 0
    this.#run(Math.max(this.#budgetMs, shareMs))
    this.#hadWorkLeft = this.#isRunScheduled
    const tookMs = this.#clock.monotonicMs() - now
    // A coarse real clock can be mistaken for a virtual one at construction.
    if (tookMs > 0) this.#isClockVirtual = false
    const isSlow = tookMs >= SLOW_MS
    this.#loadScore = Math.min(
      Math.max(this.#loadScore + (isSlow ? 1 : -0.25), 0),
      2 * LOAD_SCORE_MIN,
    )
    this.#slowRunMs = isSlow && this.#loadScore >= LOAD_SCORE_MIN ? tookMs : 0
    this.#ioPollCount = 0
  }
  /**
   * Runs the fast path of `wakeForAsk`. It handles only one message, so that callers resume in the order of their
   * replies.
   */
  readonly #runAskFastPath = (): unknown => {
    this.runCount++
    const ask = this.#fastPathAsk as PendingAsk
    this.#fastPathAsk = undefined
    const actor = this.#queue.take() as Runnable | undefined
    if (actor !== undefined) {
      this.current = actor
      try {
        actor.run(1)
      } catch (error) {
        // This is a runtime bug, so throw it separately instead of failing the ask.
        this.#executor.soon(() => {
          throw error
        })
      }
      this.current = null
    }
    if (this.#queue.isEmpty && this.#urgentQueue.isEmpty) this.#isRunScheduled = false
    else this.#executor.soon(this.#drain)
    this.#isAskFastPathOn = !ask.isPending && !this.#isRunScheduled
    return ask.takeOutcome()
  }

  constructor(
    system: SystemCore,
    clock: Clock,
    executor: Executor,
    throughput: number,
    budgetMs: number,
  ) {
    this.system = system
    this.#clock = clock
    this.attempts = new Attempts(clock)
    this.#executor = executor
    this.#throughput = throughput
    this.#turnLength = throughput
    this.#budgetMs = budgetMs
    this.#isClockVirtual = clock.monotonicMs() === clock.monotonicMs()
  }

  /** Queues an actor that has work. The caller ensures that it is not already queued. */
  schedule(actor: Runnable): void {
    if (this.#messagesLeftInTurn > 0 && actor === this.current) this.#interruptedActor = actor
    else if (!this.#queue.isEmpty && this.#isUrgent(actor)) this.#urgentQueue.push(actor)
    else this.#queue.push(actor)
    if (!this.#isRunScheduled) {
      this.#isRunScheduled = true
      if (this.#mayRunBeforeIo()) this.#executor.soon(this.#drain)
      else this.#executor.afterIo(this.#drainAfterIo)
    }
  }

  /**
   * Wakes an idle dispatcher for an ask that is about to be sent, and returns a promise of its outcome. Waking needs a
   * promise anyway, and most actors reply immediately, so the ask saves its own promise and timer. Returns undefined if
   * this fast path does not apply.
   */
  wakeForAsk(ask: PendingAsk): Promise<unknown> | undefined {
    const executor = this.#executor
    if (this.#isRunScheduled || !this.#isAskFastPathOn || executor.soonFor === undefined)
      return undefined
    this.#isRunScheduled = true
    if (this.#mayRunBeforeIo()) {
      this.#fastPathAsk = ask
      return executor.soonFor(this.#runAskFastPath)
    }
    executor.afterIo(this.#drainAfterIo)
    return undefined
  }

  /**
   * Reports that the event loop has just delivered I/O. Unless runs have been slow, the next wake-up starts a new
   * budget, and so need not wait for the end of the loop's iteration. A virtual clock ignores this.
   */
  onIo(): void {
    this.#hasSeenIo = !this.#isClockVirtual && this.#loadScore === 0
  }

  #isUrgent(actor: Runnable): boolean {
    return (
      this.#queue.size > (this.#turnLength < this.#throughput ? 0 : QUEUE_LONG) &&
      this.#mayOvertake(actor)
    )
  }

  #mayOvertake(actor: Runnable): boolean {
    return actor.parent === this.system.systemGuardian && this.#executor.choose === undefined
  }

  /**
   * Moves queued system actors to the urgent queue. Searches only the front, because beyond `QUEUE_LONG`, `schedule`
   * has already done so.
   */
  #promoteSystemActors(now: number): void {
    this.#nextPromotionAt = now + PROMOTE_MS
    const others: Runnable[] = []
    for (let count = Math.min(this.#queue.size, QUEUE_LONG + 1); count > 0; count--) {
      const actor = this.#queue.take() as Runnable
      if (this.#mayOvertake(actor)) this.#urgentQueue.push(actor)
      else others.push(actor)
    }
    while (others.length > 0) this.#queue.pushFront(others.pop())
  }

  /** Picks the next actor: every urgent actor, then one ordinary actor, and so on. */
  #takeNextActor(): Runnable | undefined {
    if (this.#executor.choose !== undefined) this.#rotateToChosenActor()
    if (this.#urgentTurnsLeft < 0 || this.#queue.isEmpty)
      this.#urgentTurnsLeft = this.#urgentQueue.size
    const isUrgent = this.#urgentTurnsLeft-- > 0
    this.#isTurnSlow = false
    this.#messagesLeftInTurn = isUrgent ? this.#throughput : this.#turnLength
    return (isUrgent ? this.#urgentQueue : this.#queue).take() as Runnable | undefined
  }

  #mayRunBeforeIo(): boolean {
    if (--this.#wakeUpsUntilClockRead > 0) return true
    const now = this.#clock.monotonicMs()
    const tookMs = now - this.#wakeUpClockReadAt
    this.#wakeUpClockReadAt = now
    if (tookMs > this.#budgetMs) {
      if (this.#wakeUpsPerClockRead > 1) this.#wakeUpsPerClockRead >>= 1
    } else if (tookMs * 4 < this.#budgetMs) {
      this.#wakeUpsPerClockRead = Math.min(
        this.#wakeUpsPerClockRead * 2,
        this.#isClockVirtual ? STRIDE_MAX : TURNS_MAX,
      )
    }
    this.#wakeUpsUntilClockRead = this.#wakeUpsPerClockRead
    if (this.#hasSeenIo) this.#resumedAfterIoAt = now
    this.#hasSeenIo = false
    return now - this.#resumedAfterIoAt < this.#budgetMs
  }

  #run(budgetMs: number): void {
    this.runCount++
    // The budget begins at the first clock reading, so short runs need none.
    let readAt = -1
    let endsAt = Infinity
    let left = (this.#messagesPerClockRead = this.#isClockVirtual ? STRIDE_MAX : 1)
    const leastSlice = this.#isClockVirtual ? this.#throughput : 1
    const leastCount = this.#isClockVirtual ? 1 : STRIDE_MAX / TURNS_MAX
    try {
      for (;;) {
        const actor =
          this.#interruptedActor === null ? this.#takeNextActor() : this.#interruptedActor
        if (actor === undefined) break
        const before = this.processedCount
        const slice = Math.min(
          this.#messagesLeftInTurn,
          Math.max(this.#messagesPerClockRead, leastSlice),
        )
        this.#messagesLeftInTurn -= slice
        this.#interruptedActor = null
        this.current = actor
        actor.run(slice)
        // A turn always counts, also if it only handled signals and timers.
        left -= Math.max(this.processedCount - before, leastCount)
        // Skip the clock if no actor is waiting, which keeps sequential asks cheap.
        if (
          left > 0 ||
          (this.#interruptedActor === null && this.#queue.isEmpty && this.#urgentQueue.isEmpty)
        )
          continue
        const now = this.#clock.monotonicMs()
        if (readAt < 0) endsAt = now + budgetMs
        else this.#adaptToHandlerSpeed(now - readAt, now >= endsAt)
        readAt = now
        left = this.#messagesPerClockRead
        if (
          now >= endsAt &&
          (this.#interruptedActor === null || this.#totalSlowHandlerMs >= BURST_MS)
        ) {
          if (this.appActors.has(actor))
            this.#messagesLeftInTurn = Math.min(this.#messagesLeftInTurn, this.#turnLength)
          this.current = null
          this.#executor.afterIo(this.#drainAfterIo)
          return
        }
      }
    } catch (error) {
      // Cells catch their behaviors' errors, so this is a bug in the runtime or logger. Keep the other actors running.
      this.current = null
      this.#executor.afterIo(this.#drainAfterIo)
      throw error
    }
    this.current = null
    this.#messagesLeftInTurn = 0
    this.#isRunScheduled = false
  }

  /** Rotates the queue until the actor chosen by the executor is first. */
  #rotateToChosenActor(): void {
    const { size } = this.#queue
    const place = size > 1 ? (this.#executor.choose?.(size) ?? 0) : 0
    for (let i = 0; i < place; i++) this.#queue.push(this.#queue.take())
  }

  /** Adjusts the stride and turn length. `tookMs` is the time between the last two clock readings. */
  #adaptToHandlerSpeed(tookMs: number, isBudgetSpent: boolean): void {
    if (tookMs > this.#budgetMs || (isBudgetSpent && this.#interruptedActor !== null)) {
      this.#messagesPerClockRead = 1
      const isDue = !this.#isTurnSlow && this.#slowHandlerDebtMs >= BURST_MS
      this.#isTurnSlow = true
      this.#totalSlowHandlerMs += tookMs
      this.#slowHandlerDebtMs = Math.min(
        this.#slowHandlerDebtMs + Math.max(tookMs, this.#budgetMs),
        2 * BURST_MS,
      )
      if (isDue && this.#turnLength > 1 && this.#queue.size + this.#urgentQueue.size > 0)
        this.#turnLength >>= 1
    } else if (tookMs * 4 < this.#budgetMs) {
      if (this.#slowHandlerDebtMs > 0 && this.#turnLength === this.#throughput)
        this.#slowHandlerDebtMs -= tookMs
      if (this.#interruptedActor === null)
        this.#turnLength = Math.min(this.#throughput, this.#turnLength * 2)
      if (this.#messagesPerClockRead === STRIDE_MAX) return
      // Within a turn the stride grows faster, because the messages of one actor tend to cost alike.
      const growth = Math.min(this.#interruptedActor === null ? 2 : 8, this.#budgetMs / 2 / tookMs)
      this.#messagesPerClockRead = Math.min(STRIDE_MAX, this.#messagesPerClockRead * growth) | 0
    }
  }
}

/** The maximum number of messages between clock readings. `TURNS_MAX` limits the turns likewise. */
const STRIDE_MAX = 128
const TURNS_MAX = 32
const BURST_MS = 100
const POLLS_PER_MS = 4
const SLOW_MS = 1
const LOAD_SCORE_MIN = 8
const SHARE_MS_MAX = 20
const QUEUE_LONG = 256
const PROMOTE_MS = 50
