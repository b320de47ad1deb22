import type { ActorRef, AskOptions } from '../actor-ref.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { typeOf } from '../dead-letters.ts'
import { ActorError, type ActorErrorCode, outOfRange } from '../errors.ts'
import type { TimerTask } from '../platform.ts'
import type { Question } from '../system/dispatcher.ts'
import type { SystemCore } from '../system/system-core.ts'
import type { Tap } from '../system/tap.ts'
import type { SystemTimer } from '../timers/system-timer.ts'
import type { Attempt } from './attempts.ts'
import { addCallSite } from './call-sites.ts'
import {
  internal,
  type InternalRef,
  type LocalRef,
  printAsText,
  SystemMessage,
} from './internal-ref.ts'
import { Undelivered } from './undelivered.ts'

export interface OwnAskOptions extends AskOptions {
  /** The stack holds no application code, so it is not worth recording. */
  readonly omitsCallSite?: boolean
  /** The system that sends the message, if the reply ref belongs to another. */
  readonly sentBy?: SystemCore
}

/**
 * The address of one question. It is the reply ref, the pending record and its own timer in one
 * object, and it is registered under a path only if it leaves the process.
 *
 * Settles exactly once: with the first reply, when the time is up, or when the asker's signal aborts
 * it. What comes later is a dead letter (LateReply).
 *
 * Its private members are private to the compiler only: real ones are added one by one to each
 * instance, and there is a new one for every ask.
 */
