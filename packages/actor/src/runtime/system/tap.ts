import type { ActorRef } from '../../refs/actor-ref.ts'
import type { ActorSystem } from '../../api/actor-system.ts'
import { typeOf } from '../../api/dead-letters.ts'
import { Behaviors } from '../../api/behaviors.ts'
import { isUnknownMessage } from '../../api/behavior-kind.ts'
import { EarlyReplyDetector } from '../../diagnostics/early-replies.ts'
import { MessageTracer, type TracerHost } from '../../diagnostics/message-tracer.ts'
import { mistakeLog } from '../../diagnostics/mistakes.ts'
import {
  type Sender,
  TracedContext,
  type TraceListener,
  observerContextOf,
} from '../../diagnostics/traced.ts'
import type { Observer } from '../../api/observer.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { DEAD } from '../cell/cell-status.ts'
import { RuntimeEntry } from '../../refs/runtime-entry.ts'
import { bindToAsyncContext } from '../../platform/async-context.ts'
import type { SystemCore } from './system-core.ts'
import { wrongType, catchIfPromise } from '../../base/errors.ts'

/** Returns a message after a round trip through a codec. Throws if it is not serializable. */
export type MessageCheck = (message: unknown) => unknown

/**
 * Intercepts every message on its way to a mailbox, in a system with an observer or `messageCheck`. Other systems have
 * no tap, and their cells never check for one (see `TappedCell`).
 */
export class MessageTap {
  readonly #system: SystemCore
  readonly #observer: Observer | undefined
  readonly #messageCheck: MessageCheck | undefined
  /** The context that `withTrace` currently attaches to outgoing messages. */
  forwardedContext: { readonly carried: unknown } | undefined = undefined
  /** Set in tests and under `troupe dev`. */
  tracer: MessageTracer | undefined = undefined
  readonly earlyReplies: EarlyReplyDetector

  constructor(system: SystemCore, observer: Observer | undefined, check: MessageCheck | undefined) {
    this.#system = system
    this.#observer = observer
    this.#messageCheck = check
    this.earlyReplies = new EarlyReplyDetector(() =>
      mistakeLog(system, { log: system.rateLimitedLog, isAdvice: true }),
    )
  }

  tell(cell: ActorCell, message: unknown): void {
    const checked = this.applyMessageCheck(cell, message)
    // A failed check is already reported. An undefined message continues, so that `enqueue` reports it.
    if (checked !== undefined || message === undefined) this.deliver(cell, checked)
  }

  /** Delivers a message without `messageCheck`. */
  deliver(cell: ActorCell, message: unknown): void {
    const carried = message === undefined ? undefined : this.contextForMessage(cell, message)
    const isHandled = message !== undefined && cell.status !== DEAD
    const isAttempt = cell.dispatcher.attempts.waitingAttemptOf(message) !== undefined
    if (isHandled && (isAttempt || this.#needsWrapping(cell, carried)))
      cell.enqueueObserved(carried, message)
    else cell.enqueue(message)
  }

  #needsWrapping(cell: ActorCell, carried: unknown): boolean {
    return this.#observer?.handling !== undefined || this.tracer?.isTraced(cell, carried) === true
  }

  /** Returns the context to attach to a message: the observer's, plus the sender if there is a tracer. */
  contextForMessage(
    recipient: ActorRef<never>,
    message: unknown,
    sender: Sender | undefined = this.tracer?.sender,
  ): unknown {
    this.tracer?.listener.sent?.(recipient, sender)
    if (this.forwardedContext !== undefined) return this.forwardedContext.carried
    const carried = this.#observerContext(recipient, message)
    return sender === undefined ? carried : new TracedContext(sender, carried)
  }

  /** Returns the context for a message to an adapter, including the unconverted message for the tracer. */
  contextForAdapter(adapter: ActorRef<never>, original: unknown): unknown {
    const carried = this.contextForMessage(adapter, original)
    if (this.tracer === undefined) return carried
    return Object.assign(new TracedContext(this.sender, observerContextOf(carried)), {
      originalMessage: original,
    })
  }

  /** Returns the context for a message that `cell` stashes. */
  contextForStash(cell: ActorCell, message: unknown): unknown {
    const carried = this.contextForMessage(cell, message)
    return this.tracer?.contextForStash(message, carried) ?? carried
  }

  /** Binds `send` to the current trace, so that it can run in another actor's turn as a promise's callback would. */
  bindToTrace<T>(send: (value: T) => void): (value: T) => void {
    return bindToAsyncContext((value) => {
      const outer = this.forwardedContext
      this.forwardedContext = undefined
      try {
        send(value)
      } finally {
        this.forwardedContext = outer
      }
    })
  }

  /** The sender of the message currently being sent or forwarded. */
  get sender(): Sender | undefined {
    if (this.forwardedContext === undefined) return this.tracer?.sender
    const { carried } = this.forwardedContext
    return carried instanceof TracedContext ? carried.sender : undefined
  }

  #observerContext(recipient: ActorRef<never>, message: unknown): unknown {
    try {
      return catchIfPromise(this.#observer?.told?.(message, recipient), (error) =>
        this.#logObserverError(recipient, error),
      )
    } catch (error) {
      // An observer's error must not reach the sender, because `tell` never throws.
      this.#logObserverError(recipient, error)
      return undefined
    }
  }

