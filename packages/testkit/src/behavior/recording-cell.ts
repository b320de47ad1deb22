import {
  ActorError,
  type ActorFailed,
  type ActorRef,
  type Askable,
  type AskOptions,
  type Behavior,
  Behaviors,
  type ReceiveTimeoutOptions,
  type SpawnOptions,
  type StashBuffer,
  type TimerScheduler,
} from '@troupe/actor'
import {
  ActorCell,
  asBehavior,
  isUnknownMessage,
  type Kind,
  type Special,
  SystemMessage,
  untold,
  typeOf,
} from '@troupe/actor/spi'
import { TestKitError } from '../errors.ts'
import { show } from '../matching.ts'
import type { BehaviorWorld } from './behavior-world.ts'
import type { Effect, TimerMode } from './effects.ts'
import { recordingStash, ReplyRef } from './recording-facilities.ts'

/**
 * A real cell that notes what its behavior does through the context, and does nothing by itself: what
 * it is told waits until the test takes it out or lets it be handled, and its behavior starts when
 * the test says so. Its children are of the same kind; most of them never start.
 */
export class RecordingCell extends ActorCell {
  /** What it was told and has not handled, oldest first. */
  readonly waiting: unknown[] = []
  /** What its behavior did and the test has not looked at, oldest first. */
  readonly effects: Effect<unknown>[] = []
  /** All children so far by name, those that have stopped included; of several with one name the last. */
  readonly family: Map<string, RecordingCell> = new Map()
  /** What the last handler returned. */
  returned: unknown = Behaviors.same
  /** What handles the next message, as far as handlers returned it. */
  behavior: Behavior<unknown> = Behaviors.same
  readonly #world: BehaviorWorld
  #initial: Kind | undefined
  #isStarted = false
  #fatal: { readonly cause: unknown } | undefined

  constructor(world: BehaviorWorld, parent: ActorCell, name: string) {
    super(parent.dispatcher, parent, name, parent.system.nextUid())
    this.#world = world
  }

  // ---- what the test does ----

  /** Starts `kind`, by default what it was spawned with. */
  start(kind: Kind | undefined = this.#initial): void {
    this.#isStarted = true
    this.behavior = asBehavior(kind ?? { tag: 'same' })
    this.turn(() => super.tellSystem(new SystemMessage('Start', undefined, kind)))
  }

  /** Starts it if nobody did. */
  startOnce(): void {
    if (!this.#isStarted) this.start()
  }

  /**
   * Lets `work` happen and everything that follows from it. Throws what stops the actor, and
   * ASYNC_HANDLER when a handler returned a promise.
   */
  turn(work: () => void): void {
    this.#begin(work)
    this.#world.drain()
    if (this.isAwaiting) {
      throw new TestKitError(
        'ASYNC_HANDLER',
        `a handler of ${this.path} returned a promise; use await kit.runAsync(message)`,
      )
    }
    this.#throwFatal()
  }

  /** The same for handlers that return promises; waits at most `waitMs` of real time for each step of them. */
  async turnAsync(work: () => void, waitMs: number): Promise<void> {
    this.#begin(work)
    if (!(await this.#world.drainUntil(() => !this.isAwaiting, waitMs))) {
      throw new TestKitError(
        'EXPECTATION_FAILED',
        `expected the async handler of ${this.path} to finish, but its promise was still open after ${waitMs} ms of real time`,
      )
    }
    this.#throwFatal()
  }

  /** Lets `cause` put something into our mailbox, and handles that at once, ahead of what waits. */
  play(cause: () => void): void {
    this.turn(() => this.handleWhatComesOf(cause))
  }

  handleWhatComesOf(cause: () => void): void {
    const before = this.waiting.length
    cause()
    this.#world.drain()
    for (const entry of this.waiting.splice(before)) super.enqueue(entry)
  }

  handle(message: unknown): void {
    super.enqueue(message)
  }

  get isAwaiting(): boolean {
    return this.extras?.held === 'Awaiting'
  }

  #begin(work: () => void): void {
    if (this.isTerminated) {
      throw new TestKitError(
        'ACTOR_STOPPED',
        `${this.path} has stopped and handles no more messages`,
      )
    }
    if (this.isAwaiting) {
      throw new TestKitError('ASYNC_HANDLER', `an async handler of ${this.path} is still running`)
    }
    this.returned = Behaviors.same
    work()
  }

  #throwFatal(): void {
    const fatal = this.#fatal
    this.#fatal = undefined
    if (fatal !== undefined) throw fatal.cause
  }

