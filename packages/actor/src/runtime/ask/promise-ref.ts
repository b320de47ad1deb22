import { addAbortListener, removeAbortListener } from '../../base/abort-listeners.ts'
import type { ActorRef, AskOptions } from '../../refs/actor-ref.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { typeOf } from '../../api/dead-letters.ts'
import { type ActorError, type ActorErrorCode, outOfRange } from '../../base/errors.ts'
import type { TimerTask } from '../../platform/platform.ts'
import type { PendingAsk } from '../system/dispatcher.ts'
import type { SystemCore } from '../system/system-core.ts'
import type { MessageTap } from '../system/tap.ts'
import type { SystemTimer } from '../timers/system-timer.ts'
import type { Attempt } from './attempts.ts'
import {
  DEADLOCK,
  invalidStartWithinError,
  lostReplyError,
  outcomeUnknownError,
  systemTerminatedError,
  targetTerminatedError,
  undeliveredError,
} from './ask-errors.ts'
import { AskExtras } from './ask-extras.ts'
import type { OwnAskOptions } from './ask-options.ts'
import { errorWithoutStack, rejectionWithStack } from './ask-stack.ts'
import type { NodeName, TargetLocation } from './target-location.ts'
import {
  internal,
  type LocalRef,
  setCustomInspect,
  SystemMessage,
} from '../../refs/internal-ref.ts'
import { Undelivered } from '../../refs/undelivered.ts'

/**
 * The reply ref of one ask, which also holds its state and acts as its timer. It is registered under a path only if it
 * leaves the process.
 *
 * It settles exactly once: on the first reply, a failure such as a timeout, or an abort. Later replies are dead letters
 * (LateReply).
 *
 * Members are `private`, because `#private` ones are added to each instance one by one, which would slow every ask.
 */
export class PromiseRef implements LocalRef, SystemTimer, PendingAsk {
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1
  /** Lazily allocated fields that most asks never need. */
  askExtras: AskExtras | null = null
  readonly system: SystemCore
  readonly target: ActorRef<never>
  private readonly timeoutMs: number
  private request: unknown = undefined
  private callSite: Error | undefined = undefined
  /**
   * The asking actor, if known. With `askerSuspensionId`, which identifies its handler's suspension, it detects
   * deadlocks.
   */
  private asker: ActorCell | null = null
  private askerSuspensionId = 0
  /** False once the ask has settled. */
  isPending = true
  /**
   * Resolves the ask's own promise, if it has one. Failures resolve it with a rejected promise, so no `reject` is
   * stored.
   */
  private resolve: ((outcome: unknown) => void) | null = null
  /** The result, if the ask settled before it had a promise. */
  private outcome: unknown = undefined

  private constructor(system: SystemCore, target: ActorRef<never>, timeoutMs: number) {
    this.system = system
    this.target = target
    this.timeoutMs = timeoutMs
  }

  static ask<M, Reply>(
    system: SystemCore,
    target: ActorRef<M>,
    create: (replyTo: ActorRef<Reply>) => M,
    options: OwnAskOptions,
  ): Promise<Reply> {
    const { timeoutMs, signal, omitsCallSite, startWithinMs } = options
    if (!(timeoutMs > 0)) {
      return Promise.reject(outOfRange(`an ask's timeoutMs must be > 0, got ${timeoutMs}`))
    }
    if (startWithinMs !== undefined && !(typeof startWithinMs === 'number' && startWithinMs > 0))
      return Promise.reject(invalidStartWithinError(startWithinMs))
    if (internal(target).isTerminated) return Promise.reject(targetTerminatedError(target))
    if (system.isTerminated) return Promise.reject(systemTerminatedError(system, target))
    if (signal?.aborted === true) return Promise.reject(signal.reason)
    const ref = new PromiseRef(system, target, timeoutMs)
    system.tap?.tracer?.onRefCreated(ref, target)
    const asker = system.dispatcher.current ?? system.tap?.tracer?.runningActor
    if (asker) ref.setAsker(asker as ActorCell)
    if (omitsCallSite !== true) ref.callSite = system.callSites.capture(system.platform.clock)
    const promise = (system.dispatcher.wakeForAsk(ref) ?? ref.createPromise()) as Promise<Reply>
    try {
      // Attach the signal first, because `create` may already reply or abort.
      if (signal !== undefined) abortOnSignal(signal, ref)
      const message = create(ref)
      ref.request = message
      if (startWithinMs === undefined && ref.askExtras === null) target.tell(message)
      else ref.sendAttempt(message, options)
    } catch (error) {
      if (ref.isPending) ref.settle(Promise.reject(error))
    }
    return promise
  }