  /** Converts an observer's context to the headers sent to another node. */
  toHeaders(carried: unknown): unknown {
    if (carried === undefined || this.#observer?.toHeaders === undefined) return carried
    try {
      return this.#observer.toHeaders(carried)
    } catch (error) {
      this.#logObserverError(this.#system, error)
      return undefined
    }
  }

  #logObserverError(recipient: ActorRef<never>, error: unknown): void {
    this.#system.log.error({ actor: recipient.path, err: error }, 'observer failed')
  }

  /** Applies `messageCheck`. If it fails, reports a dead letter and returns undefined. */
  applyMessageCheck(recipient: ActorRef<never>, sent: unknown): unknown {
    const message = this.withOwnRefs(recipient, sent)
    // System actors are exempt, because they may receive messages that never leave the process.
    if (message === undefined || this.#messageCheck === undefined) return message
    if (recipient.path.startsWith('/system')) return message
    try {
      const checked = this.#messageCheck(message)
      if (checked === undefined) throw wrongType('messageCheck returned undefined')
      this.#system.dispatcher.attempts.trackCopy(message, checked)
      return checked
    } catch (error) {
      this.#system.log.error(
        { actor: recipient.path, messageType: typeOf(message), err: error },
        'message is not serializable',
      )
      this.#system.deadLetters.drop(message, recipient, 'NotSerializable')
      return undefined
    }
  }

  /** Lets a test kit replace the refs that the test has brought from other nodes. */
  withOwnRefs(recipient: ActorRef<never>, message: unknown): unknown {
    const listener = this.tracer?.listener
    if (listener?.withOwnRefs === undefined || this.sender !== undefined) return message
    const own = listener.withOwnRefs(message, recipient)
    if (own !== message) this.#system.dispatcher.attempts.trackCopy(message, own)
    return own
  }

