import type { ActorContext, Askable, ReceiveTimeoutOptions } from '../../api/actor-context.ts'
import type { ActorRef, AskOptions } from '../../refs/actor-ref.ts'
import type { Behavior, Next, SpawnOptions } from '../../api/behavior.ts'
import { ActorError, outOfRange, wrongType } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { putBack } from '../mailbox/operations.ts'
import { type MailboxQueue, Ring } from '../../base/ring.ts'
import { type Gate, isUserMessage, PipedResult, RuntimeEntry } from '../../refs/runtime-entry.ts'
import { checkName } from '../../refs/actor-path.ts'
import { FunctionRef } from './function-ref.ts'
import {
  internal,
  type LocalRef,
  setCustomInspect,
  type SystemMessage,
  asWatchable,
} from '../../refs/internal-ref.ts'
import { PromiseRef } from '../ask/promise-ref.ts'
import { adapterName } from '../../refs/succession.ts'
import type { StashBuffer } from '../../api/stash.ts'
import { CellStash } from '../mailbox/cell-stash.ts'
import type { Dispatcher, Runnable } from '../system/dispatcher.ts'
import type { SystemCore } from '../system/system-core.ts'
import type { MessageTap } from '../system/tap.ts'
import { mistakeLog } from '../../diagnostics/mistakes.ts'
import type { TimerScheduler } from '../../api/timers.ts'
import { CellTimers, ScheduledMessage } from '../timers/actor-timers.ts'
import { ReceiveTimeout } from '../timers/receive-timeout.ts'
import { rewrapHandlers } from './handler-wrappers.ts'
import { type Handler, type Kind, kindOf } from '../../api/behavior-kind.ts'
import { CellTraits } from './cell-traits.ts'
import { CellExtras } from './cell-extras.ts'
import { DEAD, HELD, HELD_READY, IDLE, NOT_STARTED, READY } from './cell-status.ts'
import { spawnChild, stopChild } from './children.ts'
import { unwatch, watch } from './death-watch.ts'
import { paceDuringSetup } from '../supervision/failure.ts'
import { delegate, install } from './interpreter.ts'
import { handleSystemMessage } from './lifecycle.ts'
import { become, runTurn } from './turn.ts'
import type { LogScope } from '../../api/built-in-interceptors.ts'

/**
 * One running actor. Its mailbox, behavior, ref and context share one object, so that a million actors fit in memory
 * and delivery follows few pointers.
 *
 * All system messages (`systemMessages`) are handled before each user message, so a stop does not wait for the backlog.
 * User messages use a single slot (`firstMessage`) until two wait at once, and a queue from then on.
 *
 * Methods are `private` instead of `#private`, which would add an eight-byte brand to every instance.
 *
 * Invariant: `status` is READY or HELD_READY exactly while the cell is in the dispatcher's queue or running.
 */
export class ActorCell implements ActorContext<unknown>, LocalRef, LogScope, Runnable {
  handler: Handler = NOT_STARTED
  status: number = IDLE
  systemMessages: SystemMessage | null = null
  extras: CellExtras | null = null
  readonly dispatcher: Dispatcher
  readonly parent: ActorCell | null
  readonly name: string
  readonly uid: number
  firstMessage: unknown = undefined
  queue: MailboxQueue | null = null
  /** The number of `RuntimeEntry` entries in the mailbox. At 0, turns skip the `instanceof` check. */
  runtimeEntryCount = 0

  constructor(dispatcher: Dispatcher, parent: ActorCell | null, name: string, uid: number) {
    this.dispatcher = dispatcher
    this.parent = parent
    this.name = name
    this.uid = uid
  }

  // ---- the ref ----

  tell(message: unknown): void {
    this.enqueue(message)
  }

  /**
   * Wraps a request tracked by `Attempts`, so that plain messages need no lookup. Subclasses that override `tell` wrap
   * it there.
   */
  tellAttempt(message: unknown): void {
    if (this.tell !== ActorCell.prototype.tell || this.status === DEAD) this.tell(message)
    else this.enqueueObserved(undefined, message)
  }

  /** Adds a user message to the mailbox. */
  enqueue(message: unknown): void {
    const status = this.status
    if (status === DEAD || message === undefined) {
      this.dropUndeliverable(message)
      return
    }
    const queue = this.queue
    if (queue !== null) queue.push(message)
    else if (this.firstMessage === undefined) this.firstMessage = message
    else (this.queue = new Ring()).push(message)
    if (status === IDLE) {
      this.status = READY
      this.dispatcher.schedule(this)
    }
  }