  private setAsker(cell: ActorCell): void {
    const { extras } = (this.asker = cell)
    this.askerSuspensionId =
      extras?.suspension === 'Awaiting' ? extras.suspensionId : (extras?.suspensionId ?? 0) + 1
  }

  /** Whether an actor has asked itself, and the handler that did so is still running. */
  private get isDeadlocked(): boolean {
    const { asker } = this
    if (
      asker?.extras?.suspension !== 'Awaiting' ||
      asker.extras.suspensionId !== this.askerSuspensionId
    )
      return false
    const isTarget = asker === this.target || asker.path === this.targetLocation.actorPath
    return isTarget && asker.extras.awaitedMessage !== this.request
  }

  /**
   * Calls `listener` synchronously when the reply is sent, before the promise resolves. Failures go only to the
   * promise.
   */
  onReply(listener: (reply: unknown) => void): void {
    if (this.isPending) (this.askExtras ??= new AskExtras()).onReply = listener
  }

  /** Makes this ask an attempt of the request with the id `request`. To be called while its message is created. */
  markAsAttempt(request: string, number: number, retriesTimeouts: boolean): void {
    const askExtras = (this.askExtras ??= new AskExtras())
    askExtras.requestId = request
    askExtras.attemptNumber = number
    askExtras.retriesTimeouts = retriesTimeouts
  }

  private sendAttempt(message: unknown, options: OwnAskOptions): void {
    const { startWithinMs = Infinity, sentBy = this.system } = options
    const { requestId, attemptNumber } = (this.askExtras ??= new AskExtras())
    const { attempts } = sentBy.dispatcher
    if (requestId !== '' || startWithinMs !== Infinity)
      attempts.add(message, this, [requestId, attemptNumber, startWithinMs, false])
    attempts.tell(this.target, message as never)
  }

  get attempt(): Attempt | undefined {
    return this.askExtras?.attempt
  }

  set attempt(attempt: Attempt | undefined) {
    ;(this.askExtras ??= new AskExtras()).attempt = attempt
  }

  /** Creates the ask's own promise, and starts its timeout. */
  private createPromise(): Promise<unknown> {
    // V8 optimizes this executor away. `Promise.withResolvers` would add 3 % to a sharded ask.
    let resolve!: (outcome: unknown) => void
    const promise = new Promise<unknown>((settle) => (resolve = settle))
    this.resolve = resolve
    this.system.platform.timers.start(this, this.timeoutMs)
    return promise
  }

  takeOutcome(): unknown {
    // Termination finds pending asks through their timers, and this ask has none yet.
    if (this.system.isTerminated) this.onSystemTerminated()
    if (this.isPending) return this.createPromise()
    const { outcome } = this
    this.outcome = undefined
    return outcome
  }

  tell(message: unknown): void {
    if (message instanceof Undelivered) {
      this.onUndelivered(message)
      return
    }
    if (this.askExtras !== null) this.askExtras.attempt?.onReply(message)
    if (!this.isPending) {
      this.system.tap?.earlyReplies.onLateReply(message, this)
      this.system.deadLetters.drop(message, this, 'LateReply')
      return
    }
    const { tap, failingAsks } = this.system
    if (failingAsks.sampledOutcomes !== null) failingAsks.onAskEnded(this.target, 'replied')
    if (tap === null) this.settle(message)
    else this.tellThroughTap(tap, message)
  }

