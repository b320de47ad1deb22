import type { ActorContext } from '../../api/actor-context.ts'
import type { ActorRef } from '../../refs/actor-ref.ts'
import { setMailboxCapacity } from '../mailbox/operations.ts'
import { WeighedQueue } from '../mailbox/weighed-queue.ts'
import { type Gate, RuntimeEntry } from '../../refs/runtime-entry.ts'
import { internal, type SystemMessage } from '../../refs/internal-ref.ts'
import type { ActorCell } from './actor-cell.ts'
import type { Persistent } from './cell-extras.ts'
import { HELD_READY } from './cell-status.ts'
import { startHandlerTimeout } from './lifecycle.ts'

// Control over a running actor for sharding, singletons and persistence, through `spi.ts`.

/** Lets a behavior bound its own mailbox. A capacity given at spawn takes precedence. */
export function limitMailbox(context: ActorContext<never>, capacity: number): void {
  setMailboxCapacity(context as unknown as ActorCell, capacity)
}

/** Like `limitMailbox`, but also drops messages while those of all such actors together fill the heap. */
export function limitWaitingMessages(context: ActorContext<never>, capacity: number): void {
  setMailboxCapacity(context as unknown as ActorCell, capacity, WeighedQueue)
}

/**
 * Keeps an actor from starting until the returned function is called. Its messages wait in its mailbox, and it can be
 * stopped. Call this right after spawning it, with a behavior other than a plain `receive`.
 */
export function postponeStart(ref: ActorRef<never>): () => void {
  const cell = ref as unknown as ActorCell
  const start = cell.systemMessages as SystemMessage
  cell.systemMessages = null
  // The spawn has queued the cell at the dispatcher.
  cell.status = HELD_READY
  return () => cell.tellSystem(start)
}

/** Sets the timeout of later async handlers, and returns the previous value. Undefined selects the system's setting. */
export function limitHandlers(
  context: ActorContext<never>,
  timeoutMs: number | undefined,
): number | undefined {
  const extras = (context as unknown as ActorCell).ensureExtras()
  const before = extras.handlerTimeoutMs
  extras.handlerTimeoutMs = timeoutMs
  return before
}

/** Restarts the running async handler's timeout, for when it begins another piece of work. */
export function restartHandlerTimeout(context: ActorContext<never>): void {
  startHandlerTimeout(context as unknown as ActorCell)
}

/**
 * Queues `signal` for the actor behind its current messages. A message would not do, because a wrapper such as
 * `transformMessages` could turn it into a command.
 */
export function signalSelf(context: ActorContext<never>, signal: { readonly type: string }): void {
  ;(context as unknown as ActorCell).enqueueRuntimeEntry(
    new RuntimeEntry('Signal', undefined, signal),
  )
}

/** Registers the actor's persistent behavior, in place of an earlier one. */
export function setPersistent(context: ActorContext<never>, persistent: Persistent): void {
  ;(context as unknown as ActorCell).ensureExtras().persistent = persistent
}

/** Stops a local actor after its queued messages, which `stop` would drop. `gate` can defer the stop. */
export function stopAfterMailbox(ref: ActorRef<never>, gate?: Gate): void {
  ;(internal(ref) as ActorCell).enqueueRuntimeEntry(new RuntimeEntry('Stop', gate))
}

/** Queues a message, such as a custom stop message, for a local actor even if its mailbox is full. */
export function tellIgnoringCapacity(ref: ActorRef<never>, message: unknown): RuntimeEntry {
  const last = new RuntimeEntry('Last', undefined, message)
  ;(internal(ref) as ActorCell).enqueueRuntimeEntry(last)
  return last
}
