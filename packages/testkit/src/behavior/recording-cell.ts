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
  type RuntimeEntry,
  SystemMessage,
  messageOf,
  typeOf,
} from '@troupe/actor/spi'
import { TestKitError } from '../errors.ts'
import { show } from '../matching.ts'
import type { BehaviorWorld } from './behavior-world.ts'
import type { Effect, TimerMode } from './effects.ts'
import { recordingStash, ReplyRef } from './recording-facilities.ts'

/**
 * An actor cell that records its behavior's context calls. It starts and handles messages only when the test triggers
 * that. Its children are also recording cells, and usually never start.
 */
export class RecordingCell extends ActorCell {
  /** The pending messages, oldest first. */
  readonly waiting: unknown[] = []
  /** The recorded effects that the test has not consumed, oldest first. */
  readonly effects: Effect<unknown>[] = []
  /** The latest child of each name, including stopped children. */
  readonly family: Map<string, RecordingCell> = new Map()
  /** The last handler's return value. */
  returned: unknown = Behaviors.same
  /** The initial behavior, or the latest one a handler switched to. */
  behavior: Behavior<unknown> = Behaviors.same
  readonly #world: BehaviorWorld
  #initial: Kind | undefined
  #isStarted = false
  #fatal: { readonly cause: unknown } | undefined

  constructor(world: BehaviorWorld, parent: ActorCell, name: string) {
    super(parent.dispatcher, parent, name, parent.system.nextUid())
    this.#world = world
  }

  /** Starts the given behavior, by default the one passed to `spawn`. */
  start(kind: Kind | undefined = this.#initial): void {
    this.#isStarted = true
    this.behavior = asBehavior(kind ?? { tag: 'same' })
    this.turn(() => super.tellSystem(new SystemMessage('Start', undefined, kind)))
  }

  startOnce(): void {
    if (!this.#isStarted) this.start()
  }

  /**
   * Runs `work`, then all actors until idle. Rethrows a fatal failure, and throws ASYNC_HANDLER if a handler returned a
   * promise.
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

  /** Runs like `turn`, but awaits an async handler, for up to `waitMs` of real time per step. */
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

  /** Calls `cause`, and handles the messages it enqueues ahead of those already waiting. */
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
    return this.extras?.suspension === 'Awaiting'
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

  override enqueue(entry: unknown): void {
    if (this.isTerminated || entry === undefined) super.enqueue(entry)
    else this.waiting.push(entry)
  }

  override newChild(name: string): ActorCell {
    const child = new RecordingCell(this.#world, this, name)
    this.family.set(name, child)
    return child
  }

  override installBehavior(kind: Kind): void {
    if (this.#isStarted) super.installBehavior(kind)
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
    if (messages.length > 0) this.#note({ type: 'Unstashed', messages: messages.map(messageOf) })
    super.putBack(messages)
  }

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

  /** Queues the signal that loads a stored behavior's state, because `BehaviorTestKit.create` cannot await the load. */
  override requeueWithheld(kept: RuntimeEntry): void {
    if (kept.type === 'Signal') this.enqueueRuntimeEntry(kept)
    else super.requeueWithheld(kept)
  }

  override stash(capacity: number): StashBuffer<unknown> {
    return recordingStash(super.stash(capacity), (effect) => this.#note(effect))
  }

  override messageAdapter<R>(adapt: (reply: R) => unknown): ActorRef<R> {
    const ref = super.messageAdapter(adapt)
    this.#note({ type: 'MessageAdapterCreated', ref })
    return ref
  }

  protected override askAndPipe(
    target: Askable<unknown>,
    create: (replyTo: ActorRef<unknown>) => unknown,
    { timeoutMs }: AskOptions,
    onReply: (reply: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    const replyTo = new ReplyRef(this, `$ask${this.ensureExtras().nameCounter++}`, onReply, onError)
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
    // A target that is not a ref may have no `tell`, and then does not receive the request.
    ;(target as Partial<ActorRef<unknown>>).tell?.(question)
  }

  override pipeToSelf<T>(
    promise: Promise<T>,
    onValue: (value: T) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    this.assertInTurn('pipeToSelf')
    const outcome = new ReplyRef(
      this,
      `$pipe${this.ensureExtras().nameCounter++}`,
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

  /** Records an effect, hiding its methods from comparisons and failure messages. */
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

/** The method names of effects. */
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