  /** Checks and traces a reply. It is separate so that V8 can inline `tell`. */
  private tellThroughTap(tap: MessageTap, message: unknown): void {
    const reply = tap.applyMessageCheck(this, message)
    if (reply === undefined && message !== undefined) return
    if (tap.tracer?.intercept(this, reply) === true) return
    tap.tracer?.onReply(this, reply)
    if (reply === undefined) tap.earlyReplies.onUndefinedReply(this)
    this.settle(reply)
  }

  /**
   * Handles a failed delivery. A drop ends the ask only if it concerns the original target, because a forwarded request
   * may have other recipients that reply.
   */
  private onUndelivered(notice: Undelivered): void {
    const { target, request } = this
    if (!this.isPending) return
    const { path, reason, failure } = notice
    if (failure !== undefined) {
      const cause = failure instanceof Error ? failure : failure.cause
      const options = cause === undefined ? undefined : { cause }
      this.failAfterIo(errorWithoutStack(failure.code as ActorErrorCode, failure.message, options))
      return
    }
    if (reason === 'Expired') {
      this.system.failingAsks.onAskEnded(target, 'expired')
      const text = `${typeOf(request)} was not delivered to ${target.path} (Expired): the actor did not begin it within startWithinMs`
      this.failAfterIo(errorWithoutStack('NOT_DELIVERED', text))
      return
    }
    const lostReply = lostReplyError(target, request, reason)
    if (lostReply !== undefined) {
      this.failAfterIo(lostReply)
      return
    }
    const { localPath, actorPath } = this.targetLocation
    const isAboutTarget = path === target.path || path === localPath || path === actorPath
    // An entity or singleton soon moves to another node. Failing fast until then would make immediate retries spin.
    const isNodeGone = reason === 'NodeRemoved' || reason === 'NodeRestarted'
    // With `retryTimeouts: false`, the caller must see the loss to retry, and adds its own delay.
    if (isNodeGone && actorPath !== undefined && this.askExtras?.retriesTimeouts !== false) return
    // A retry would meet the same new process. The removal of the old one calls `failIfNodeLost`, but only on published
    // asks.
    if (reason === 'NodeRestarted' && actorPath !== undefined) {
      if (isAboutTarget)
        (this.askExtras ??= new AskExtras()).lossError = undeliveredError(
          target,
          request,
          reason,
          true,
        )
      return this.publish()
    }
    // A node that rejects a message's content does not name the recipient, and other nodes would reject it too.
    const isUnread = reason === 'InvalidMessage' || reason === 'UnknownMessageType'
    if (!isAboutTarget && !isUnread) {
      ;(this.askExtras ??= new AskExtras()).undeliveredNotice = notice
      return
    }
    this.failAfterIo(undeliveredError(target, request, reason, actorPath !== undefined))
  }

  private failAfterIo(error: ActorError): void {
    const { executor } = this.system.platform
    // Reject after I/O, so that a tight retry loop cannot starve the I/O that would fix the failure.
    this.settle(
      rejectionWithStack(this.callSite, error, new Promise((resolve) => executor.afterIo(resolve))),
    )
  }

  /** Fails the ask with OUTCOME_UNKNOWN if `isLost` matches the target's node. */
  failIfNodeLost(isLost: (node: NodeName) => boolean): void {
    const { target, request } = this
    const { node } = this.targetLocation
    if (!this.isPending || node === undefined || !isLost(node)) return
    this.settle(rejectionWithStack(this.callSite, outcomeUnknownError(target, request)))
  }

  private get targetLocation(): TargetLocation {
    return this.system.proxyTargets.get(this.target) ?? (this.target as TargetLocation)
  }

  get whenSkipped(): 'Forbid' {
    return 'Forbid'
  }

  get isReplyRef(): true {
    return true
  }

  onSystemTerminated(): void {
    this.settle(rejectionWithStack(this.callSite, systemTerminatedError(this.system, this.target)))
  }

  fire(lateMs = 0): void {
    if (!this.isPending) return
    if (this.askExtras?.lossError !== undefined) return this.failAfterIo(this.askExtras.lossError)
    this.system.asksTimedOut++
    this.system.failingAsks.onAskEnded(this.target, 'timedOut')
    this.settle(rejectionWithStack(this.callSite, this.timeoutError(lateMs)))
  }

