import type { ActorRef } from '../actor-ref.ts'
import type { ActorSystem } from '../actor-system.ts'
import { typeOf } from '../dead-letters.ts'
import type { Observer } from '../telemetry/observer.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { DEAD } from '../cell/cell-status.ts'
import { Special } from '../mailbox/special.ts'
import type { SystemCore } from './system-core.ts'
import { wrongType, onRejection } from '../errors.ts'

/** Replaces a message by what a round trip through a codec makes of it; throws when it does not survive. */
export type MessageCheck = (message: unknown) => unknown

/**
 * Where every message passes on its way to a mailbox in a system that is observed or checks its
 * messages. Other systems have none, and cells that do not ask for one (see `TappedCell`).
 */
export class Tap {
  readonly #system: SystemCore
  readonly #observer: Observer | undefined
  readonly #check: MessageCheck | undefined
  /** Set during `withCarried`. */
  forwarding: { readonly carried: unknown } | undefined = undefined

  constructor(system: SystemCore, observer: Observer | undefined, check: MessageCheck | undefined) {
    this.#system = system
    this.#observer = observer
    this.#check = check
  }

  tell(cell: ActorCell, message: unknown): void {
    const checked = this.checked(cell, message)
    // What is left of a message that did not survive has been reported; nothing told is still to be.
    if (checked !== undefined || message === undefined) this.deliver(cell, checked)
  }

  /** Without a check. */
  deliver(cell: ActorCell, message: unknown): void {
    const carried = message === undefined ? undefined : this.told(cell, message)
    const isHandled = message !== undefined && cell.status !== DEAD
    if (isHandled && this.#observer?.handling !== undefined) cell.enqueueObserved(carried, message)
    else cell.enqueue(message)
  }

  /** What an observer sends along with a message to `recipient`. */
  told(recipient: ActorRef<never>, message: unknown): unknown {
    if (this.forwarding !== undefined) return this.forwarding.carried
    try {
      return onRejection(this.#observer?.told?.(message, recipient), (error) =>
        this.#report(recipient, error),
      )
    } catch (error) {
      // The sender has nothing to do with it, and `tell` never throws.
      this.#report(recipient, error)
      return undefined
    }
  }

  /** The form of `carried` that is sent to another node. */
  toHeaders(carried: unknown): unknown {
    if (carried === undefined || this.#observer?.toHeaders === undefined) return carried
    try {
      return this.#observer.toHeaders(carried)
    } catch (error) {
      this.#report(this.#system, error)
      return undefined
    }
  }

  #report(recipient: ActorRef<never>, error: unknown): void {
    this.#system.log.error({ actor: recipient.path, err: error }, 'observer failed')
  }

  /** The message after the check; undefined when it did not survive, which has been reported then. */
  checked(recipient: ActorRef<never>, message: unknown): unknown {
    // The runtime's own actors may be told what never leaves the process.
    if (message === undefined || this.#check === undefined) return message
    if (recipient.path.startsWith('/system')) return message
    try {
      const checked = this.#check(message)
      if (checked === undefined) throw wrongType('messageCheck returned undefined')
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

  /** What stands for `message` in the stash of `cell` and, later, in its mailbox. */
  entryOf(cell: ActorCell, message: unknown): unknown {
    if (this.#observer?.handling === undefined) return message
    return new Special('Observed', undefined, message, this.told(cell, message))
  }

  /** Lets `cell` handle a message whose turn has come. */
  handle(cell: ActorCell, message: unknown, carried: unknown): unknown {
    return this.#observer?.handling === undefined
      ? cell.handler(message, cell)
      : this.#observer.handling(message, cell, carried, () => cell.handler(message, cell))
  }
}

/** The sender's observer context (its trace), to be stored with a message that is buffered outside a mailbox. */
export function captureCarried(
  system: ActorSystem,
  recipient: ActorRef<never>,
  message: unknown,
): unknown {
  return (system as SystemCore).tap?.told(recipient, message)
}

/** Messages sent synchronously by `send` carry `carried` (none if undefined) instead of the current context. */
export function withCarried<T>(system: ActorSystem, carried: unknown, send: () => T): T {
  const { tap } = system as SystemCore
  if (tap === null) return send()
  const outer = tap.forwarding
  tap.forwarding = { carried }
  try {
    return send()
  } finally {
    tap.forwarding = outer
  }
}

/** The current observer context as headers that can be stored, if it has any and they are small. */
export function traceOf(
  actor: ActorRef<never>,
  message: unknown,
): Readonly<Record<string, string>> | undefined {
  const { tap } = (actor as ActorCell).dispatcher
  const headers = tap?.toHeaders(tap.told(actor, message))
  if (typeof headers !== 'object' || headers === null) return undefined
  if (![Object.prototype, null].includes(Object.getPrototypeOf(headers) as object)) return undefined
  let room = TRACE_LENGTH_MAX
  const fitting = Object.entries(headers).filter(([name, text]) => {
    const length = typeof text === 'string' ? name.length + text.length : Infinity
    return length <= room && (room -= length) >= 0
  })
  return fitting.length > 0 ? Object.fromEntries(fitting) : undefined
}

/** Runs `work` as the observer's handling of `message`, which was told to `actor` with `carried`. */
export function handleObserved(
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