  /** Builds the stash entry for `message`, with the observer's context if needed. */
  toStashEntry(cell: ActorCell, message: unknown): unknown {
    if (!this.#needsWrapping(cell, undefined)) return message
    return new RuntimeEntry('Observed', undefined, message, this.contextForStash(cell, message))
  }

  /**
   * Reports a mailbox or stash entry as a dead letter, attributed to its original sender instead of the running actor.
   */
  drop(cell: ActorCell, { value, carried }: RuntimeEntry, reason: string): void {
    const drop = (): void => this.#system.deadLetters.drop(value, cell, reason)
    if (this.tracer === undefined) drop()
    else withTrace(this.#system, carried, drop)
  }

  /** Reports a skipped request to the tracer, without counting a dead letter. */
  onRequestSkipped(cell: ActorCell, message: unknown, carried: unknown, reason: string): void {
    withTrace(this.#system, carried, () => this.tracer?.onSkipped(cell, message, reason))
  }

  /** Runs the cell's handler inside the observer and tracer. */
  handle(cell: ActorCell, message: unknown, { type, carried }: RuntimeEntry): unknown {
    if (this.tracer === undefined) return this.#handleInObserver(cell, message, carried)
    const run = (): unknown => this.#handleInObserver(cell, message, observerContextOf(carried))
    return this.tracer.handle(
      cell,
      message,
      carried,
      type === 'Timer' || type === 'ReceiveTimeout',
      run,
    )
  }

  #handleInObserver(cell: ActorCell, message: unknown, carried: unknown): unknown {
    return this.#observer?.handling === undefined
      ? cell.handler(message, cell)
      : this.#observer.handling(message, cell, carried, () => cell.handler(message, cell))
  }
}

/** Starts to report the messages of a system. It must have been created with an observer, which may be empty. */
export function traceMessages(
  system: ActorSystem,
  node: string,
  listener: TraceListener,
): MessageTracer {
  const { uid, dispatcher, deadLetters } = system as SystemCore
  const tap = dispatcher.tap as MessageTap
  const host: TracerHost = {
    uid,
    dispatcher,
    contextForMessage: (recipient, message) => tap.contextForMessage(recipient, message),
    sender: () => tap.sender,
    onIntercepted: (message) => dispatcher.attempts.onIntercepted(message),
    withCarried: (carried, send) => withTrace(system, carried, send),
    isUnhandled: (next, message) => next === Behaviors.unhandled || isUnknownMessage(next, message),
  }
  const tracer = (tap.tracer = new MessageTracer(host, node, listener))
  deadLetters.onDrop = (message, recipient, reason) => tracer.onDropped(recipient, message, reason)
  return tracer
}

export function tracerOf(system: ActorSystem): MessageTracer | undefined {
  return (system as SystemCore).tap?.tracer
}

/** Captures the sender's observer context (its trace), for a message that is buffered outside a mailbox. */
export function captureTrace(
  system: ActorSystem,
  recipient: ActorRef<never>,
  message: unknown,
): unknown {
  return (system as SystemCore).tap?.contextForMessage(recipient, message)
}

/** Runs `send`, attaching the context `carried` (none if undefined) to the messages that it sends synchronously. */
export function withTrace<T>(system: ActorSystem, carried: unknown, send: () => T): T {
  const { tap } = system as SystemCore
  if (tap === null) return send()
  const outer = tap.forwardedContext
  tap.forwardedContext = { carried }
  try {
    return send()
  } finally {
    tap.forwardedContext = outer
  }
}

/** Returns the current observer context as storable headers, omitting those that exceed the size limit. */
export function traceHeadersOf(
  actor: ActorRef<never>,
  message: unknown,
): Readonly<Record<string, string>> | undefined {
  const { tap } = (actor as ActorCell).dispatcher
  const headers = tap?.toHeaders(observerContextOf(tap.contextForMessage(actor, message)))
  if (typeof headers !== 'object' || headers === null) return undefined
  if (![Object.prototype, null].includes(Object.getPrototypeOf(headers) as object)) return undefined
  let room = TRACE_LENGTH_MAX
  const fitting = Object.entries(headers).filter(([name, text]) => {
    const length = typeof text === 'string' ? name.length + text.length : Infinity
    return length <= room && (room -= length) >= 0
  })
  return fitting.length > 0 ? Object.fromEntries(fitting) : undefined
}

/**
 * Runs `work` inside the observer's `handling` hook, as if `actor` were handling `message` with the context `carried`.
 */
export function runInObserver(
  actor: ActorRef<never>,
  message: unknown,
  carried: unknown,
  work: () => unknown,
): unknown {
  const { observer } = (actor as ActorCell).system
  if (observer?.handling === undefined) return work()
  return observer.handling(message, actor, carried, work)
}

const TRACE_LENGTH_MAX = 512