  private timeoutError(lateMs: number): ActorError {
    const { target, timeoutMs, askExtras } = this
    const notice = askExtras?.undeliveredNotice
    const hint = this.isDeadlocked ? DEADLOCK : this.system.timeoutHint?.(target.path)
    const text =
      `${target.path} did not answer ${typeOf(this.request)} within ${timeoutMs} ms ` +
      `(waited ${timeoutMs + lateMs} ms)` +
      (internal(target).isTerminated ? '; it has stopped meanwhile' : '') +
      (notice ? `; it was forwarded to ${notice.path}, and lost there (${notice.reason})` : '') +
      (hint === undefined ? '' : `; ${hint}`)
    return errorWithoutStack('ASK_TIMED_OUT', text)
  }

  /** Settles the ask with a reply or a thenable. Later calls do nothing. */
  settle(outcome: unknown): void {
    if (!this.isPending) return
    this.isPending = false
    this.request = this.callSite = undefined
    this.asker = null
    if (this.askExtras !== null) settleExtras(this.system, this, this.askExtras, outcome)
    const { resolve } = this
    if (resolve === null) {
      this.outcome = outcome
      return
    }
    this.resolve = null
    this.system.platform.timers.cancel(this)
    resolve(outcome)
  }

  tellSystem(message: SystemMessage): void {
    const watcher = message.ref
    if (watcher === undefined) return
    if (message.type === 'Unwatch') this.askExtras?.watchers?.delete(watcher.identity)
    else if (message.type === 'Watch') {
      if (this.isTerminated) watcher.tellSystem(new SystemMessage('DeathNotice', this))
      else
        ((this.askExtras ??= new AskExtras()).watchers ??= new Map()).set(watcher.identity, watcher)
    }
  }

  publish(): void {
    if (this.isPublished || this.isTerminated) return
    ;(this.askExtras ??= new AskExtras()).publishedAs = this.system.publishedRefs.addAsk(this)
  }

  get isPublished(): boolean {
    return this.askExtras !== null && this.askExtras.publishedAs > 0
  }

  get path(): string {
    return this.isPublished ? `/temp/q${this.askExtras?.publishedAs}` : '/temp/$ask'
  }

  get identity(): unknown {
    return this
  }

  get uid(): number {
    return 0
  }

  get isLocal(): true {
    return true
  }

  get isTerminated(): boolean {
    return !this.isPending
  }

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return PromiseRef.ask(this.system, this, create, options)
  }

  equals(other: ActorRef<never>): boolean {
    return internal(other).identity === this
  }

  toString(): string {
    return this.path
  }

  toJSON(): string {
    return this.path
  }
}

setCustomInspect(PromiseRef)

function abortOnSignal(signal: AbortSignal, ref: PromiseRef): void {
  const abort = (): void => {
    const rejected = Promise.reject(signal.reason)
    // The ask's promise may adopt this rejection only later, so prevent an unhandled rejection meanwhile.
    rejected.catch(() => {})
    ref.settle(rejected)
  }
  addAbortListener(signal, abort)
  ;(ref.askExtras ??= new AskExtras()).removeAbortListener = () =>
    removeAbortListener(signal, abort)
}

function settleExtras(
  system: SystemCore,
  ref: PromiseRef,
  askExtras: AskExtras,
  outcome: unknown,
): void {
  // Failures are always thenables, so this passes only replies.
  if (askExtras.onReply && typeof (outcome as PromiseLike<unknown> | null)?.then !== 'function')
    askExtras.onReply(outcome)
  askExtras.onReply = undefined
  askExtras.removeAbortListener?.()
  if (askExtras.publishedAs > 0) system.publishedRefs.deleteAsk(askExtras.publishedAs)
  const { watchers } = askExtras
  if (watchers === undefined) return
  for (const watcher of watchers.values()) {
    watcher.tellSystem(new SystemMessage('DeathNotice', ref))
  }
  watchers.clear()
}