  /** Drops a message to a stopped actor, or `undefined`, which marks an empty mailbox. */
  private dropUndeliverable(message: unknown): void {
    const { system } = this
    if (this.status === DEAD) return system.deadLetters.drop(message, this, 'ActorStopped')
    if (this.extras?.traits?.acceptsUndefined === true)
      return this.enqueueObserved(system.tap?.contextForMessage(this, message), message)
    system.deadLetters.drop(message, this, 'UndefinedMessage')
    mistakeLog(system, { log: null }).warn(
      { actor: this.path },
      "undefined was sent to an actor and is dropped, because a mailbox cannot carry it. Reply with a value such as 'Done', or use request or a message adapter",
    )
  }

  tellSystem(message: SystemMessage): void {
    const status = this.status
    if (status === DEAD) {
      handleSystemMessage(this, message)
      return
    }
    message.next = this.systemMessages
    this.systemMessages = message
    if (status === IDLE) {
      this.status = READY
      this.dispatcher.schedule(this)
    } else if (status === HELD) {
      this.status = HELD_READY
      this.dispatcher.schedule(this)
    }
  }

  /** Queues a runtime entry in order with the user messages. */
  enqueueRuntimeEntry(entry: RuntimeEntry): void {
    if (this.status === DEAD) return
    this.runtimeEntryCount++
    this.enqueue(entry)
  }

  /** Queues a message with the observer's context, `carried`. `gate` is consulted when the message is dequeued. */
  enqueueObserved(carried: unknown, message: unknown, gate?: Gate): void {
    this.runtimeEntryCount++
    this.enqueue(new RuntimeEntry('Observed', gate, message, carried))
  }

  /** Returns an entry that a gate held back to the front of the mailbox. */
  requeueWithheld(withheld: RuntimeEntry): void {
    if (this.status === DEAD) {
      if (isUserMessage(withheld))
        this.system.deadLetters.drop(withheld.value, this, 'ActorStopped')
      return
    }
    this.putBack([withheld])
    // `putBack` has already counted wrapped user messages.
    if (!isUserMessage(withheld)) this.runtimeEntryCount++
    if (this.status !== IDLE) return
    this.status = READY
    this.dispatcher.schedule(this)
  }

  // The cell is both ref and context, so these overloads implement `ActorRef.ask` and `ActorContext.ask`.
  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply>
  ask<T, Reply>(
    target: Askable<T>,
    create: (replyTo: ActorRef<Reply>) => T,
    options: AskOptions,
    onReply: (reply: Reply) => unknown,
    onError: (error: unknown) => unknown,
  ): undefined
  ask(
    first: Create | Askable<unknown>,
    second: AskOptions | Create,
    options?: AskOptions,
    onReply?: (reply: unknown) => unknown,
    onError?: (error: unknown) => unknown,
  ): Promise<unknown> | undefined {
    if (typeof first === 'function') {
      return PromiseRef.ask(this.system, this, first, second as AskOptions)
    }
    if (options === undefined || onReply === undefined || onError === undefined) {
      throw wrongType('context.ask needs target, create, options, onReply and onError')
    }
    this.assertInTurn('ask')
    this.askAndPipe(first, second as Create, options, onReply, onError)
    return undefined
  }