  onFailed({ cause, decision }: ActorFailed): void {
    if (decision === 'Stop') this.#fatal = { cause }
    else this.#note({ type: 'Failed', cause, decision })
  }

  // ---- what the runtime does ----

  override enqueue(entry: unknown): void {
    if (this.isTerminated || entry === undefined) super.enqueue(entry)
    else this.waiting.push(entry)
  }

  override newChild(name: string): ActorCell {
    const child = new RecordingCell(this.#world, this, name)
    this.family.set(name, child)
    return child
  }

  override install(kind: Kind): void {
    if (this.#isStarted) super.install(kind)
    else this.#initial = kind
  }

  override tellSystem(message: SystemMessage): void {
    if (message.type === 'Start') this.#initial = message.detail as Kind
    else super.tellSystem(message)
  }

  override become(next: unknown, message: unknown): boolean {
    if (!(next instanceof Promise)) {
      this.returned = isUnknownMessage(next, message) ? Behaviors.unhandled : next
      if (this.returned !== Behaviors.same && this.returned !== Behaviors.unhandled) {
        this.behavior = next as Behavior<unknown>
      }
    }
    return super.become(next, message)
  }

  override putBack(messages: readonly unknown[]): void {
    if (messages.length > 0) this.#note({ type: 'Unstashed', messages: messages.map(untold) })
    super.putBack(messages)
  }

  // ---- the context ----

  override spawn<C>(behavior: Behavior<C>, name?: string, options?: SpawnOptions<C>): ActorRef<C> {
    const ref = super.spawn(behavior, name, options)
    this.#note({
      type: name === undefined ? 'SpawnedAnonymous' : 'Spawned',
      name: (ref as unknown as ActorCell).name,
      ref,
      behavior,
      options: options as SpawnOptions<never> | undefined,
    })
    return ref
  }

  override stop(child: ActorRef<never>): void {
    super.stop(child)
    this.#note({ type: 'Stopped', ref: child })
  }

  override watch(ref: ActorRef<never>): void {
    super.watch(ref)
    this.#note({ type: 'Watched', ref })
  }

  override watchWith(ref: ActorRef<never>, message: unknown): void {
    super.watchWith(ref, message)
    this.#note({ type: 'WatchedWith', ref, message })
  }

  override unwatch(ref: ActorRef<never>): void {
    super.unwatch(ref)
    this.#note({ type: 'Unwatched', ref })
  }