export class PromiseRef implements LocalRef, SystemTimer, Question {
  deadlineMs = 0
  previous: TimerTask | null = null
  next: TimerTask | null = null
  slot = -1
  /** What most asks never need. */
  rare: Rare | null = null
  readonly system: SystemCore
  readonly target: ActorRef<never>
  private readonly timeoutMs: number
  private question: unknown = undefined
  private site: Error | undefined = undefined
  /** The actor that asks, if that is known, and the number of the wait in which its handler would await the reply. */
  private asker: ActorCell | null = null
  private askerWait = 0
  /** False once it has settled. */
  isOpen = true
  /**
   * Of its own promise, if it needs one. There is no function to reject: resolving with a rejected promise
   * does it.
   */
  private resolve: ((outcome: unknown) => void) | null = null
  /** What it has settled with, when it had no promise yet. */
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
      return Promise.reject(invalidStartWithin(startWithinMs))
    if (internal(target).isTerminated) return Promise.reject(targetTerminated(target))
    if (system.isTerminated) return Promise.reject(systemTerminated(system, target))
    if (signal?.aborted === true) return Promise.reject(signal.reason)
    const ref = new PromiseRef(system, target, timeoutMs)
    system.tap?.tracer?.created(ref, target)
    const asker = system.dispatcher.current ?? system.tap?.tracer?.running
    if (asker) ref.askedBy(asker as ActorCell)
    if (omitsCallSite !== true) ref.site = system.callSites.capture(system.platform.clock)
    const promise = (system.dispatcher.startFor(ref) ?? ref.promise()) as Promise<Reply>
    try {
      // Before the message is made: whoever makes it may answer already, or abort.
      if (signal !== undefined) abortBy(signal, ref)
      const message = create(ref)
      ref.question = message
      if (startWithinMs === undefined && ref.rare === null) target.tell(message)
      else ref.sendAttempt(message, options)
    } catch (error) {
      if (ref.isOpen) ref.settle(Promise.reject(error))
    }
    return promise
  }

  private askedBy(cell: ActorCell): void {
    const { extras } = (this.asker = cell)
    this.askerWait = extras?.held === 'Awaiting' ? extras.wait : (extras?.wait ?? 0) + 1
  }

  /** Whether an actor has asked itself, and the handler that did so is still running. */
  private get isDeadlocked(): boolean {
    const { asker } = this
    if (asker?.extras?.held !== 'Awaiting' || asker.extras.wait !== this.askerWait) return false
    const isTarget = asker === this.target || asker.path === this.whereabouts.actorPath
    return isTarget && asker.extras.awaited !== this.question
  }

  /** Calls `listener` with the reply in its sender's turn, ahead of the promise. A failure goes only to the promise. */
  onReply(listener: (reply: unknown) => void): void {
    if (this.isOpen) (this.rare ??= new Rare()).onReply = listener
  }

  /** Makes this ask an attempt of `request`. To be called while its message is created. */
  belongsTo(request: string, number: number, retriesTimeouts: boolean): void {
    const rare = (this.rare ??= new Rare())
    rare.request = request
    rare.number = number
    rare.retriesTimeouts = retriesTimeouts
  }

  private sendAttempt(message: unknown, options: OwnAskOptions): void {
    const { startWithinMs = Infinity, sentBy = this.system } = options
    const { request, number } = (this.rare ??= new Rare())
    const { attempts } = sentBy.dispatcher
    if (request !== '' || startWithinMs !== Infinity)
      attempts.add(message, this, [request, number, startWithinMs, false])
    attempts.tell(this.target, message as never)
  }

  get attempt(): Attempt | undefined {
    return this.rare?.attempt
  }

  set attempt(attempt: Attempt | undefined) {
    ;(this.rare ??= new Rare()).attempt = attempt
  }

  /** A promise of its own, and the time it has. */
  private promise(): Promise<unknown> {
    // All that the promise's function does is to hand out `resolve`. So the engine can do without it, and
    // without the object in which it would share its variables with the rest.
    let resolve!: (outcome: unknown) => void
    const promise = new Promise<unknown>((settle) => (resolve = settle))
    this.resolve = resolve
    this.system.platform.timers.start(this, this.timeoutMs)
    return promise
  }

  takeOutcome(): unknown {
    // Whatever waits for longer is found among the timers when its system ends.
    if (this.system.isTerminated) this.systemEnded()
    if (this.isOpen) return this.promise()
    const { outcome } = this
    this.outcome = undefined
    return outcome
  }

  tell(message: unknown): void {
    if (message instanceof Undelivered) {
      this.undelivered(message)
      return
    }
    if (this.rare !== null) this.rare.attempt?.replied(message)
    if (!this.isOpen) {
      this.system.deadLetters.drop(message, this, 'LateReply')
      return
    }
    const { tap, failingAsks } = this.system
    if (failingAsks.sample !== null) failingAsks.ended(this.target, 'replied')
    if (tap === null) this.settle(message)
    else this.tellTapped(tap, message)
  }

  /** Apart from `tell`, so that V8 inlines that. */
  private tellTapped(tap: Tap, message: unknown): void {
    const reply = tap.checked(this, message)
    if (reply === undefined && message !== undefined) return
    if (tap.tracer?.holds(this, reply) === true) return
    tap.tracer?.replied(this, reply)
    this.settle(reply)
  }

  /**
   * The question has not reached somebody. That ends the ask only if it was the one who was asked: others
   * it was forwarded to may be several, and one of them may answer.
   */
  private undelivered(notice: Undelivered): void {
    const { target, question } = this
    if (!this.isOpen) return
    const { path, reason, failure } = notice
    if (failure !== undefined) {
      const options = failure instanceof Error ? { cause: failure } : undefined
      this.failAfterIo(withoutStack(failure.code as ActorErrorCode, failure.message, options))
      return
    }
    if (reason === 'Expired') {
      this.system.failingAsks.ended(target, 'expired')
      const text = `${typeOf(question)} was not delivered to ${target.path} (Expired): the actor did not begin it within startWithinMs`
      this.failAfterIo(withoutStack('NOT_DELIVERED', text))
      return
    }
    const lostReply = LOST_REPLIES.get(reason)
    if (lostReply !== undefined) {
      const text = `${target.path} handled ${typeOf(question)}, but its reply ${lostReply.text}`
      this.failAfterIo(withoutStack(lostReply.code, text))
      return
    }
    const { localPath, actorPath } = this.whereabouts
    const isAboutTarget = path === target.path || path === localPath || path === actorPath
    // It gets another node soon. Until then, who asks again at once would hear the same at once, for ever.
    const isNodeGone = reason === 'NodeRemoved' || reason === 'NodeRestarted'
    // A request that a timeout would end must learn of the loss, and pauses by itself.
    if (isNodeGone && actorPath !== undefined && this.rare?.retriesTimeouts !== false) return
    // A node that refuses what is in it does not say for whom it was, and others would say the same.
    const isUnread = reason === 'InvalidMessage' || reason === 'UnknownMessageType'
    if (!isAboutTarget && !isUnread) {
      ;(this.rare ??= new Rare()).undelivered = notice
      return
    }
    this.failAfterIo(undeliveredError(target, question, reason, actorPath !== undefined))
  }

  private failAfterIo(error: ActorError): void {
    const { executor } = this.system.platform
    // Who asks again at once, and again, must not keep out what would make an end to that: it comes from I/O.
    this.settle(
      rejectionWith(this.site, error, new Promise((resolve) => executor.afterIo(resolve))),
    )
  }

  /** Fails if `isLost` holds for the node of its target: nobody knows whether that has had the question. */
  endIf(isLost: (node: NodeName) => boolean): void {
    const { target, question } = this
    const { node } = this.whereabouts
    if (!this.isOpen || node === undefined || !isLost(node)) return
    this.settle(rejectionWith(this.site, outcomeUnknown(target, question)))
  }

  private get whereabouts(): Whereabouts {
    return this.system.standIns.get(this.target) ?? (this.target as Whereabouts)
  }

  get whenSkipped(): 'Forbid' {
    return 'Forbid'
  }

  get isQuestion(): true {
    return true
  }

  systemEnded(): void {
    this.settle(rejectionWith(this.site, systemTerminated(this.system, this.target)))
  }

  fire(lateMs = 0): void {
    if (!this.isOpen) return
    this.system.asksTimedOut++
    this.system.failingAsks.ended(this.target, 'timedOut')
    this.settle(rejectionWith(this.site, this.timedOut(lateMs)))
  }

  private timedOut(lateMs: number): ActorError {
    const { target, timeoutMs, rare } = this
    const notice = rare?.undelivered
    const hint = this.isDeadlocked ? DEADLOCK : timeoutHints.get(this.system)?.(target.path)
    const text =
      `${target.path} did not answer ${typeOf(this.question)} within ${timeoutMs} ms ` +
      `(waited ${timeoutMs + lateMs} ms)` +
      (internal(target).isTerminated ? '; it has stopped meanwhile' : '') +
      (notice ? `; it was forwarded to ${notice.path}, and lost there (${notice.reason})` : '') +
      (hint === undefined ? '' : `; ${hint}`)
    return withoutStack('ASK_TIMED_OUT', text)
  }

  /** Ends the wait with a reply, or with a promise for one; a second time nothing happens. */
  settle(outcome: unknown): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.question = this.site = undefined
    this.asker = null
    if (this.rare !== null) endRare(this.system, this, this.rare, outcome)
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
    if (message.type === 'Unwatch') this.rare?.watchers?.delete(watcher.identity)
    else if (message.type === 'Watch') {
      if (this.isTerminated) watcher.tellSystem(new SystemMessage('DeathNotice', this))
      else ((this.rare ??= new Rare()).watchers ??= new Map()).set(watcher.identity, watcher)
    }
  }

  publish(): void {
    if (this.isPublished || this.isTerminated) return
    const name = this.system.nextTempName()
    ;(this.rare ??= new Rare()).tempName = name
    this.system.publish(name, this)
  }

  get isPublished(): boolean {
    return this.rare !== null && this.rare.tempName !== undefined
  }

  get path(): string {
    return `/temp/${this.rare?.tempName ?? '$ask'}`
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
    return !this.isOpen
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

printAsText(PromiseRef)

const DEADLOCK =
  'deadlock: the actor has asked itself, and handles no message while its handler awaits. Call a function instead, or use context.ask'

const LOST_REPLIES = new Map<string, { readonly code: ActorErrorCode; readonly text: string }>([
  [
    'ReplyTooLarge',
    {
      code: 'MESSAGE_TOO_LARGE',
      text: 'is too large to send; reply with less data or raise messageBytesMax',
    },
  ],
  [
    'ReplyNotSerializable',
    { code: 'NOT_SERIALIZABLE', text: "is not serializable; see the replying node's log" },
  ],
  [
    'ReplyRefused',
    { code: 'INVALID_MESSAGE', text: "failed decoding or schema validation; see this node's log" },
  ],
])

/** For asks that leave the process, are watched, can be aborted, repeat, expire, or were passed on in vain. */
class Rare {
  request = ''
  number = 1
  retriesTimeouts = true
  attempt: Attempt | undefined = undefined
  tempName: string | undefined = undefined
  watchers: Map<unknown, InternalRef> | undefined = undefined
  stopListening: (() => void) | undefined = undefined
  onReply: ((reply: unknown) => void) | undefined = undefined
  /** Of somebody to whom the question was passed on. */
  undelivered: Undelivered | undefined = undefined
}

/** One incarnation of a node, as the cluster names it. */
export interface NodeName {
  readonly address: string
  readonly uid: string
}

/** What is known of some targets besides their path. */
export interface Whereabouts {
  /** Of what is on another node: which one. */
  readonly node?: NodeName | undefined
  /** Of an actor on another node: its path there. */
  readonly localPath?: string
  /** Of an entity or singleton: the path of its actor, whose end is not the end of it. */
  readonly actorPath?: string
}

function abortBy(signal: AbortSignal, ref: PromiseRef): void {
  const abort = (): void => {
    const rejected = Promise.reject(signal.reason)
    // The asker's promise may adopt it only in a later turn, and until then it would count as unhandled.
    rejected.catch(() => {})
    ref.settle(rejected)
  }
  signal.addEventListener('abort', abort)
  ;(ref.rare ??= new Rare()).stopListening = () => signal.removeEventListener('abort', abort)
}

function endRare(system: SystemCore, ref: PromiseRef, rare: Rare, outcome: unknown): void {
  // Each failure is a thenable.
  if (rare.onReply && typeof (outcome as PromiseLike<unknown> | null)?.then !== 'function')
    rare.onReply(outcome)
  rare.onReply = undefined
  rare.stopListening?.()
  if (rare.tempName !== undefined) system.unpublish(rare.tempName)
  const { watchers } = rare
  if (watchers === undefined) return
  for (const watcher of watchers.values()) {
    watcher.tellSystem(new SystemMessage('DeathNotice', ref))
  }
  watchers.clear()
}

function invalidStartWithin(value: unknown): Error {
  const got = typeof value === 'string' ? `the string '${value}'` : String(value)
  return outOfRange(`an ask's startWithinMs must be a number of milliseconds > 0, got ${got}`)
}

function targetTerminated(target: ActorRef<never>): ActorError {
  return new ActorError('TARGET_TERMINATED', `${target.path} has stopped and cannot be asked`)
}

function systemTerminated(system: SystemCore, target: ActorRef<never>): ActorError {
  const text = `the system ${system.name} has terminated; no reply of ${target.path} can reach it`
  return new ActorError('SYSTEM_TERMINATED', text)
}

function outcomeUnknown({ path }: ActorRef<never>, question: unknown): ActorError {
  return withoutStack(
    'OUTCOME_UNKNOWN',
    `the node of ${path} is down or unreachable; it may or may not have handled ${typeOf(question)}. Retry only if the request is idempotent`,
  )
}

/**
 * Why the target will not answer: what became of the question, by the reason of its dead letter. `returns`: its next
 * message is for another actor.
 */
function undeliveredError(
  { path }: ActorRef<never>,
  question: unknown,
  reason: string,
  returns: boolean,
): ActorError {
  const type = typeOf(question)
  switch (reason) {
    case 'MailboxFull':
      return withoutStack(
        'MAILBOX_FULL',
        `the mailbox of ${path} is full, so ${type} was dropped; slow the senders or raise mailboxCapacity`,
      )
    case 'NoRoutees':
      return withoutStack(
        'NO_ROUTEES',
        `${path} has no routees, so ${type} was dropped; retry once one has registered`,
      )
    case 'InvalidMessage':
      return withoutStack(
        'INVALID_MESSAGE',
        `${type} sent to ${path} failed schema validation; see the receiving node's log`,
      )
    case 'NotSerializable':
      return withoutStack(
        'NOT_SERIALIZABLE',
        `${type} is not serializable and was not sent to ${path}; see the sending node's log`,
      )
    case 'MessageTooLarge':
      return withoutStack(
        'MESSAGE_TOO_LARGE',
        `${type} is too large to be sent to ${path}, which is on another node; see messageBytesMax`,
      )
    case 'ActorFailed':
      return withoutStack(
        'TARGET_TERMINATED',
        `${path} failed at ${type}, and has stopped; see its node's log`,
      )
    case 'ActorStopped':
    case 'NoSuchActor':
    case 'NodeRemoved':
    case 'NodeRestarted':
      if (returns) break
      return withoutStack(
        'TARGET_TERMINATED',
        `${path} has stopped, and did not handle ${type} (${reason})`,
      )
  }
  return withoutStack('NOT_DELIVERED', `${type} was not delivered to ${path} (${reason})`)
}

/** `rejectionWith` adds the stack: here it would show the timer or socket that ended the ask. */
function withoutStack(code: ActorErrorCode, text: string, options?: ErrorOptions): ActorError {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  const error = new ActorError(code, text, options)
  Error.stackTraceLimit = stackTraceLimit
  return error
}

/**
 * A thenable that rejects the promise resolved with it, once `ready` has resolved, and gives `error` the
 * stack of the functions that await that promise, followed by `site`.
 *
 * V8 builds an async stack trace by following the chain of promises from the running reaction. The
 * final `then(resolve)` settles nothing: it links that reaction to the caller's promise.
 */
function rejectionWith(
  site: Error | undefined,
  error: ActorError,
  ready: Promise<void> = Promise.resolve(),
): unknown {
  return {
    // oxlint-disable-next-line unicorn/no-thenable
    then(resolve: () => void, reject: (error: unknown) => void): void {
      const askFailed = (): void => {
        Error.captureStackTrace(error)
        addCallSite(error, site)
        reject(error)
      }
      void ready.then(askFailed).then(resolve)
    },
  }
}

/** By actor system: returns the known reason why the recipient with this path cannot reply, for an ask's timeout. */
export const timeoutHints: WeakMap<object, (path: string) => string | undefined> = new WeakMap()