  /** Performs `context.ask` after validation. The test kit overrides this to record the call. */
  protected askAndPipe(
    target: Askable<unknown>,
    create: Create,
    options: AskOptions,
    onReply: (reply: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    let replyTo: unknown
    const promise = target.ask<unknown>((ref) => create((replyTo = ref)), options)
    const enqueue = this.pipeOutcome(promise, onReply, onError)
    // An `Askable` of the app may change or combine replies, so only its promise has the result.
    if (replyTo instanceof PromiseRef && replyTo.target === internal(target as ActorRef<unknown>))
      replyTo.onReply(this.dispatcher.tap?.bindToTrace(enqueue) ?? enqueue)
  }

  equals(other: ActorRef<never>): boolean {
    return internal(other).identity === this
  }

  get path(): string {
    return this.parent === null ? '' : `${this.parent.path}/${this.name}`
  }

  get identity(): unknown {
    return this
  }

  get isLocal(): true {
    return true
  }

  get isTerminated(): boolean {
    return this.status === DEAD
  }

  get failedOn(): string | undefined {
    return this.system.failedMessageTypes.get(this)
  }

  get restartCount(): number {
    return this.system.restartsByActor.get(this) ?? 0
  }

  /** Marks the cell as published. Lookups walk the actor tree, so no registration is needed. */
  publish(): void {
    if (this.status !== DEAD) this.ensureExtras().isPublished = true
  }

  get isPublished(): boolean {
    return this.extras?.isPublished === true
  }

  toString(): string {
    return `${this.path}#${this.uid}`
  }

  toJSON(): string {
    return this.toString()
  }

  /** Puts messages at the front of the mailbox. */
  putBack(messages: readonly unknown[]): void {
    putBack(this, messages)
  }

  /** Called with each entry that a full mailbox drops, for subclasses that count messages. */
  onOverflow(_entry: unknown): void {}

  // ---- turns ----

  run(throughput: number): void {
    runTurn(this, throughput)
  }

  /** Applies a handler's result. The test kit overrides this to record it. */
  become(next: unknown, message: unknown): boolean {
    return become(this, next, message)
  }

  installBehavior(kind: Kind, isRestart = false): void {
    install(this, kind, isRestart)
  }

  ensureExtras(): CellExtras {
    return (this.extras ??= new CellExtras())
  }

  ensureTraits(): CellTraits {
    return (this.ensureExtras().traits ??= new CellTraits())
  }

  // ---- the context ----

  get self(): ActorRef<unknown> {
    return this
  }

  get system(): SystemCore {
    return this.dispatcher.system
  }

  get log(): Logger {
    const extras = this.ensureExtras()
    if (extras.log === undefined) {
      const logger = extras.traits?.loggerName
      const name = logger === undefined ? {} : { logger }
      extras.log = this.system.log.child({ actor: this.path, ...name, ...extras.logFields })
    }
    return extras.log
  }

  setLoggerName(name: string): void {
    const extras = this.ensureExtras()
    this.ensureTraits().loggerName = name
    extras.log = undefined
  }

  get logFields(): object | undefined {
    return this.extras?.logFields
  }

  set logFields(fields: object | undefined) {
    const extras = this.ensureExtras()
    extras.logFields = fields
    extras.log = undefined
  }

  spawn<C>(behavior: Behavior<C>, name?: string, options?: SpawnOptions<C>): ActorRef<C> {
    this.assertInTurn('spawn')
    if (name !== undefined) checkName(name)
    return this.spawnChild(kindOf(behavior), name, options)
  }

  /** Spawns a child without the turn and name checks of `spawn`. */
  spawnChild(kind: Kind, name?: string, options?: SpawnOptions<never>): ActorCell {
    return spawnChild(this, kind, name, options)
  }

  newChild(name: string): ActorCell {
    return this.system.newCell(this, name)
  }

  stop(child: ActorRef<never>): void {
    this.assertInTurn('stop')
    stopChild(this, child)
  }

  get children(): readonly ActorRef<never>[] {
    return [...(this.extras?.children?.values() ?? [])]
  }

  child(name: string): ActorRef<never> | undefined {
    return this.extras?.children?.get(name)
  }

  watch(ref: ActorRef<never>): void {
    this.assertInTurn('watch')
    watch(this, asWatchable(ref), undefined, false)
  }

  watchWith(ref: ActorRef<never>, message: unknown): void {
    this.assertInTurn('watchWith')
    watch(this, asWatchable(ref), message, true)
  }

  unwatch(ref: ActorRef<never>): void {
    this.assertInTurn('unwatch')
    unwatch(this, internal(ref))
  }

  get timers(): TimerScheduler<unknown> {
    this.assertInTurn('timers')
    return new CellTimers(this)
  }

  setReceiveTimeout(
    delayMs: number,
    message: unknown,
    { ignoring }: ReceiveTimeoutOptions<never> = {},
  ): void {
    this.assertInTurn('setReceiveTimeout')
    if (!(delayMs > 0)) throw outOfRange(`a receive timeout must be > 0 ms, got ${delayMs}`)
    const extras = this.ensureExtras()
    extras.receiveTimeout?.cancel()
    extras.receiveTimeout = new ReceiveTimeout(
      this,
      delayMs,
      message,
      ignoring as ((message: unknown) => boolean) | undefined,
    )
    extras.receiveTimeout.restart()
    rewrapHandlers(this)
  }

  cancelReceiveTimeout(): void {
    this.assertInTurn('cancelReceiveTimeout')
    const receiveTimeout = this.extras?.receiveTimeout
    if (receiveTimeout === undefined) return
    receiveTimeout.cancel()
    this.ensureExtras().receiveTimeout = undefined
    rewrapHandlers(this)
  }

  stash(capacity: number): StashBuffer<unknown> {
    this.assertInTurn('stash')
    const extras = this.ensureExtras()
    const isInSetup = this.system.cellInSetup === this
    if (isInSetup && extras.stash?.isSizedBySetup === true && extras.stash.capacity !== capacity) {
      throw new ActorError(
        'INVALID_SETTING',
        `${this.path} asks for stashes of ${extras.stash.capacity} and ${capacity} messages, but an actor has one stash; use one capacity, or keep the other messages in an array`,
      )
    }
    extras.stash?.resize(capacity)
    extras.stash ??= new CellStash(this, capacity)
    extras.stash.isSizedBySetup = isInSetup
    return extras.stash
  }

  /** Wraps a message for the stash with its gate and trace context, if any. */
  wrapForStash(message: unknown): unknown {
    const { tap } = this.dispatcher
    const gate = this.extras?.gatekeeper?.stashing?.(message)
    if (gate === undefined) return tap?.toStashEntry(this, message) ?? message
    return new RuntimeEntry('Observed', gate, message, tap?.contextForStash(this, message))
  }

  messageAdapter<R>(adapt: (reply: R) => unknown): ActorRef<R> {
    this.assertInTurn('messageAdapter')
    const wrappers = this.system.cellInSetup === this ? this.extras?.wrappers : undefined
    const depth = wrappers?.filter(({ type }) => type === 'Supervision').length ?? 0
    const name = adapterName(this.ensureExtras().nameCounter++, depth, this.restartCount)
    return new FunctionRef(this, name, adapt as (value: unknown) => unknown)
  }

  delegate(behavior: Behavior<unknown>, message: unknown): Next<unknown> {
    this.assertInTurn('delegate')
    return delegate(this, behavior, message) as Next<unknown>
  }

  pipeToSelf<T>(
    promise: Promise<T>,
    onValue: (value: T) => unknown,
    onError: (error: unknown) => unknown,
  ): void {
    this.assertInTurn('pipeToSelf')
    this.pipeOutcome(promise, onValue, onError)
  }

  /** Enqueues the outcome of `promise`, once. The returned function enqueues its value ahead of the promise. */
  private pipeOutcome<T>(
    promise: Promise<T>,
    onValue: (value: T) => unknown,
    onError: (error: unknown) => unknown,
  ): (value: T) => void {
    let isEnqueued = false
    const extras = this.ensureExtras()
    const sender = this.dispatcher.tap?.sender
    const pace = paceDuringSetup(this)
    const tell = <V>(adapt: (value: V) => unknown, value: V): void => {
      if (isEnqueued) return
      isEnqueued = true
      if (this.isTerminated) {
        const drop = (): void => this.system.deadLetters.drop(value, this, 'ActorStopped')
        const tracer = this.system.tap?.tracer
        // `strict: 'warnings'` excuses an actor's own late messages, so it needs their sender.
        if (tracer?.listener.isStrict) tracer.sendAs(sender, drop)
        else drop()
      } else {
        const carried = this.dispatcher.tap?.contextForMessage(this, value, sender)
        const convert = pace
          ? (result: V): unknown => pace.recordSetupMessage(adapt(result))
          : adapt
        this.enqueueRuntimeEntry(new PipedResult('Adapted', convert, value, carried))
      }
    }
    const enqueue = (value: T): void => tell(onValue, value)
    promise.then(enqueue, (error: unknown) => tell(onError, error))
    extras.pendingPipes++
    extras.gatekeeper?.piping?.()
    return enqueue
  }

  scheduleOnce<T>(delayMs: number, target: ActorRef<T>, message: T): void {
    this.assertInTurn('scheduleOnce')
    if (typeof (target as Partial<ActorRef<T>> | undefined)?.tell !== 'function') {
      throw wrongType('the target of context.scheduleOnce must be an actor ref')
    }
    const { system } = this
    if (target === this.self) paceDuringSetup(this)?.recordSetupMessage(message)
    const timer = new ScheduledMessage(system, target, message)
    const tracer = system.tap?.tracer
    if (tracer?.listener.isIntercepting || tracer?.listener.isStrict) {
      const [{ sender }, fire] = [tracer, timer.fire.bind(timer)]
      timer.fire = () => tracer.sendAs(sender, fire)
    }
    system.platform.timers.start(timer, delayMs < 0 ? 0 : delayMs)
  }

  /** Throws OUTSIDE_OF_TURN for a call from outside the actor's turn, which would race with its handlers. */
  assertInTurn(call: string): void {
    if (this.dispatcher.current === this || this.extras?.suspension === 'Awaiting') return
    throw new ActorError(
      'OUTSIDE_OF_TURN',
      `context.${call} of ${this.path} was called outside of the actor's turn; ` +
        `use context.pipeToSelf to bring the result of asynchronous work back to the actor`,
    )
  }
}

setCustomInspect(ActorCell)

type Create = (replyTo: ActorRef<unknown>) => unknown

/**
 * The cell class of systems that observe or check every message. A subclass spares all other systems a test in `tell`,
 * which would cost 10% of its time.
 */
export class TappedCell extends ActorCell {
  override tell(message: unknown): void {
    // Only systems with a tap create a `TappedCell`.
    const tap = this.dispatcher.tap as MessageTap
    if (tap.tracer?.intercept(this, message) !== true) tap.tell(this, message)
  }

  tellUnchecked(message: unknown): void {
    const tap = this.dispatcher.tap as MessageTap
    if (tap.tracer?.intercept(this, message) !== true) tap.deliver(this, message)
  }
}