  override get timers(): TimerScheduler<unknown> {
    const timers = super.timers
    const recorded =
      (mode: TimerMode, start: keyof TimerScheduler<unknown> & `start${string}`) =>
      (key: string, message: unknown, delayMs: number, firstMs: number = delayMs): void => {
        const initialDelayMs = mode === 'Single' ? delayMs : firstMs
        const replaced = timers.isTimerActive(key)
        const timer = { key, message, mode, delayMs, initialDelayMs, replaced }
        this.#noteTimer(
          (fire) => ({ type: 'TimerScheduled', ...timer, fire }),
          () => timers[start](key, message, delayMs, initialDelayMs),
        )
      }
    return {
      startSingleTimer: recorded('Single', 'startSingleTimer'),
      startTimerWithFixedDelay: recorded('FixedDelay', 'startTimerWithFixedDelay'),
      startTimerAtFixedRate: recorded('FixedRate', 'startTimerAtFixedRate'),
      isTimerActive: (key) => timers.isTimerActive(key),
      cancel: (key) => {
        timers.cancel(key)
        this.#note({ type: 'TimerCancelled', key })
      },
      cancelAll: () => {
        timers.cancelAll()
        this.#note({ type: 'AllTimersCancelled' })
      },
    }
  }

  override setReceiveTimeout(
    delayMs: number,
    message: unknown,
    options?: ReceiveTimeoutOptions<never>,
  ): void {
    this.#noteTimer(
      (fire) => ({ type: 'ReceiveTimeoutSet', delayMs, message, fire }),
      () => super.setReceiveTimeout(delayMs, message, options),
    )
  }

  override cancelReceiveTimeout(): void {
    super.cancelReceiveTimeout()
    this.#note({ type: 'ReceiveTimeoutCancelled' })
  }

  override scheduleOnce<T>(delayMs: number, target: ActorRef<T>, message: T): void {
    this.#noteTimer(
      (fire) => ({ type: 'Scheduled', delayMs, target, message, fire }),
      () => super.scheduleOnce(delayMs, target, message),
    )
  }

  /** Makes the load of a stored behavior wait for the test, because `create` cannot await it. */
  override giveBack(kept: Special): void {
    if (kept.type === 'Signal') this.tellSpecial(kept)
    else super.giveBack(kept)
  }

  override stash(capacity: number): StashBuffer<unknown> {
    return recordingStash(super.stash(capacity), (effect) => this.#note(effect))
  }

  override messageAdapter<R>(adapt: (reply: R) => unknown): ActorRef<R> {
    const ref = super.messageAdapter(adapt)
    this.#note({ type: 'MessageAdapterCreated', ref })
    return ref
  }

  protected override askOther(
    target: Askable<unknown>,
    create: (replyTo: ActorRef<unknown>) => unknown,
    { timeoutMs }: AskOptions,
    onReply: (reply: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    const replyTo = new ReplyRef(this, `$ask${this.extra().nameless++}`, onReply, onError)
    const question = create(replyTo)
    const fail = (error: unknown): void =>
      this.play(() => {
        if (!replyTo.fail(error)) throw settledBefore(question)
      })
    this.#note({
      type: 'AskInitiated',
      target,
      question,
      timeoutMs,
      respond: (reply) => {
        if (replyTo.isTerminated) throw settledBefore(question)
        this.play(() => replyTo.tell(reply))
      },
      timeout: () => fail(timedOut(target, question, timeoutMs)),
      fail,
    })
    // Targets that are no refs, such as entities, are not there to get it.
    ;(target as Partial<ActorRef<unknown>>).tell?.(question)
  }

  override pipeToSelf<T>(
    promise: Promise<T>,
    onValue: (value: T) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    this.inTurn('pipeToSelf')
    const outcome = new ReplyRef(
      this,
      `$pipe${this.extra().nameless++}`,
      onValue as (value: unknown) => unknown,
      onError,
    )
    promise.then(
      (value) => {
        if (!outcome.isTerminated) outcome.tell(value)
      },
      (error: unknown) => void outcome.fail(error),
    )
    const settle = (work: () => void): void => {
      if (outcome.isTerminated) throw settledBefore('the promise')
      this.play(work)
    }
    this.#note({
      type: 'PipeToSelfInitiated',
      promise,
      succeed: (value) => settle(() => outcome.tell(value)),
      fail: (error) => settle(() => void outcome.fail(error)),
    })
  }

  // ---- notes ----

  /** Notes an effect; its actions are there for the test, but not seen in comparisons and failures. */
  #note(effect: Effect<unknown>): void {
    for (const action of ACTIONS) {
      if (action in effect) Object.defineProperty(effect, action, { enumerable: false })
    }
    this.effects.push(effect)
  }

  #noteTimer(effectOf: (fire: () => void) => Effect<unknown>, start: () => void): void {
    const task = this.#world.timerOf(start)
    const effect = effectOf(() =>
      this.play(() => {
        if (!this.#world.fire(task)) throw notRunning(effect)
      }),
    )
    this.#note(effect)
  }
}

/** What the effects can do. */
const ACTIONS = ['fire', 'respond', 'timeout', 'fail', 'succeed'] as const

function timedOut(target: unknown, question: unknown, timeoutMs: number): ActorError {
  const { path = 'the target' } = target as Partial<ActorRef<never>>
  return new ActorError(
    'ASK_TIMED_OUT',
    `${path} did not answer ${typeOf(question)} within ${timeoutMs} ms`,
  )
}

function settledBefore(what: unknown): TestKitError {
  return new TestKitError(
    'EXPECTATION_FAILED',
    `expected ${typeof what === 'string' ? what : show(what)} to be open, but it has already settled`,
  )
}

function notRunning(effect: object): TestKitError {
  return new TestKitError(
    'EXPECTATION_FAILED',
    `expected ${show(effect)} to be running, but it has fired, was cancelled or replaced`,
  )
}
